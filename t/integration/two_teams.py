#!/usr/bin/python3
"""Runs the recipe of doc/pools.md with Django and Rails, and with two MediaWikis."""

import contextlib
import os
import pathlib
import re
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import frameworks  # noqa: E402
import keyrings  # noqa: E402
import pages  # noqa: E402
import tap  # noqa: E402
import tenants  # noqa: E402
from cluster import option  # noqa: E402
from machines import read, records, write  # noqa: E402
from server import wait_until  # noqa: E402

PAGE = pathlib.Path(pages.TOP, "doc", "pools.md").read_text()
SECTION = PAGE.partition("## Two teams on one cluster")[2].partition("\n## ")[0]
BLOCK = dict(re.findall(r"^```(\w+)\n(.*?)^```$", SECTION, re.M | re.S))
STATE = "/var/lib/magpied-gateway/"
SHOP = """CACHES = {"default": {"BACKEND": "django.core.cache.backends.memcached.PyMemcacheCache",
                      "LOCATION": "127.0.0.1:11211"}}"""
BLOG = 'config.cache_store = :mem_cache_store, "127.0.0.1:11211"'
USED = {f.heading: f for f in frameworks.FRAMEWORKS if not f.variant}
DJANGO = """%s
from django.conf import settings
settings.configure(CACHES=CACHES)
from django.core.cache import cache
keys = [str(n) for n in range(30)]
%s
print(len(cache.get_many(keys)))
"""
RAILS = """
%%w[logger active_support active_support/cache active_support/ordered_options].each { require _1 }
config = ActiveSupport::OrderedOptions.new
%s
cache = ActiveSupport::Cache.lookup_store(*config.cache_store) # as Rails sets Rails.cache
Dalli.logger = cache.logger = Logger.new($stderr, level: :warn)
keys = (1..30).map(&:to_s)
%s
puts cache.read_multi(*keys).size
"""
FILL_DJANGO = "cache.set_many(dict.fromkeys(keys, 1))"
FILL_RAILS = "keys.each { cache.write(_1, 1) }"


def run(gateway, *command):
    """Returns what an application prints: the number of its keys, and any error."""
    script = pages.localized(command[-1], {"127.0.0.1:11211": f"127.0.0.1:{gateway.port}"})
    return subprocess.run([*command[:-1], script], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          env={**os.environ, "CACHE_PASSWORD": "pw"}, text=True, check=False,
                          timeout=pages.PATIENCE).stdout.strip()


def django(gateway, code=""):
    """Runs code in the shop."""
    return run(gateway, "/usr/bin/python3", "-c", DJANGO % (SHOP, code))


def rails(gateway, code="", options=""):
    """Runs code in the blog."""
    return run(gateway, "ruby", "-e", RAILS % (BLOG + options, code))


def options_of(team):
    """Returns the recipe's settings for a gateway."""
    lines = BLOCK["ini"].replace("shop", team).replace(STATE, keyrings.path("")).splitlines()
    return [option(*line.split(" = ")) for line in lines]


@contextlib.contextmanager
def teams():
    """Yields the files, the cluster, and the gateways of the shop and of the blog."""
    operators = re.search(r"`operators = (\w+)`", SECTION)[1]
    with tenants.files(BLOCK["text"]) as f, contextlib.ExitStack() as stack:
        f.users.write_text(f"{operators}:pw\nshop:pw\nblog:pw\n")
        c = stack.enter_context(keyrings.new_cluster(3, operators=operators, **f.settings))
        for team in "shop", "blog":
            keys = keyrings.path(team + ".keys")
            pathlib.Path(keys).unlink(missing_ok=True)
            assert keyrings.ctl("keys", "tenant", team, keyrings.path(0), keys)[0] == 0
        with c.gateway(*options_of("shop")) as shop, c.gateway(*options_of("blog")) as blog:
            assert all(wait_until(lambda g=g: frameworks.stores(g)) for g in (shop, blog))
            yield f, c, shop, blog


def with_cluster_key(c, *options):
    """Starts a gateway that is no tenant."""
    return c.gateway("--cluster-keys=" + keyrings.path(3), *options)


