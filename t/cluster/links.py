#!/usr/bin/python3
"""One link between running nodes is down: stops end, and no output says "in sync".

Arguments name the scenarios to run.
"""

import os
import signal
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from machines import Machines, records, run, write  # noqa: E402

NAMED = {"node_id": "node-%d"}


def stop_behind_a_cut(number: int, *lines: str) -> None:
    """Node 0 takes writes that it cannot replicate to node 1, and gets a signal."""
    with Machines(3, **NAMED, drain_timeout="2s") as c:
        c.synced()
        c.cut([0], [1])
        write(c.node(2), records(b"key"))
        began = time.monotonic()
        c.node(0).proc.send_signal(number)
        c.until(lambda: c.node(0).proc.poll() is not None, "the node exits")
        tap.between(time.monotonic() - began, 1.5, 14, "after peer_timeout, and within the limit")
        for line in ("node node-1 lacks writes of this node", *lines):
            tap.ok(line in c.node(0).stderr(), "the log says: " + line, c.node(0).stderr())
        tap.ok("node-2 lacks" not in c.node(0).stderr(), "it does not name the reachable node")


def stop_ends() -> None:
    stop_behind_a_cut(signal.SIGTERM)


def drain_ends() -> None:
    stop_behind_a_cut(signal.SIGUSR1, "did not finish copying within drain_timeout")


if __name__ == "__main__":
    run([stop_ends, drain_ends], sys.argv[1:])
