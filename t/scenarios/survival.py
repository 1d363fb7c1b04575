#!/usr/bin/python3
"""A cluster tells which keys have copies, and what share of its hits a death would leave."""

from __future__ import annotations

import json
import os
import re
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import cluster  # noqa: E402
import tap  # noqa: E402
from cache_aside import CacheAside, Zipf  # noqa: E402
from cluster import AGREE, Cluster, Node  # noqa: E402
from server import program_exists, wait_until  # noqa: E402
from web import ask  # noqa: E402

RATIO = "magpie_cluster_surviving_hits_ratio"
FITTING = Zipf(500, 0.7)
TOO_MANY = Zipf(40000, 0.7)  # three times the memory, and flat enough to lose several points
SAMPLES = 3000               # of each node; then its estimate has forgotten the earlier load
PATIENCE = 3 * AGREE         # seconds for that on a busy machine


def metrics(node: Node) -> dict[str, str]:
    """Returns the samples of /metrics."""
    lines = ask(node, "GET", "/metrics")[2].decode().splitlines()
    return dict(line.rsplit(" ", 1) for line in lines if not line.startswith("#"))


def status(node: Node, *words: str) -> str:
    """Returns the output of a command of magpiectl."""
    return node.ctl(*words)[1]


def sampled(c: Cluster) -> list[int]:
    """Returns how many hits each node has sampled."""
    return [int(metrics(node)["magpie_sampled_hits_total"]) for node in c.running()]


def says(node: Node, pattern: str, *words: str) -> None:
    """Checks magpiectl's output. A late pong can make the share unknown for a moment."""
    tap.ok(wait_until(lambda: re.search(pattern, status(node, *words), re.M), AGREE),
           "%s says %s" % (" ".join(words), pattern), status(node, *words))


def idle_cluster_does_not_know_the_share(c: Cluster) -> None:
    """No output shows an unknown share as a number."""
    node = c.node(0)
    rows = node.cluster()
    tap.is_([rows["surviving_hits"], rows["worst_node"]], ["-", "-"], "stats cluster has dashes")
    tap.ok(RATIO not in metrics(node), "/metrics has no sample")
    tap.is_(ask(node, "GET", "/cluster")[2]["surviving_hits"], None, "/cluster has null")
    tap.is_(json.loads(status(node, "status", "--json"))["surviving_hits"], None, "JSON has null")
    says(node, "^failover +cost unknown", "status")


def cluster_whose_data_fits_loses_no_hits(c: Cluster) -> None:
    """Every node says so."""
    def all_say_so() -> bool:
        client.run(2000)
        return {node.cluster()["surviving_hits"] for node in c.running()} == {"1.0000"}

    c.rest()
    with CacheAside(c.nodes, FITTING) as client:
        client.store(FITTING.numbers)
        tap.ok(wait_until(all_say_so, AGREE), "all hits survive", c.describe(c.node(0)))
    says(c.node(0), "^in sync: 3 nodes, each key on 2$", "sync-status")
    says(c.node(1), "each key on 2, in sync$", "status")
    says(c.node(2), "^failover +100 % of hits survive the loss of any node$", "status")
    tap.is_(metrics(c.node(0))["magpie_cluster_partial_copies"], "0", "no copies are missing")


def fill(c: Cluster, client: CacheAside) -> None:
    """Loads the cluster until it is full, and until the estimates are those of a full cluster."""
    def is_full() -> bool:
        client.run(10000)
        return c.stat("evictions") > 4 * c.stat("curr_items")

    def has_samples() -> bool:
        client.run(10000, 15000)
        return all(now - then >= SAMPLES for now, then in zip(sampled(c), before))

    tap.ok(wait_until(is_full, PATIENCE), "the cluster is full")
    before = sampled(c)
    tap.ok(wait_until(has_samples, PATIENCE), "the nodes sample their hits", sampled(c))


def outputs_claim_only_hot_keys(node: Node) -> None:
    """Checks every output of a full cluster."""
    says(node, r"^in sync: 3 nodes, hot keys on 2; \d\d % of hits survive the loss of a node$",
         "sync-status")
    says(node, "hot keys on 2, in sync$", "status")
    says(node, r"^failover +\d\d % of hits survive the loss of node-\d, the worst case$", "status")
    says(node, r'"partial_copies": ?true,\s*"surviving_hits": ?0\.\d+,\s*"worst_node": ?"node-\d"',
         "status", "--json")
    says(node, r'"partial_copies": ?true,\s*"surviving_hits": ?0\.\d+', "sync-status", "--json")
    told = wait_until(lambda: (rows := metrics(node)).get(RATIO) and rows)
    tap.between(float(told[RATIO]), 0.6, 0.99, "/metrics has the share")
    tap.is_(sum(name.startswith('magpie_cluster_worst_node{member="node-') for name in told), 1,
            "and the worst node")
    tap.is_(told["magpie_cluster_partial_copies"], "1", "and says that copies are missing")


def full_cluster_predicts_the_hits_after_a_kill(c: Cluster) -> None:
    """The same gets run before and after the kill. Nothing is stored in between."""
    with CacheAside(c.nodes, TOO_MANY) as client:
        fill(c, client)
        with c.conn(0) as conn:
            conn.ask(b"stats reset\r\n")
        outputs_claim_only_hot_keys(c.node(0))
        gets = client.draw(30000)
        hits = client.peek(gets)
    told = wait_until(lambda: (rows := ask(c.node(0), "GET", "/cluster")[2])["worst_node"] and rows)
    c.kill(int(told["worst_node"].removeprefix("node-")))
    c.agree()
    with CacheAside(c.nodes, TOO_MANY) as client:
        measured = client.peek(gets) / hits
    tap.note("predicted %.3f, measured %.3f" % (told["surviving_hits"], measured))
    tap.between(told["surviving_hits"] - measured, -0.03, 0.03, "the prediction holds")
    says(c.running()[0], "2 of 3 nodes alive, keys on up to 2, not in sync$", "status")


program_exists()
cluster.run([idle_cluster_does_not_know_the_share, cluster_whose_data_fits_loses_no_hits,
             full_cluster_predicts_the_hits_after_a_kill],
            3, "-m", "8", "-t", "1", node_id="node-%d", http="127.0.0.1:0")
