"""Measures what copies cost: three nodes that keep each key on two of them, at level one and at
level all, beside three that keep it on one.  Prints the table and writes it into doc/performance.md.

CPU is that of all nodes together.  How long a write takes is told in round trips between two nodes:
a read of another node's key takes one more than a read of an own one.

usage: copies.py, with the variables of main.py
"""

import os
import statistics
import sys
import time

HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))

import main  # noqa: E402
import page  # noqa: E402
import speed  # noqa: E402
import three  # noqa: E402

SIDES = [("one copy", dict(replicas=1)), ("two, level one", dict(replicas=2)),
         ("two, level all", dict(replicas=2, write_level="all"))]
# What two copies may cost at level one, by what one costs.
LOADS = [three.Load("set, depth 32, 12 connections", "--gets 0 --depth 32", 4, 1.8),
         three.Load("lone set, 51 connections", "--gets 0", 17, 1.8),
         three.Load("get, depth 32, 12 connections", "--gets 100 --depth 32", 4, 1.05)]
ASKED = 1000  # sequential requests of one round

HEAD = ["| load | CPU, ratio at level one | at most | | at level all | CPU, us an operation: one "
        "copy / level one / level all |", "|---|---|---|---|---|---|"]


def lasts(conn, request, answer):
    """Median time of one request after the other, in us."""
    times = []
    for _ in range(ASKED):
        began = time.perf_counter()
        got = conn.ask(request, answer)
        times.append(time.perf_counter() - began)
        if not got.endswith(answer):
            raise speed.Failed("%r is answered %r" % (request, got))
    return statistics.median(times) * 1e6


def round_trips(sides, rounds):
    """Returns the round trips that level all adds to a write sent to the key's primary, and one
    round trip in us."""
    one, both = sides[1].cluster, sides[2].cluster
    own, other = one.keys_of(0, 1, b"own")[0], one.keys_of(1, 1, b"other")[0]
    key = both.keys_of(0, 1, b"own")[0]
    adds, trips = [], []
    with one.conn(0) as at_one, both.conn(0) as at_all:
        for _ in range(rounds):
            trips.append(lasts(at_one, b"get %s\r\n" % other, b"END\r\n") -
                         lasts(at_one, b"get %s\r\n" % own, b"END\r\n"))
            adds.append(lasts(at_all, b"set %s 0 0 1\r\n1\r\n" % key, b"STORED\r\n") -
                        lasts(at_one, b"set %s 0 0 1\r\n1\r\n" % own, b"STORED\r\n"))
    return statistics.median(adds) / statistics.median(trips), statistics.median(trips)


def table_row(row, rounds):
    """A row of the table; rounds: CPU an operation of each side."""
    ratios = [[found[side] / found[0] for found in rounds] for side in (1, 2)]
    spread = [speed.spread({"median": statistics.median(r), "min": min(r), "max": max(r)})
              for r in ratios]
    return "| %s | %s | %.2f | %s | %s | %s |" % (
        row.name, spread[0], row.limit, speed.verdict(statistics.median(ratios[0]), row.limit),
        spread[1], " / ".join(speed.number(statistics.median(r[side] for r in rounds))
                              for side in range(len(SIDES))))


def measure(settings):
    """The lines of the table, and the sentence below it."""
    all_cores, (load_cores, server_cores) = os.sched_getaffinity(0), three.cores()
    sides, problems = [], []
    rounds = {row.name: [] for row in LOADS if settings.only in row.name}
    try:
        os.sched_setaffinity(0, server_cores)  # what we start stays there
        sides += [three.Ours(settings, **options) for _, options in SIDES]
        os.sched_setaffinity(0, load_cores)
        for side in sides:
            three.prefill(settings, side)
        for number in range(settings.rounds):
            for row in (row for row in LOADS if row.name in rounds):
                found = [None] * len(sides)
                for which in sorted(range(len(sides)), reverse=number % 2 == 1):
                    found[which] = three.measure(settings, sides[which], row)[0]
                rounds[row.name].append(found)
                print("round %d, %s: %s us" % (number + 1, row.name, found), file=sys.stderr)
        trips, trip = round_trips(sides, settings.rounds)
    finally:
        os.sched_setaffinity(0, all_cores)
        problems = [side.close() for side in sides]
    if any(problems):
        raise speed.Failed("; ".join(filter(None, problems)))
    return (HEAD + [table_row(row, rounds[row.name]) for row in LOADS if row.name in rounds],
            "Level all adds %.2f round trips between two nodes to a lone set (goal: at most 1, %s); "
            "one took %.0f us." % (trips, speed.verdict(trips, 1), trip))


def run():
    """Measures, prints, writes."""
    settings = main.settings_read(os.environ)
    quiet = main.Quiet()
    try:
        lines, sentence = measure(settings)
    except speed.Failed as failed:
        print("bench-copies: %s" % failed, file=sys.stderr)
        return 1
    own = "%s; %s" % (main.version(settings.ours), main.circumstances(settings, quiet).split("; ", 1)[1])
    print("\n%s\n\n%s\n\n%s" % (own, "\n".join(lines), sentence))
    if settings.page and not settings.only:
        page.write(settings.page, {"copies": lines, "copies circumstances": [own],
                                   "copies round trips": [sentence]})
    return 0


if __name__ == "__main__":
    sys.exit(run())
