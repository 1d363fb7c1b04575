#!/usr/bin/python3
"""Applications that share a memcached are taken over, and become teams: doc/migrating.md."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import pages  # noqa: E402
import tap  # noqa: E402
from machines import read, records, write  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402
from setups import NET, Site  # noqa: E402
from takeovers import DONE, FAILED, takeover  # noqa: E402
from warming import MEMCACHED  # noqa: E402

SHOP = {**records(b"shop.session:", 100), **records(b"shop.row:", 100), **records(b"cart:", 100)}
BLOG = records(b"blog.session:", 100)


def node_start(site):
    assert site.install("node", "m", NET + "1")[0] == 0
    return site.start("m", NET + "1")


def may_write(gateway, key):
    with gateway.conn() as conn:
        return conn.ask(b"touch %s 0\r\n" % key) in (b"TOUCHED\r\n", b"NOT_FOUND\r\n")


def gateway_start(site, team, key):
    """Waits until the gateway serves that key."""
    assert site.install("gateway-" + team, team)[0] == 0
    gateway = site.start(team)
    assert site.ctl("-s", "127.0.0.1:%d" % gateway.port, "sync-status", "--wait", 60)[0] == DONE
    assert wait_until(lambda: may_write(gateway, key))
    return gateway


def applications_become_teams_with_their_keys():
    with Site() as site, Server(program=MEMCACHED) as old:
        site.init("N1 --sessions shop.session:")
        node_start(site)
        shared = gateway_start(site, "default", b"probe")
        write(old, {**SHOP, **BLOG})
        result = takeover(shared, old, "--move", "true")
        tap.is_((result[0], result[2]), (DONE, ""), "the team default takes over")
        example, = (text for text in pages.blocks("doc/migrating.md", "sh") if "--team" in text)
        pages.shell(site.top, example)
        site.install("node", "m", NET + "1")
        shop, blog = gateway_start(site, "shop", b"cart:x"), gateway_start(site, "blog", b"blog.x")
        tap.is_((read(shop, SHOP), read(blog, BLOG)), (SHOP, BLOG), "each team has its keys")
        tap.is_([may_write(blog, b"cart:x"), may_write(shop, b"blog.x"), may_write(shop, b"x")],
                [False] * 3, "and no others")
        write(blog, dict.fromkeys(BLOG))
        tap.is_(read(shared, [*SHOP, *BLOG]), {**SHOP, **dict.fromkeys(BLOG)},
                "the old address serves the same keys, and sees the deletes")


def team_that_would_hide_keys_is_named():
    with Site() as site, Server(program=MEMCACHED) as old:
        site.init("N1 --team wiki --team blog=blog.")
        site.init("--team default")
        node_start(site)
        write(old, {**SHOP, **BLOG})
        status, _, said = takeover(gateway_start(site, "default", b"probe"), old, "--move", "true")
        tap.ok(status == FAILED and "may not use the old server's key blog." in said,
               "keys that the team may not use", said)
        status, plan, said = takeover(gateway_start(site, "wiki", b"probe"), old, "--check")
        tap.ok((status, plan["team"], plan["key_prefix"]) == (DONE, "wiki", "wiki:") and
               "those of one team" in said, "keys that would get a prefix", (plan, said))


def prefix_of_another_team_is_refused():
    with Site() as site:
        site.init("N1 --team shop=shop. --team wiki --team default --sessions shop=shop.s:")
        pools = (site.cache / "node/pools").read_text()
        tap.is_(pools.count("users=shop,default"), 2, "default shares both pools of shop", pools)
        for word in "blog=shop.a", "blog=wiki:a", "wiki=w.", "default=d.", "blog=", "blog=a#b":
            tap.is_(site.init("--team " + word)[0], 2, word)
        for word in "shop=wiki:s:", "shop=session:":
            tap.is_(site.init("--sessions " + word)[0], 2, "sessions beyond the team: " + word)
        tap.is_((site.init("--team shop=shop. --team shop")[0],
                 (site.cache / "node/pools").read_text()), (0, pools), "a repeat changes nothing")


def keys_keep_their_options_and_their_team():
    with Site() as site:
        site.init("N1 --sessions app.blog.s: --sessions memc.sess.key.")
        file = site.cache / "node/pools"
        file.write_text(file.read_text().replace("default reserve", "default near=1s reserve"))
        for word in "blog=app.blog.", "shop=app.", "php=memc.sess.key.", "php":
            tap.is_(site.init("--team " + word)[0], 0, word)
        pools = {line.partition(" ")[0]: line.split() for line in file.read_text().splitlines()}
        tap.is_([pools[name][-1] for name in ("default.sessions", "default.sessions2")],
                ["users=blog,default", "users=php,default"], "sessions go to the closest team")
        tap.ok("near=1s" in pools["shop"], "a team's pool has the options of default", pools)


if __name__ == "__main__":
    program_exists()
    tap.run([applications_become_teams_with_their_keys, team_that_would_hide_keys_is_named,
             prefix_of_another_team_is_refused, keys_keep_their_options_and_their_team])
