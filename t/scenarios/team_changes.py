#!/usr/bin/python3
"""While a change of the teams has missed a node, or has a typo, status says what clients see."""

import os
import re
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import poll  # noqa: E402
from server import program_exists  # noqa: E402
from setups import NET, Site, edit  # noqa: E402


def install(site, *numbers):
    for n in numbers:
        assert site.install("node", f"m{n}", f"{NET}{n}")[0] == 0


def start(site):
    """Starts three nodes, and returns the gateways of shop and blog."""
    assert site.init("N1 N2 N3 --team shop --team blog")[0] == 0
    assert site.ctl("install", "cache/operator")[0] == 0
    install(site, 1, 2, 3)
    for n in 1, 2, 3:
        site.start(f"m{n}", f"{NET}{n}")
    gateways = [gateway_start(site, team) for team in ("shop", "blog")]
    assert poll(lambda: all(stored(g) == 30 for g in gateways))
    says(site, "health ok")
    return gateways


def gateway_start(site, team):
    assert site.install("gateway-" + team, team)[0] == 0
    return site.start(team)


def stored(gateway):
    """Returns how many of 30 writes succeed."""
    requests = b"".join(b"set k%d 0 0 1\r\nx\r\n" % i for i in range(30))
    return gateway.once(requests).splitlines().count(b"STORED")


def says(site, *patterns):
    """Waits until status has all patterns, in which N3 stands for the third node."""
    wanted = [p.replace("N3", re.escape(f"{NET}3:{site.port}")) for p in patterns]
    said = [""]

    def has_all():
        said[0] = site.ctl("status")[1]
        return all(re.search(p, " ".join(said[0].split())) for p in wanted)

    tap.ok(poll(has_all), "status: " + "; ".join(patterns), said[0])


def new_and_removed_team_miss_one_node():
    with Site() as site:
        shop, blog = start(site)
        assert site.init("--team wiki")[0] == 0
        install(site, 1, 2)
        says(site, "health warning", "magpiectl install",
             r"tenant wiki is refused all keys, because the new pools_file of \S+ \S+ is not on N3")
        wiki = gateway_start(site, "wiki")
        says(site, "a gateway of the tenant wiki was refused")
        tap.is_([stored(g) for g in (wiki, shop, blog)], [0, 30, 30], "only the new team waits")
        install(site, 3)
        tap.ok(poll(lambda: stored(wiki) == 30), "the last node's files end that")
        says(site, "^(?!.*tenant wiki).*health")

        assert site.init("--remove-team blog")[0] == 0
        install(site, 1, 2)
        says(site, "health warning",
             "tenant blog has lost rights and is refused all keys, because .* is not on N3")
        tap.is_([stored(g) for g in (wiki, shop, blog)], [30, 30, 0], "only that team is refused")
        blog.kill()
        install(site, 3)
        says(site, "^(?!.*lost rights).*health")


def typo_in_users_reaches_all_nodes():
    with Site() as site:
        shop, blog = start(site)
        edit(site.cache / "node/pools", "users=shop", "users=shpo")
        install(site, 1, 2, 3)
        says(site, "health warning", "a gateway of the tenant shop was refused in the last minute, "
             "so its clients have no cache", "users= of a pool")
        tap.is_([stored(g) for g in (shop, blog)], [0, 30], "that is what the clients see")
        edit(site.cache / "node/pools", "users=shpo", "users=shop")
        install(site, 1, 2, 3)
        tap.ok(poll(lambda: stored(shop) == 30), "the correction needs no restart")


if __name__ == "__main__":
    program_exists()
    tap.run([new_and_removed_team_miss_one_node, typo_in_users_reaches_all_nodes])
