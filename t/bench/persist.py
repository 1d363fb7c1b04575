"""Measures what it costs to keep data on a disk: magpied with a log beside magpied without one and
beside Redis with its append-only file, gets during a snapshot, and a restart.  Prints the tables and
writes them into doc/performance.md.

The servers share one core, the load has another.  A server's CPU time is counted until it rests
again, so that a snapshot that a round caused counts for it.

usage: persist.py, with the variables of main.py, and
    BENCH_DIR      where the data is written (.): a real disk
    BENCH_LOG      the program that does nothing but write a log (t/bench/log)
    REDIS          its program (redis-server)
"""

import collections
import os
import re
import shutil
import statistics
import subprocess
import sys
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))
os.environ.setdefault("TEST_DEADLINE", "300")  # seconds: a large node writes a last snapshot

import main  # noqa: E402
import page  # noqa: E402
import redis_server  # noqa: E402
import restart  # noqa: E402
import speed  # noqa: E402
import three  # noqa: E402
import turns  # noqa: E402

SMALL = "--keys 100000 --value-size 32 --gets 0 "
LONE = "--connections 50"
DEEP = "--connections 50 --depth 32"

# options: of magpie-bench; least: what the ratio of the two servers is to be.
Load = collections.namedtuple("Load", "name options least")
# Two servers that take turns.
Pair = collections.namedtuple("Pair", "table one other loads")

PAIRS = [
    Pair("persist log", (turns.Magpied, "-t 1 -m 1024 --fsync interval=1000"),
         (turns.Magpied, "-t 1 -m 1024"),
         [Load("set, depth 32", SMALL + DEEP, 0.85), Load("lone set", SMALL + LONE, 0.85)]),
    Pair("persist log", (turns.Magpied, "-t 1 -m 64 --fsync interval=1000"),
         (turns.Magpied, "-t 1 -m 64"),
         [Load("set, depth 32, of a full memory",
               "--keys 3000000 --value-size 32 --gets 0 " + DEEP, 0.85)]),
    Pair("persist redis", (turns.Magpied, "-t 1 -m 1024 --fsync always"),
         (turns.Redis, "--appendonly yes --appendfsync always"),
         [Load("always: lone set", SMALL + LONE, 1.5),
          Load("always: set, depth 32", SMALL + DEEP, 1.5)]),
    Pair("persist redis", (turns.Magpied, "-t 1 -m 1024 --fsync interval=1000"),
         (turns.Redis, "--appendonly yes --appendfsync everysec"),
         [Load("each second: lone set", SMALL + LONE, 2),
          Load("each second: set, depth 32", SMALL + DEEP, 2)]),
]

APPENDED = 2  # million records a second

HEADS = {
    "persist log": [
        "| load, 50 connections | sets/s, ratio to no log | sets a second of CPU, ratio | at least "
        "| | sets/s | CPU, us a set |", "|---|---|---|---|---|---|---|"],
    "persist redis": [
        "| load, 50 connections | sets/s, ratio to Redis | at least | | sets/s | p99, us "
        "| CPU, us a set |", "|---|---|---|---|---|---|---|"],
}


def measure(settings, sides, which, row):
    """One round on one of the servers: (sets a second, sets a second of CPU, p99 in us)."""
    side = sides[which]
    turns.calm(sides)
    before = turns.cpu_seconds(side.pid)
    found = turns.load(settings, side, "--no-prefill", "--warmup", "0", "--seconds",
                       str(settings.seconds), *row.options.split())
    turns.calm([side])
    used = turns.cpu_seconds(side.pid) - before
    return found["operations_per_second"], found["operations"] / used, found["latency_p99_us"]


def measure_pair(settings, pair, rows, folder):
    """Rounds of both servers, by load: lists of pairs."""
    all_cores, (load_cores, server_cores) = os.sched_getaffinity(0), three.cores()
    rounds, sides = {row: [] for row in rows}, []
    try:
        os.sched_setaffinity(0, server_cores)  # what we start stays there
        for number, (kind, options) in enumerate((pair.one, pair.other)):
            data = os.path.join(folder, str(number))
            os.mkdir(data)
            sides.append(kind(settings, options, data))
        os.sched_setaffinity(0, load_cores)
        for row in rows:
            for side in sides:
                turns.load(settings, side, "--requests", "1", *row.options.split())
            for number in range(settings.rounds):
                found = [None, None]
                for which in (0, 1) if number % 2 == 0 else (1, 0):  # alternate the order
                    found[which] = measure(settings, sides, which, row)
                rounds[row].append(found)
                print("round %d, %s: %.0f / %.0f sets/s, %.2f / %.2f us of CPU" % (
                    number + 1, row.name, found[0][0], found[1][0], 1e6 / found[0][1],
                    1e6 / found[1][1]), file=sys.stderr)
    finally:
        os.sched_setaffinity(0, all_cores)
        for side in sides:
            side.stop()
    return rounds


