#!/usr/bin/python3
"""The hit ratio at other memory limits, in stats, magpiectl status and /metrics.

t/unit/store/sizing/sizing.c tests the estimate itself.
"""

import json
import os
import random
import re
import sys
import urllib.request

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster, Node, free_ports  # noqa: E402
from server import program_exists, wait_until  # noqa: E402

VALUE = random.Random(1).randbytes(8000)
FIT = 1000  # such values in 8 MiB, about
SIZES = ("_quarter", "_half", "", "_double", "_quadruple")
PATIENCE = 120  # seconds
RNG = random.Random(2)


def load(node, keys, reads):
    """Reads keys uniformly, and stores those that miss."""
    with node.conn() as c:
        for _ in range(reads // 50):
            batch = [RNG.randrange(keys) for _ in range(50)]
            c.send(b"".join(b"mg k%d\r\n" % n for n in batch))
            missed = [n for n in batch if c.line() == b"EN\r\n"]
            c.ask(b"".join(b"ms k%d %d q\r\n%s\r\n" % (n, len(VALUE), VALUE) for n in missed) +
                  b"mn\r\n")


def sizing(node):
    with node.conn() as c:
        return c.stats(b"sizing")


def curve(node, scope=""):
    """The five ratios in per cent; None if one is unknown."""
    rows = sizing(node)
    values = [rows[f"{scope}hit_ratio{size}"] for size in SIZES]
    return None if "-" in values else [100 * float(value) for value in values]


def check_curve(node, asked, keys, name):
    """The keys take three times the memory, so the hit ratio is in proportion to the memory."""
    seen = []

    def is_right():
        load(node, keys, 5000)
        seen.append(curve(asked, "cluster_"))
        own = (seen[-1] or [0] * 5)[2]
        return 25 < own < 40 and all(abs(got - want) < 5 for got, want in
                                     zip(seen[-1], (own / 4, own / 2, own, 2 * own, 100)))
    tap.ok(wait_until(is_right, PATIENCE), name, seen[-3:])


def node_tells_what_memory_would_buy():
    (port,) = free_ports(1)
    with Node(0, "-m", 8, "-t", 2, "--compression=no",
              env={"MAGPIE_HTTP": f"127.0.0.1:{port}"}) as node:
        def metrics():
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            with opener.open(f"http://127.0.0.1:{port}/metrics", timeout=PATIENCE) as reply:
                return re.findall(r'^magpie_(\w*)sizing_hit_ratio{memory="(.*)"} [01]\.\d+$',
                                  reply.read().decode(), re.M)

        tap.is_((sizing(node)["state"], sizing(node)["hit_ratio_double"], metrics()),
                ("learning", "-", []), "a new node does not know yet")
        tap.ok("is not known yet" in node.ctl("status")[1], "status says so")
        tap.is_(json.loads(node.ctl("status", "--json")[1])["sizing"]["hit_ratio_double"], None,
                "also in JSON")
        load(node, 3 * FIT, 20000)
        node.once(b"stats reset\r\n")
        check_curve(node, node, 3 * FIT, "under load, it estimates all sizes")
        tap.ok(re.search(r"twice the memory: \d\d % instead of \d\d %", node.ctl("status")[1]),
               "status shows them")
        tap.is_(metrics(), [(scope, size) for scope in ("", "cluster_")
                            for size in ("0.25", "0.5", "1", "2", "4")], "so does /metrics")
        node.once(b"cache_memlimit 16\r\n")
        tap.ok(wait_until(lambda: sizing(node)["state"] == "learning"), "a new limit ends that")


def nodes_and_gateways_know_the_cluster():
    with Cluster(2, "-m", 8, "-t", 2, replicas=1, compression="no") as c, c.gateway() as gateway:
        c.serves()
        wait_until(lambda: gateway.cluster().get("ready") == "yes")
        load(gateway, 6 * FIT, 40000)
        for node in c.running():
            node.once(b"stats reset\r\n")
        check_curve(gateway, c.node(0), 6 * FIT, "a node estimates the cluster")
        tap.ok(wait_until(lambda: "all nodes, twice the memory" in gateway.ctl("status")[1]),
               "a gateway shows that too", gateway.ctl("status"))
        tap.is_(sizing(gateway)["state"], "off", "and has no estimate of its own")


if __name__ == "__main__":
    program_exists()
    tap.run([node_tells_what_memory_would_buy, nodes_and_gateways_know_the_cluster])
