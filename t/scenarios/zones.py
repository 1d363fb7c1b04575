#!/usr/bin/python3
"""Gives a running cluster zones node by node, as an upgrade of the Helm chart does."""

import concurrent.futures
import os
import sys
import threading

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from server import program_exists  # noqa: E402

KEYS = [b"key-%d" % i for i in range(600)]
ZONES = ["northamerica-northeast1-" + letter for letter in "abc"]
NODES = 4


def misses(node):
    with node.conn() as c:
        return len(KEYS) - c.ask(b"get " + b" ".join(KEYS) + b"\r\n", b"END\r\n").count(b"VALUE ")


def misses_until(over, node):
    count = misses(node)
    while not over.wait(0.01):
        count += misses(node)
    return count


def misses_in_restart(c, index, zone):
    over = threading.Event()
    with concurrent.futures.ThreadPoolExecutor() as pool:
        reader = pool.submit(misses_until, over, c.node((index + 1) % NODES))
        try:
            c.leave(index)
            c.restart(index, zone=zone)
            c.agree()
        finally:
            over.set()
    return reader.result()


def rolling_restart_into_zones_loses_no_key():
    with Cluster(NODES, node_id="pod-%d", leave_on_stop="no") as c:
        c.owners(KEYS)
        for index in range(NODES):
            tap.is_(misses_in_restart(c, index, ZONES[index % 3]), 0,
                    "no read misses while node %d gets its zone" % index)
            if index == 0:
                c.rest()
                tap.between(len(c.node(0).held()) / len(KEYS), 0.3, 0.7,
                            "the only node with a zone keeps its share")
        c.rest()
        held = [set(node.held()) for node in c.running()]
        tap.is_((sum(map(len, held)), held[0] & held[3]), (2 * len(KEYS), set()),
                "each key is stored twice, but never twice in one zone")
        tap.is_(misses_in_restart(c, 0, ZONES[1]), 0, "no read misses while a node changes zones")


if __name__ == "__main__":
    program_exists()
    tap.run([rolling_restart_into_zones_loses_no_key])