def table_row(table, row, rounds):
    """A row of the table; rounds: pairs of what was measured of one and the other."""
    def both(column, shown=float):
        return " / ".join(speed.number(shown(statistics.median(pair[side][column]
                                                               for pair in rounds)))
                          for side in (0, 1))

    ratios = [[one[column] / other[column] for one, other in rounds]
              for column in ((0, 1) if table == "persist log" else (0,))]
    cells = [row.name] + [turns.spread(found) for found in ratios] + [
        "%.2f" % row.least, turns.verdict(min(map(statistics.median, ratios)), row.least), both(0)]
    if table == "persist redis":
        cells.append(both(2))
    return "| %s | %s |" % (" | ".join(cells), both(1, lambda sets: 1e6 / sets))


def tables(settings, folder):
    """The lines of each table, by name, for the loads that were chosen."""
    ready = {}
    for number, pair in enumerate(PAIRS):
        rows = [row for row in pair.loads if settings.only in row.name]
        if rows:
            here = os.path.join(folder, str(number))
            os.mkdir(here)
            rounds = measure_pair(settings, pair, rows, here)
            shutil.rmtree(here)
            ready.setdefault(pair.table, list(HEADS[pair.table])).extend(
                table_row(pair.table, row, found) for row, found in rounds.items())
    for name, make in (("snapshot", lambda here: [restart.snapshot_line(settings, here)]),
                       ("restart", lambda here: restart.restore_lines(settings, here)),
                       ("append", append_line)):
        if settings.only in name:
            here = os.path.join(folder, name)
            os.mkdir(here)
            ready["persist " + name] = make(here)
            shutil.rmtree(here)
    return ready


def append_line(folder):
    """A sentence on how fast one thread writes a log, in the blocks that the daemon makes."""
    out = said(os.environ.get("BENCH_LOG", "t/bench/log"), os.path.join(folder, "log"))
    found = float(re.search(r"^blocks of +256 KiB, no sync: +([\d.]+) million records/s", out,
                            re.M)[1])
    return ["One thread appends %.1f million records with values of 100 bytes a second to a log "
            "(goal: at least %d, %s)." % (found, APPENDED, turns.verdict(found, APPENDED))]


# -- the whole ---------------------------------------------------------------------------------------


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


def said(*command):
    """What a program prints."""
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def run():
    """Measures, prints, writes."""
    given = {name: value for name, value in os.environ.items() if value}
    settings = main.settings_read({"BENCH_ROUNDS": "7", "BENCH_SECONDS": "2", **given})
    if not redis_server.PROGRAM:
        raise SystemExit("bench-persist: redis-server is missing (Debian: apt-get install redis-server)")
    folder = tempfile.mkdtemp(prefix="magpie-bench-", dir=os.path.abspath(given.get("BENCH_DIR", ".")))
    quiet = main.Quiet()
    try:
        kind = said("stat", "-f", "-c", "%T", folder)
        if kind == "tmpfs":
            raise SystemExit("bench-persist: %s is in memory, set BENCH_DIR" % folder)
        synced = synced_append(folder)
        ready = tables(settings, folder)
    except speed.Failed as failed:
        print("bench-persist: %s" % failed, file=sys.stderr)
        return 1
    finally:
        shutil.rmtree(folder)
    if not ready:
        print("bench-persist: no row's name contains '%s'" % settings.only, file=sys.stderr)
        return 2
    ready["persist circumstances"] = ["%s beside Redis %s; %s A write of 4 KiB with its sync takes "
                                      "%.0f us on this disk (%s)." % (
        main.version(settings.ours), said(redis_server.PROGRAM, "--version").split("v=")[1].split()[0],
        main.circumstances(settings, quiet).split("; ", 1)[1], synced, kind)]
    for name, lines in ready.items():
        print("\n%s:\n\n%s" % (name, "\n".join(lines)))
    if settings.page and not settings.only:
        page.write(settings.page, ready)
        print("\nwritten to %s" % settings.page)
    return 0


if __name__ == "__main__":
    sys.exit(run())
