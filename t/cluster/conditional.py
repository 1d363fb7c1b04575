#!/usr/bin/python3
"""Reads in all protocols are answered from a confirmed copy, and never from an outdated one."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import run  # noqa: E402
from conditional_reads import READS, SETTINGS, SIZES, read_everywhere, store, total  # noqa: E402
from server import wait_until  # noqa: E402


def copies_are_confirmed(c):
    """Of three nodes, one is the primary, one has the replica, and one keeps a copy."""
    for size in SIZES:
        key = b"key-%d" % size
        for number, (name, read) in enumerate(READS.items()):
            last = b"%d" % number
            store(c, key, size, last)
            tap.ok(all(read_everywhere(c, read, key, size, last) for _ in range(3)),
                   "%s, %d bytes: a new value is read at once" % (name, size))
            reads, saved = total(c.running(), "same_reads"), total(c.running(), "same_bytes")
            tap.is_((read_everywhere(c, read, key, size, last),
                     total(c.running(), "same_reads") - reads,
                     total(c.running(), "same_bytes") - saved), (True, 2, 2 * size),
                    "and then from both copies")
        c.node(0).once(b"delete %b\r\n" % key)
        tap.is_({READS["get"](node, key) for node in c.running()}, {b"END\r\n"}, "a delete holds")


def few_bytes_cross_zones(c):
    """Each node is in a zone of its own."""
    store(c, b"hot", 20000, b"1")
    before = total(c.running(), "cross_zone_bytes_in")
    tap.ok(all(read_everywhere(c, READS["get"], b"hot", 20000, b"1") for _ in range(50)), "reads")
    tap.between(total(c.running(), "cross_zone_bytes_in") - before, 20000, 6 * 20000,
                "of 100 forwarded reads, a few bring the value")


def gateway_confirms_its_copies(c):
    """A gateway has no replica of any key."""
    with c.gateway("-t", 1, "-m", 8) as gateway:
        keys = [b"through-%d" % number for number in range(20)]
        for key in keys:
            store(c, key, 300000, b"1")
        tap.ok(wait_until(lambda: all(b"1\r\nEND" in READS["get"](gateway, key) for key in keys)),
               "it reaches all nodes")
        for key in keys * 2:
            READS["get"](gateway, key)
        before = gateway.figure("same_reads")
        tap.ok(all(READS["get"](gateway, key) == READS["get"](c.node(0), key) for key in keys),
               "it has the values")
        tap.is_(gateway.figure("same_reads") - before, len(keys), "in three quarters of its memory")


if __name__ == "__main__":
    run([copies_are_confirmed, few_bytes_cross_zones, gateway_confirms_its_copies],
        zone="zone-%d", **SETTINGS)
