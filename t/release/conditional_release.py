#!/usr/bin/python3
"""Nodes of 0.2.0 answer conditional reads with the value, and get only replies that they know."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import releases  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from conditional_reads import (  # noqa: E402
    READS, SETTINGS, SIZES, read_everywhere, store, total)
from server import PROGRAM  # noqa: E402

OLD = releases.magpied(releases.RELEASES["0.2.0"])


def with_flag_j(node, key):
    """An old node forwards the number in the field that has the tag of a conditional read."""
    return node.once(b"mg %b v J1\r\n" % key)


def key_of(c, index):
    """Returns a key that has that node as its primary."""
    address = b":%d" % c.node(index).port
    with c.conn(1) as conn:
        for number in range(1000):
            rows = conn.ask(b"cluster where key-%d\r\n" % number, b"END\r\n").splitlines()
            if any(row.startswith(b"STAT acting") and address in row for row in rows):
                return b"key-%d" % number
    raise RuntimeError("node %d has no key" % index)


def old_and_new_nodes_give_the_same_replies():
    with Cluster(1, program=OLD, **SETTINGS) as c:
        c.more["program"] = PROGRAM
        for _ in range(2):
            c.add()
            c.agree()
        new = c.running()[1:]
        for primary in 0, 1:
            key = key_of(c, primary)
            for size in SIZES:
                for last in b"1", b"2":
                    store(c, key, size, last)
                    tap.ok(all(read_everywhere(c, read, key, size, last)
                               for read in (*READS.values(), with_flag_j)),
                           "primary %d, %d bytes" % (primary, size))
            tap.is_(total(new, "same_reads") > 0, primary == 1, "only new nodes confirm copies")
        tap.is_(total(c.running(), "forward_retries"), 0, "no link was reset")


if __name__ == "__main__":
    tap.run([old_and_new_nodes_give_the_same_replies])