def recipe_names_the_file_of_the_unit():
    """The unit magpied-gateway reads no other."""
    unit = pathlib.Path(pages.TOP, "systemd", "magpied.service.in").read_text()
    path = re.search(r"^@GATEWAY@ExecStart=.* --config=(\S+)", unit, re.M)[1]
    tap.ok("`%s`" % path in SECTION, path)
    tap.ok(STATE in SECTION and "StateDirectory=magpie@OF@" in unit, "it may write its key")


def clearing_harms_no_neighbour():
    """Through gateways that are tenants, and with a login."""
    login = ", " + re.search(r"add `({ namespace.*?)`", SECTION)[1]
    with teams() as (f, c, shop, blog), with_cluster_key(c, f.options[1]) as both, \
            c.gateway(options_of("shop")[0], options_of("blog")[1]) as wrong:
        guest = tenants.User(both, "blog")
        assert wait_until(lambda: len(write(guest, records(b"blog:", 50))) == 50)
        assert wait_until(lambda: wrong.once(b"get k\r\n").startswith(tenants.DENIED))
        tap.is_((django(shop, FILL_DJANGO), rails(blog, FILL_RAILS)), ("30", "30"), "writes")
        keys = [key.replace("k", "1").encode() for key in re.findall(r"as `(\S+:k)`", SECTION)]
        tap.is_([bool(value) for value in read(c.node(0), keys).values()], [True, True],
                "the stored keys")
        tap.is_((django(shop, "cache.clear()"), rails(blog)), ("0", "30"), "cache.clear()")
        django(shop, FILL_DJANGO)
        tap.is_((rails(blog, "cache.clear"), django(shop)), ("0", "30"), "Rails.cache.clear")
        tap.is_((rails(both, FILL_RAILS, login), rails(blog), rails(both, "cache.clear", login),
                 django(shop)), ("30", "30", "0", "30"), "the same with a login")
        tap.is_(django(wrong), re.compile(r"(?s).*access denied.*key_prefix.*"),
                "Django with a wrong prefix raises an error")
        tap.is_(rails(wrong, "p cache.read('1')"), re.compile(r".*DalliError.*\nnil\n0"),
                "Rails with a wrong prefix logs one, and misses")


def wikis_with_one_database_name_share_a_cluster():
    """Both have the settings of doc/clients.md and the default $wgDBname, so the same keys."""
    keys = ["page%d" % n for n in range(12)] + ["x" * size for size in range(180, 260, 4)]

    def swap(wiki, value):
        """Stores the value under all keys, and returns the former values."""
        return {wiki.ask(key, value) for key in keys}

    with teams() as (_, c, *gateways), with_cluster_key(c) as plain, \
            contextlib.ExitStack() as stack:
        top = stack.enter_context(tempfile.TemporaryDirectory(prefix="magpie-t-"))
        assert wait_until(lambda: frameworks.stores(plain))
        shop, blog, first, second = wikis = [
            stack.enter_context(contextlib.closing(
                frameworks.start(top, USED["MediaWiki"], "11211", str(gateway.port))))
            for gateway in (*gateways, plain, plain)]
        for wiki in wikis:
            wiki.pause()
        tap.is_((swap(first, "first"), swap(second, "second")), ({"miss"}, {"first"}),
                "without a prefix, one wiki reads the other's values")
        tap.is_((swap(shop, "shop"), swap(blog, "blog")), ({"miss"}, {"miss"}), "here none does")
        tap.is_((swap(shop, "shop"), swap(blog, "blog")), ({"shop"}, {"blog"}), "each has its own")
        gateways[0].once(b"flush_all\r\n")
        tap.is_((swap(shop, "shop"), swap(blog, "blog")), ({"miss"}, {"blog"}), "one is flushed")


def has(*headings):
    """True if these frameworks are installed."""
    return all(frameworks.is_installed(USED[heading]) for heading in headings)


if __name__ == "__main__":
    tap.run([recipe_names_the_file_of_the_unit] +
            [clearing_harms_no_neighbour] * has("Django", "Rails") +
            [wikis_with_one_database_name_share_a_cluster] * has("MediaWiki"))
