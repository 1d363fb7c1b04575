"""Measures what conditional reads save, and what they cost in hits and instructions.

BENCH_ONLY selects rows by a part of their name, such as "zones", "hot", "full" or "instructions".
The instructions are counted only if BASELINE_MAGPIED names a build to compare with, which has the
same compiler flags. That needs valgrind.
"""

from __future__ import annotations

import functools
import glob
import hashlib
import os
import re
import tempfile
from typing import Callable

import harness
import page
from cache_aside import KEY, CacheAside, Zipf
from cluster import Cluster

ARGS = ("-t", "1", "-m", "16")
ZONES = "zone-%d"
Row = tuple[str, str]  # without conditional reads, and with them


def noise(low: int, high: int) -> Callable[[int], bytes]:
    """Returns a maker of values of low to high bytes, which do not compress."""
    return lambda number: hashlib.shake_128(b"%d" % number).digest(
        low + number * 7919 % (high - low + 1))


def total(c: Cluster, *names: str) -> int:
    return sum(node.figure(name) for node in c.running() for name in names)


def zones(low: int, high: int, keys: int, run: harness.Settings) -> Row:
    """Three nodes in three zones, Zipf 0.9 and 2 % writes. All keys fit."""
    with Cluster(3, *ARGS, program=run.ours, zone=ZONES) as c, \
            CacheAside(c.running(), Zipf(keys, 0.9), noise(low, high)) as client:
        def load() -> int:
            read = 0
            for _ in range(1 if run.is_short else keys // 30):
                read += client.run(600, rate=1e6).bytes_read
                client.store(client.draw(12))
            return read

        load()
        names = ("cross_zone_bytes_in", "cross_zone_bytes_out")
        crossed, saved = total(c, *names), total(c, "same_bytes")
        read = load()
        crossed, saved = total(c, *names) - crossed, total(c, "same_bytes") - saved
    return "%.2f" % ((crossed + saved) / read), "%.2f" % (crossed / read)


def hot(size: int, run: harness.Settings) -> Row:
    """Clients read one value through five nodes."""
    with Cluster(5, *ARGS, program=run.ours) as c, \
            CacheAside(c.running(), Zipf(1, 1), noise(size, size)) as client:
        client.store([0])
        for _ in range(50 if run.is_short else 2000):
            client.found([0], KEY)
        sent = []
        for node in c.running():
            with node.conn() as conn:
                sent.append(int(conn.stats()["bytes_written"]))
        saved = total(c, "same_bytes")
    return ("%.2f" % (5 * (max(sent) + saved) / (sum(sent) + saved)),
            "%.2f" % (5 * max(sent) / sum(sent)))


def full(run: harness.Settings) -> Row:
    """Four times as many keys as fit, Zipf 0.9. Values below 1 KiB are kept only between zones."""
    items, ratios = 3 * (16 << 20) // 800 // (100 if run.is_short else 1), []
    for zone in None, ZONES:
        with Cluster(3, *ARGS, program=run.ours, zone=zone) as c, \
                CacheAside(c.running(), Zipf(4 * items, 0.9), noise(600, 900)) as client:
            client.run(24 * items, rate=100000)
            ratios.append("%.1f %%" % (100 - 100 * client.run(8 * items, rate=100000).miss_ratio))
    return ratios[0], ratios[1]


def count_instructions(program: str, depth: int, gets: int) -> int:
    """Returns all instructions of two nodes, one of which forwards gets of 100 bytes."""
    with tempfile.TemporaryDirectory(prefix="magpie-bench-") as folder:
        under = ("valgrind", "-q", "--tool=cachegrind", "--cache-sim=no",
                 "--cachegrind-out-file=%s/%%p" % folder)
        with Cluster(2, *ARGS, program=program, under=[under] * 2, replicas=1,
                     drop_privileges="no") as c, c.conn() as conn:
            keys = [b"key-%010d" % number for number in range(200)]
            for key in keys:
                conn.set(key, b"v" * 100)
            remote = sorted(set(keys) - set(c.node(0).held()))[:depth]
            request = b"".join(b"get %b\r\n" % key for key in remote)
            length = depth * len(conn.ask(b"get %b\r\n" % remote[0], b"END\r\n"))
            for _ in range(gets // depth):
                conn.send(request)
                conn.exact(length)
        count = 0
        for path in glob.glob(folder + "/*"):
            with open(path) as text:
                count += sum(map(int, re.findall(r"^summary: (\d+)", text.read(), re.M)))
    return count


def instructions(depth: int, run: harness.Settings) -> Row:
    """Subtracts a run without gets."""
    gets = 30000 * (1 if depth == 1 else 8)
    before, after = (
        (count_instructions(one, depth, gets) - count_instructions(one, depth, 0)) / gets
        for one in (harness.program("BASELINE_MAGPIED", "magpied"), run.ours))
    return "%.0f" % before, "%.0f (%.3f times)" % (after, after / before)


def tables(run: harness.Settings) -> page.Tables:
    """The table of savings and costs."""
    between = "bytes between zones per byte read, "
    busiest = "busiest node's ratio to the mean, "
    cases: dict[str, Callable[[harness.Settings], Row]] = {
        between + "values of 300 to 700 bytes": functools.partial(zones, 300, 700, 3000),
        between + "1.2 to 2.8 KB": functools.partial(zones, 1200, 2800, 3000),
        between + "20 to 100 KB": functools.partial(zones, 20000, 100000, 90),
        busiest + "one hot value of 20 KB": functools.partial(hot, 20000),
        busiest + "one hot value of 1 MB": functools.partial(hot, 1000000),
        "hit ratio of a full cluster": full,
    }
    if os.environ.get("BASELINE_MAGPIED"):
        cases["instructions of a lone forwarded get"] = functools.partial(instructions, 1)
        cases["instructions of a forwarded get, depth 32"] = functools.partial(instructions, 32)
    rows = []
    for name, case in cases.items():
        if run.only in name:
            rows.append([name, *case(run)])
            harness.progress(page.row(rows[-1]))
    return {"conditional": page.table(["figure", "without", "with conditional reads"], rows)}
