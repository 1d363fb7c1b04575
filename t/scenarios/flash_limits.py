#!/usr/bin/python3
"""A node with flash names the limit that causes its evictions."""

import contextlib
import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import flashing  # noqa: E402
import tap  # noqa: E402
from server import program_exists, wait_until  # noqa: E402


def cause_of_evictions_is_named():
    """All nodes run at once, because each samples only every five seconds."""
    cases = [("file", "enlarge flash_path", "16m", 1, flashing.VALUE, ()),
             ("memory", "raise memory_limit", "64m", 2000, os.urandom(100), ()),
             ("write_rate", "flash_write_rate", "64m", 1, flashing.VALUE,
              ("--flash-write-rate=200k",))]
    with contextlib.ExitStack() as stack:
        nodes = [stack.enter_context(flashing.node(*options, size=size))
                 for _, _, size, _, _, options in cases]
        conns = [stack.enter_context(node.conn()) for node in nodes]

        def causes():
            for conn, (_, _, _, count, value, _) in zip(conns, cases):
                flashing.store(conn, 5 * count, value)
            return [conn.stats(b"flash")["limited_by"] for conn in conns]
        wanted = [case[0] for case in cases]
        tap.ok(wait_until(lambda: causes() == wanted, 120), "stats flash", causes())
        for node, (_, advice, *_) in zip(nodes, cases):
            tap.ok(advice in flashing.status(node), "status: " + advice, flashing.status(node))


if __name__ == "__main__":
    program_exists()
    tap.run([cause_of_evictions_is_named])
