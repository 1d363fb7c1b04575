"""Measures what it costs to keep data on a disk: magpied with a log beside magpied without one and
beside Redis with its append-only file, gets during a snapshot, and a restart.

A server's CPU time is counted until it rests again, so that a snapshot that a round caused counts
for it. The data is written below BENCH_DIR (.), which must be on a disk.
"""

import collections
import functools
import os
import re
import statistics
import tempfile
import time

import harness
import restart
import turns
from harness import Load, medians, ratio

SMALL = "--keys 100000 --value-size 32 --gets 0 "
LONE = "--connections 50"
DEEP = "--connections 50 --depth 32"

# Two servers that take turns.
Pair = collections.namedtuple("Pair", "table one other loads")

PAIRS = [
    Pair("persist log", (turns.Magpied, "-t 1 -m 1024 --fsync interval=1000"),
         (turns.Magpied, "-t 1 -m 1024"),
         [Load("set, depth 32", SMALL + DEEP), Load("lone set", SMALL + LONE)]),
    Pair("persist log", (turns.Magpied, "-t 1 -m 64 --fsync interval=1000"),
         (turns.Magpied, "-t 1 -m 64"),
         [Load("set, depth 32, of a full memory",
               "--keys 3000000 --value-size 32 --gets 0 " + DEEP)]),
    Pair("persist redis", (turns.Magpied, "-t 1 -m 1024 --fsync always"),
         (turns.Redis, "--appendonly yes --appendfsync always"),
         [Load("always: lone set", SMALL + LONE),
          Load("always: set, depth 32", SMALL + DEEP)]),
    Pair("persist redis", (turns.Magpied, "-t 1 -m 1024 --fsync interval=1000"),
         (turns.Redis, "--appendonly yes --appendfsync everysec"),
         [Load("each second: lone set", SMALL + LONE),
          Load("each second: set, depth 32", SMALL + DEEP)]),
]

COLUMNS = {
    "persist log": {"sets/s, ratio to no log": ratio("rate"),
                    "sets a second of CPU, ratio": ratio("cpu", 1, 0),
                    "sets/s": medians("rate"), "CPU, us a set": medians("cpu")},
    "persist redis": {"sets/s, ratio to Redis": ratio("rate"), "sets/s": medians("rate"),
                      "p99, us": medians("p99"), "CPU, us a set": medians("cpu")},
}


def redis_version():
    """The version of redis-server."""
    said = harness.output(harness.program("REDIS", "redis-server"), "--version")
    return said.split("v=")[1].split()[0]


def scratch():
    """Returns a temporary folder on the disk."""
    return tempfile.TemporaryDirectory(prefix="magpie-bench-",
                                       dir=os.path.abspath(os.environ.get("BENCH_DIR") or "."))


def measure(settings, sides, row, side, _):
    """One round on one of the servers."""
    turns.calm(sides)
    before = turns.cpu_seconds(side.pid)
    found = turns.load(settings, side, "--no-prefill", "--warmup", "0", "--seconds",
                       str(settings.seconds), *row.options.split())
    turns.calm([side])
    used = turns.cpu_seconds(side.pid) - before
    if used == 0:
        raise harness.Failed("%s: the round is too short to count its CPU time" % row.name)
    return {"rate": found["operations_per_second"], "cpu": used * 1e6 / found["operations"],
            "p99": found["latency_p99_us"]}


def measure_pair(settings, pair):
    """The rounds of each selected load."""
    loads, rounds = harness.chosen(settings, pair.loads), {}
    if not loads:
        return {}
    with scratch() as one, scratch() as other, harness.pinned([
            functools.partial(kind, settings, options, folder)
            for (kind, options), folder in ((pair.one, one), (pair.other, other))]) as sides:
        for row in loads:
            for side in [] if settings.is_short else sides:
                turns.load(settings, side, "--requests", "1", *row.options.split())
            rounds[row.name] = harness.in_turns(settings, row.name, sides,
                                                functools.partial(measure, settings, sides, row))
    return rounds


def append_lines(_, folder):
    """A sentence on how fast one thread writes a log, in the blocks that the daemon makes."""
    out = harness.output(harness.program("BENCH_LOG", "t/bench/log"), os.path.join(folder, "log"))
    found = float(re.search(r"^blocks of +256 KiB, no sync: +([\d.]+) million records/s", out,
                            re.M)[1])
    return ["One thread appends %.1f million records with values of 100 bytes a second to a log."
            % found]


def synced_append(folder):
    """Median time of 4 KiB at the end of a file with their sync, us."""
    times = []
    with open(os.path.join(folder, "probe"), "wb", buffering=0) as out:
        for _ in range(200):
            began = time.perf_counter()
            out.write(bytes(4096))
            os.fdatasync(out.fileno())
            times.append(time.perf_counter() - began)
    os.unlink(out.name)
    return statistics.median(times) * 1e6


def disk_lines():
    """A sentence on the disk. Fails if the folder is in memory."""
    with scratch() as folder:
        kind = harness.output("stat", "-f", "-c", "%T", folder)
        if kind == "tmpfs":
            raise harness.Failed("%s is in memory, set BENCH_DIR" % folder)
        return ["A write of 4 KiB with its sync takes %.0f us on this disk (%s)." % (
            synced_append(folder), kind)]


def tables(settings):
    """The lines of each table, by name, for the loads that were chosen."""
    redis_version()  # fails at once if Redis is missing
    disk, rounds = disk_lines(), {name: {} for name in COLUMNS}
    for pair in PAIRS:
        rounds[pair.table].update(measure_pair(settings, pair))
    ready = {name: harness.table("load, 50 connections", COLUMNS[name], rows)
             for name, rows in rounds.items()}
    for name, lines in (("snapshot", restart.snapshot_lines), ("restart", restart.restore_lines),
                        ("append", append_lines)):
        if settings.only in name:
            with scratch() as folder:
                ready["persist " + name] = lines(settings, folder)
    return {"persist disk": disk, **ready} if any(ready.values()) else {}
