#!/usr/bin/python3
"""Tests that a healthy, full cache has no findings in status, and still says that it is full."""

import json
import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
import web  # noqa: E402
from cluster import Node, poll  # noqa: E402
from server import program_exists  # noqa: E402


def names(rows):
    return {one["name"] for one in rows}


def full_cache_has_only_normal_states():
    for limit, name in ("--memory-limit=16m", "full"), ("--max-items=1000", "max_items"):
        with Node(0, limit, "-t", "1", "--http=127.0.0.1:0") as node, node.conn() as conn:
            for number in range(10000):
                conn.send(b"set page:%d 0 0 2000 noreply\r\n%s\r\n" % (number, os.urandom(2000)))
            conn.ask(b"mn\r\n")
            tap.ok(poll(lambda: "\nevictions  " in node.ctl("status")[1]), "status has a line")
            report = json.loads(node.ctl("status", "--json")[1])
            found = names(report["findings"]) - {"delayed"}  # a busy machine may delay commands
            tap.is_(found, set(), f"status has no finding with {limit}, as in 0.4.0")
            tap.ok(name in names(report["normal_states"]), f"but the normal state {name}", report)
            report = web.ask(node, "GET", "/findings")[2]
            tap.ok(name in names(report["findings"]), "/findings lists it, as in 0.5.0", report)


if __name__ == "__main__":
    program_exists()
    tap.run([full_cache_has_only_normal_states])
