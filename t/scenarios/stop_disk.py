#!/usr/bin/python3
"""A stop ends by its deadline if the disk is slow or hangs, unless that would lose the data."""

import contextlib
import os
import signal
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from machines import Machines, records, run, store  # noqa: E402

DISK = {"disks": True, "fsync": "always"}
STANDALONE = {"cluster": None, "cluster_port": None, "join": None}


def fill(c: Machines, batches: int) -> dict:
    """A slow disk writes about two batches to a snapshot per second."""
    values = {}
    for batch in range(batches):
        values.update(store(c.node(0), records(b"key%d" % batch, 1000, b"v" * 220)))
    return values


def disk_state(c: Machines) -> str:
    with c.conn() as conn:
        return conn.stats(b"persist")["state"]


def slow_snapshot(c: Machines) -> dict:
    values = fill(c, 24)
    c.set_disk(0, "writes slowly")
    return values


def hanging_disk(c: Machines) -> dict:
    values = fill(c, 1)
    c.set_disk(0, "writes stall")
    return values


def slow_snapshot_after_a_failure(c: Machines) -> dict:
    values = fill(c, 24)
    c.set_disk(0, "writes fail")
    values.update(store(c.node(0), records(b"not-logged", 1)))
    c.until(lambda: disk_state(c) == "failed", "the disk fails")
    c.set_disk(0, "writes slowly")
    return values


def slow_memory_file(c: Machines) -> dict:
    values = fill(c, 1)
    c.set_disk(0, "writes slowly")
    return values


def disk_holds_up_the_stop() -> None:
    """The deadline is 10 s.  All cases wait for it at the same time."""
    with contextlib.ExitStack() as stack:
        memory_file = os.path.join(stack.enter_context(tempfile.TemporaryDirectory()), "items")
        cases = [  # what prepares the stop, settings, signal, exit status, text in the log
            (slow_snapshot, DISK, signal.SIGUSR1, 0, "final snapshot abandoned"),
            (hanging_disk, DISK, signal.SIGTERM, os.EX_IOERR, "stop did not finish"),
            (slow_memory_file, {"memory_file": memory_file, **STANDALONE}, signal.SIGTERM, 0, ""),
            (slow_snapshot_after_a_failure, DISK, signal.SIGTERM, 0, "disk: snapshot of"),
        ]
        stopping = []
        for prepare, settings, number, *_ in cases:
            c = stack.enter_context(Machines(1, wait=False, drain_timeout=0, **settings))
            c.node(0).logs(" serves, ")
            stopping.append((c, prepare(c)))
            c.node(0).proc.send_signal(number)
        for (c, values), (prepare, _, _, code, line) in zip(stopping, cases):
            name = prepare.__name__.replace("_", " ")
            c.until(lambda c=c: c.node(0).proc.poll() is not None, name + ": the stop ends")
            tap.ok(line in c.node(0).stderr(), name + ": the log says why", c.node(0).stderr())
            tap.is_(c.leave(0), code, name + ": the exit status")
            c.set_disk(0, "runs")
            c.restart(0).logs(" serves, ")
            c.expect(values, name + ": all acknowledged writes are back")


if __name__ == "__main__":
    run([disk_holds_up_the_stop], sys.argv[1:])
