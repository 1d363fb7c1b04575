"""Measures a backup and a restore of 5 million keys on three nodes, and how long clients wait.

The load runs throughout, at a fixed rate, so a wait counts from the moment that a request is due.
The file is written below BENCH_DIR (.).
"""

import json
import os
import random
import signal
import time

import harness
import page
import persist
from cluster import Cluster

NAME = "backup"
KEYS = 5000000
SHORT_KEYS = 20000
BATCH = 5000
RATE = 10000  # requests a second
IDLE_SECONDS = 15
LOAD = ("--keys", "10000", "--connections", "8", "--depth", "64", "--rate", str(RATE),
        "--no-prefill", "--warmup", "0", "--seconds", "3600")


def fill(node, count):
    """Stores sessions of about 130 bytes, with a random token and a TTL of a day."""
    rng = random.Random(1)
    with node.conn() as c:
        for first in range(0, count, BATCH):
            sets = []
            for i in range(first, first + BATCH):
                value = (b'{"user":%d,"token":"%032x","locale":"en_US","cart":[%d],"seen":%d,'
                         b'"roles":["member"]}' % (i, rng.getrandbits(128), rng.getrandbits(20),
                                                   1800000000 + rng.getrandbits(20)))
                sets.append(b"set session:%d 0 86400 %d noreply\r\n%s\r\n" % (i, len(value), value))
            if c.ask(b"".join(sets) + b"mn\r\n") != b"MN\r\n":
                raise harness.Failed("a node has refused a set")


def under_load(settings, node, work):
    """Returns the result of work(), its seconds, and the load's report."""
    load = harness.start_load(settings, node.port, *LOAD)
    try:
        time.sleep(0.5)  # the load connects
        began = time.monotonic()
        result = work()
        seconds = time.monotonic() - began
    finally:
        load.send_signal(signal.SIGINT)
    return result, seconds, json.loads(harness.finish(load))


def tables(settings):
    """The table of the load alone, beside a backup and beside a restore."""
    if settings.only not in NAME:
        return {}
    count, rows = SHORT_KEYS if settings.is_short else KEYS, []
    with Cluster(3, "-t", 1, "-m", 1024, program=settings.ours) as c, persist.scratch() as folder:
        node, path = c.node(0), os.path.join(folder, "backup")

        def ctl(*words):
            return json.loads(harness.output(harness.program("MAGPIECTL", "./magpiectl"), "--json",
                                             "-s", f"127.0.0.1:{node.port}", *words))

        def measure(name, counted, work):
            said, seconds, report = under_load(settings, node, work)
            if counted and said[counted] < count:
                raise harness.Failed(f"{name}: only {said[counted]} of {count} keys")
            sizes = [f"{said[one] / 1e6:.0f}" if one in (said or {}) else "" for one in
                     ("bytes", "file_bytes")]
            waits = [f"{report[one] / 1000:.1f}" for one in ("latency_p99_us", "latency_max_us")]
            rows.append([name, f"{seconds:.1f}", *sizes, *waits])
            harness.progress(page.row(rows[-1]))

        fill(node, count)
        measure("the load alone", None, lambda: time.sleep(0.1 if settings.is_short else
                                                           IDLE_SECONDS))
        measure("backup", "saved", lambda: ctl("backup", path))
        node.once(b"flush_all\r\n")
        measure("restore after `flush_all`", "copied", lambda: ctl("restore", path))
    return {"backup": page.table(["", "seconds", "values, MB", "file, MB", "clients' p99, ms",
                                  "longest wait, ms"], rows)}
