#!/usr/bin/python3
"""Runs the Django and Rails settings of doc/pools.md on one cluster. Neither harms the other."""

import os
import pathlib
import re
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import frameworks  # noqa: E402
import pages  # noqa: E402
import tap  # noqa: E402
import tenants  # noqa: E402
from cluster import Cluster  # noqa: E402
from machines import records, write  # noqa: E402
from server import wait_until  # noqa: E402

PAGE = pathlib.Path(pages.TOP, "doc", "pools.md").read_text()
SECTION = PAGE.partition("## Two teams on one cluster")[2].partition("\n## ")[0]
BLOCK = dict(re.findall(r"^```(\w+)\n(.*?)^```$", SECTION, re.M | re.S))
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
    return run(gateway, "/usr/bin/python3", "-c", DJANGO % (BLOCK["python"], code))


def rails(gateway, code="", options=""):
    """Runs code in the blog."""
    return run(gateway, "ruby", "-e", RAILS % (BLOCK["ruby"].replace(" }", options + " }"), code))


def clearing_harms_no_neighbour():
    """Through gateways that are tenants, and with a login."""
    login = ", " + re.search(r"add `(username.*?)`", SECTION)[1]
    tenant = "--" + BLOCK["ini"].replace(" ", "").strip()
    with tenants.files(BLOCK["text"]) as f:
        f.users.write_text("shop:pw\nblog:pw\n")
        with Cluster(3, **f.settings) as c, c.gateway(tenant) as shop, \
                c.gateway(tenant.replace("shop", "blog")) as blog, c.gateway(f.options[1]) as both:
            guest = tenants.User(both, "blog")
            for user, name in (shop, b"shop:"), (blog, b"blog:"), (guest, b"blog:"):
                assert wait_until(lambda u=user, n=name: len(write(u, records(n, 50))) == 50)
            tap.is_((django(shop, FILL_DJANGO), rails(blog, FILL_RAILS)), ("30", "30"), "writes")
            tap.is_((django(shop, "cache.clear()"), rails(blog)), ("0", "30"), "cache.clear()")
            django(shop, FILL_DJANGO)
            tap.is_((rails(blog, "cache.clear"), django(shop)), ("0", "30"), "Rails.cache.clear")
            tap.is_((rails(both, FILL_RAILS, login), rails(both, "cache.clear", login),
                     django(shop)), ("30", "0", "30"), "the same with a login")
            tap.ok("access denied" in django(blog), "Django with a wrong prefix raises an error")
            tap.is_(rails(shop, "p cache.read('1')"), re.compile(r".*DalliError.*\nnil\n0"),
                    "Rails with a wrong prefix logs one, and misses")


if __name__ == "__main__":
    used = [f for f in frameworks.FRAMEWORKS if f.heading in ("Django", "Rails") and not f.variant]
    tap.run([clearing_harms_no_neighbour] if all(map(frameworks.is_installed, used)) else [])
