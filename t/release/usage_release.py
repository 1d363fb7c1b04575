#!/usr/bin/python3
"""The reports on the use of a cache name the nodes that are too old to give one."""

import json
import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import releases  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from cluster import Cluster  # noqa: E402
from explaining import explain, store  # noqa: E402
from gateway_checks import forwards  # noqa: E402
from prefix_reports import ctl, fill, keys_in  # noqa: E402
from server import program_exists, wait_until  # noqa: E402


def older_node_makes_the_answer_partial():
    """Release 0.2.0 has no such report."""
    old = releases.magpied(releases.RELEASES["0.2.0"])
    with Cluster(1, http="127.0.0.1:0") as cluster:
        cluster.more["program"] = old
        cluster.add(node_id="old")
        cluster.agree()
        cluster.serves()
        node = cluster.node(0)
        fill(node)
        code, out, errors = ctl(node, "prefixes", "--json")
        tap.ok(code == 3 and "1 of 2 nodes\nold: " in errors, "magpiectl names the node", errors)
        tap.between(keys_in(json.loads(out))["app:cache:user:"], 1, 2999, "and shows the rest")
        answer = web.ask(node, "GET", "/prefixes")[2]
        tap.is_(
            [answer["missing"], answer["distinct_keys"]],
            [[{"name": "old", "error": "it runs an older release"}], None],
            "/prefixes",
        )
        text = ctl(node, "top", "--count", "1")[1]
        tap.ok("only 1 of 2 nodes" in text and "1 of 2 servers are too old" in text, "top", text)


def gateway_and_nodes_differ_in_release():
    """Release 0.3.0 has gateways, but no reports about applications."""
    old = {"program": releases.magpied(releases.RELEASES["0.3.0"])}
    for of_nodes, of_gateway, words in (
        (old, {}, "1 connection; only this gateway reports"),
        ({}, old, "1 at gateways; gateways too old to report more: 1"),
    ):
        with Cluster(2, **of_nodes) as cluster, cluster.gateway(**of_gateway) as gateway:
            tap.ok(forwards(gateway), "the gateway forwards")
            # A gateway's report to the nodes would count the previous magpiectl too.
            asked = gateway if of_nodes else cluster.node(0)
            with gateway.conn():
                tap.ok(wait_until(lambda s=asked, w=words: w in ctl(s, "status")[1]), words)


def explain_names_older_nodes():
    """The new node answers for the keys of which it is the primary or a replica."""
    for release in "0.2.0", "0.3.0":
        with Cluster(1, write_level="all") as cluster:
            cluster.more["program"] = releases.magpied(releases.RELEASES[release])
            cluster.add()
            cluster.agree()
            cluster.serves()
            with cluster.conn() as conn:
                keys = [b"k%d" % i for i in range(50)]
                got = {explain(conn, key)["reason"] for key in keys}
                tap.is_(got, {"not_remembered", "older_release"}, f"absent keys beside {release}")
                store(conn, keys, b"x")
                got = {explain(conn, key)["state"] for key in keys}
                tap.is_(got, {"present"}, "present keys")


if __name__ == "__main__":
    program_exists()
    tap.run([older_node_makes_the_answer_partial, gateway_and_nodes_differ_in_release,
             explain_names_older_nodes])
