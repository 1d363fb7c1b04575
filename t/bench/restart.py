"""What a large node notices of its disk: a snapshot under load, and a start with data."""

import os
import statistics
import time

import harness
import page
import server
import turns

ITEMS = 3000000
BIG = ("--keys", str(ITEMS), "--value-size", "100")
RATE = "20000"  # gets a second


# -- gets during a snapshot --------------------------------------------------------------------------


def begin_snapshot(settings, side):
    """Stores keys until the log has grown enough for one."""
    while not side.is_busy():
        turns.load(settings, side, *BIG, "--no-prefill", "--gets", "0", "--depth", "32",
                   "--connections", "4", "--seconds", "0.3", "--warmup", "0")


def tail(settings, side):
    """p99.9 of gets that come at a steady rate, us."""
    return turns.load(settings, side, *BIG, "--no-prefill", "--gets", "100", "--rate", RATE,
                      "--seconds", str(settings.seconds), "--warmup", "0.2")["latency_p99_9_us"]


def snapshot_lines(settings, folder):
    """A sentence on what a snapshot does to the slowest gets."""
    side = turns.Magpied(settings, "-t 1 -m 4096 --fsync interval=1000", folder)
    found = []
    try:
        turns.load(settings, side, *BIG, "--requests", "1")
        while len(found) < settings.rounds:
            turns.calm([side])
            without = tail(settings, side)
            begin_snapshot(settings, side)
            during = tail(settings, side)
            if not side.is_busy():
                raise harness.Failed("the snapshot ended before its round: lower BENCH_SECONDS")
            found.append((during, without))
            harness.progress("round %d, p99.9 of gets: %.0f us during a snapshot, %.0f without" % (
                len(found), during, without))
        turns.calm([side])
        size = int(side.stats()["snapshot_bytes"])
    finally:
        side.stop()
    ratio = [during / without for during, without in found]
    return ["While a snapshot of %d MB is written, p99.9 of %s gets a second is %s of what it is "
            "without: %.0f and %.0f us." % (
                size >> 20, RATE, page.spread(ratio),
                *(statistics.median(column) for column in zip(*found)))]


# -- a start with data -------------------------------------------------------------------------------


def restored(settings, options, folder, in_order):
    """Starts on that data: (million items a second, us of CPU an item, seconds until it serves)."""
    began = time.monotonic()
    side = turns.Magpied(settings, options, folder)
    took = time.monotonic() - began
    used = turns.cpu_seconds(side.pid)
    stats = side.stats()
    side.stop(in_order)
    records = int(stats["recovered_records"])
    if records < ITEMS:
        raise harness.Failed("of %d items %d came back" % (ITEMS, records))
    return records / int(stats["recovery_us"]), used * 1e6 / records, took


def restore_lines(settings, folder):
    """A table of how fast the data is back, from a snapshot and from a log."""
    rows = []
    for name, options, in_order in (("a snapshot", "", True),
                                    ("a log", " --snapshot-after 1t", False)):
        options = "-t 2 -m 4096 --fsync interval=100" + options
        here = os.path.join(folder, name[2:])
        os.mkdir(here)
        side = turns.Magpied(settings, options, here)
        turns.load(settings, side, *BIG, "--requests", "1")
        synced = int(side.stats()["journal_syncs"]) + 2
        server.wait_until(lambda: int(side.stats()["journal_syncs"]) >= synced, 1)
        side.stop(in_order)
        found = [restored(settings, options, here, in_order) for _ in range(settings.rounds)]
        speeds, used, took = zip(*found)
        rows.append([name, page.spread(speeds), "%.2f" % statistics.median(used),
                     "%.2f" % statistics.median(took)])
        harness.progress(page.row(rows[-1]))
    return page.table(["two threads read", "million items/s", "CPU, us an item",
                       "seconds until it serves"], rows)
