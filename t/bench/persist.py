"""Measures what it costs to keep data on a disk: magpied with a log beside magpied without one and
beside Valkey with its append-only file, and a restart.

Each round begins when no server writes a snapshot. The data is written below BENCH_DIR (.), which
must be on a disk.
"""

import functools
import os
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

LOADS = [Load("unpipelined sets", SMALL + LONE), Load("sets, depth 32", SMALL + DEEP)]

# magpied's fsync, and Valkey's setting for the same.
SYNCS = {"interval=1000": "everysec", "always": "always"}


def scratch():
    """Returns a temporary folder on the disk."""
    return tempfile.TemporaryDirectory(prefix="magpie-bench-",
                                       dir=os.path.abspath(os.environ.get("BENCH_DIR") or "."))


def measure(settings, sides, row, side, _):
    """One round on one of the servers."""
    turns.calm(sides)
    found = turns.load(settings, side, "--no-prefill", "--warmup", "0", "--seconds",
                       str(settings.seconds), *row.options.split())
    return {"rate": found["operations_per_second"], "p99": found["latency_p99_us"]}


def measure_sync(settings, fsync):
    """The rounds of each selected load, on magpied with a log and without, and on Valkey."""
    loads = harness.chosen(settings, [Load("%s, `%s`" % (row.name, fsync), row.options)
                                      for row in LOADS])
    if not loads:
        return {}
    with scratch() as ours, scratch() as theirs, harness.pinned([
            lambda: turns.Magpied(settings, "-t 1 -m 1024 --fsync " + fsync, ours),
            lambda: turns.Magpied(settings, "-t 1 -m 1024", None),
            lambda: turns.Redis(settings, "--appendonly yes --appendfsync " + SYNCS[fsync],
                                theirs)]) as sides:
        for side in [] if settings.is_short else sides:
            turns.load(settings, side, "--requests", "1", *SMALL.split())
        return {row.name: harness.in_turns(settings, row.name, sides,
                                           functools.partial(measure, settings, sides, row))
                for row in loads}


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
        return ["A write of 4 KiB with its sync takes %.0f µs on this disk." %
                synced_append(folder)]


def tables(settings):
    """The lines of each table, by name, for the loads that were chosen."""
    peer, disk = settings.valkey_name, disk_lines()
    columns = {"Magpie, sets a second": medians("rate", 0),
               "ratio to no `data_dir`": ratio("rate", 0, 1),
               "ratio to " + peer: ratio("rate", 0, 2),
               "p99, µs: Magpie / " + peer: medians("p99", 0, 2)}
    ready = {"persist": harness.table("load and `fsync`", columns, {
        name: rounds for fsync in SYNCS for name, rounds in measure_sync(settings, fsync).items()})}
    if settings.only in "restart":
        with scratch() as folder:
            ready["persist restart"] = restart.restore_lines(settings, folder)
    return {"persist disk": disk, **ready} if any(ready.values()) else {}
