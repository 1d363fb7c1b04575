#!/usr/bin/python3
"""One client does not keep a worker from the others.

Turns are judged by the worker's CPU time, which does not count the waits for a busy machine.
"""

import glob
import os
import statistics
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import hogs  # noqa: E402
import tap  # noqa: E402
from server import REFERENCE, SANITIZED, Server, program_exists  # noqa: E402

SCALE = 0.04 if SANITIZED else 0.1
TURN_MS = 10 if SANITIZED else 1


def cpu_ms(s, thread="mp-worker-0"):
    """CPU time of the threads with that name."""
    total = 0
    for task in glob.glob("/proc/%d/task/*" % s.pid):
        with open(task + "/comm") as name, open(task + "/schedstat") as times:
            total += int(times.read().split()[0]) if name.read().strip() == thread else 0
    return total / 1e6


def cost(s, c, step):
    """The worker's CPU time for one step, and the number of turns."""
    turns, before = int(c.stats(b"latency")["turn_count"]), cpu_ms(s)
    step()
    took = cpu_ms(s) - before  # without the turn of the next line, which is not counted either
    turns = int(c.stats(b"latency")["turn_count"]) - turns - 1
    return took, max(turns, 1)


def turns_are_short():
    """Walks the list of loads."""
    for load, options in hogs.loads(SCALE):
        if load is hogs.long_append:
            continue  # see append_time_is_linear
        with Server(*options) as s, hogs.connect(s) as c:
            step = load(s, SCALE)
            costs = [cost(s, c, step) for _ in range(9)]
            turn = statistics.median(ms / turns for ms, turns in costs)
            tap.ok(turn < TURN_MS, load.__doc__, costs)
            tap.note("%.2f ms per turn" % turn)
            if load is hogs.handshakes:
                tap.ok(cpu_ms(s, "mp-tls") > 0.1 * len(costs), "another thread computes them")
            if load is hogs.appends:
                tap.ok("turn_longest_us:append" in c.stats(b"latency"), "the command is named")


def append_time_is_linear():
    """Small pieces make a copy that searches for each piece stand out."""
    with Server("-t", 1, "-m", 200, "-I", "32m", "-o", "slab_chunk_max=4") as s, s.conn() as c:
        took = []
        for scale in (0.01, 0.2):
            step = hogs.long_append(s, scale)
            took.append(statistics.median(cost(s, c, step)[0] for _ in range(5)))
        tap.ok(took[1] < 100 * took[0], "20 times the length, far from 400 times the CPU", took)


if __name__ == "__main__":
    program_exists()
    certs.program_exists()
    if REFERENCE or not os.path.exists("/proc/self/schedstat"):
        tap.skip_all("needs magpied, and the CPU time of its threads")
    tap.run([turns_are_short, append_time_is_linear])
