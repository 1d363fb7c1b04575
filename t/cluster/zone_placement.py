#!/usr/bin/python3
"""The replicas of a key are in different zones."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from server import program_exists  # noqa: E402


def only_node_of_a_zone_stores_every_key():
    keys = {b"key-%d" % number for number in range(200)}
    with Cluster(0, wait=False) as c:
        for zone in "east", "east", "west":
            c.add(zone=zone)
        c.agree()
        c.rest()
        c.owners(keys)
        first, second, lone = (set(node.held()) for node in c.running())
        tap.is_(lone, keys, "one zone has all keys on its only node")
        tap.is_((first | second, first & second), (keys, set()), "the other has each key once")


if __name__ == "__main__":
    program_exists()
    tap.run([only_node_of_a_zone_stores_every_key])
