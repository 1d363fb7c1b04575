#!/usr/bin/python3
"""Checks doc/sizing.md: its examples against its formula and against real nodes, and its trial.

Real servers have a MiB for each GiB of the page.
"""

import math
import os
import pathlib
import random
import re
import shutil
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import compressing  # noqa: E402
import pages  # noqa: E402
import tap  # noqa: E402
import values  # noqa: E402
from cluster import Cluster, free_ports  # noqa: E402
from server import Server, program_exists  # noqa: E402

PAGE = pathlib.Path(pages.TOP, "doc", "sizing.md").read_text()
GIB = 1 << 30
MILLIONS, KEY, VALUE = (int(number.replace(",", "")) for number in re.search(
    r"hold (\d+) million items with keys of (\d+) bytes and values of (\S+) bytes", PAGE).groups())
COLUMNS = ("nodes", "limit", "machine", "ratio", "copies", "spare")
ROWS = [dict(zip(COLUMNS, map(float, row))) for row in re.findall(
    r"^\| [^|]+ \| (\d) \| \*\*(\d+)g\*\* \| (\d+) GiB \| (\S+) \| (\S+) \| (\d) \|$", PAGE, re.M)]
SCALED_COUNT = MILLIONS * 10**6 // 1024
TRIAL_BYTES = int(re.search(r"= (\d+) bytes together", PAGE)[1])


def formula(name, **inputs):
    """Evaluates the line of the page's formula that defines name."""
    line = re.search(r"^%s = (.*)" % name, pages.blocks("doc/sizing.md", "text")[0], re.M)[1]
    return eval(line.replace(" GiB", " * %d" % GIB), {}, inputs)


def fill(server, count):
    """Stores items of the example's size that do not compress."""
    rng = random.Random(1)
    with server.conn() as conn:
        for first in range(0, count, 200):
            compressing.store(conn, [(b"%0*d" % (KEY, i), rng.randbytes(VALUE))
                                     for i in range(first, min(first + 200, count))])


def has_memcached():
    if not shutil.which("memcached"):
        tap.skip("sizing", "missing: memcached")
    return shutil.which("memcached")


def examples_follow_from_the_formula():
    tap.is_(len(ROWS), PAGE.count("g** |"), "all rows of the table are read")
    for row in ROWS:
        size = formula("bytes", items=MILLIONS * 10**6, key=KEY, value=VALUE, **row)
        limit = math.ceil(formula("memory_limit", bytes=size, **row) / GIB)
        machine = math.ceil(formula("machine", memory_limit=limit * GIB) / GIB)
        tap.is_((row["limit"], row["machine"]), (limit, machine), str(row))


def three_memcached_hold_the_items_of_the_example():
    if has_memcached():
        with Server("-m", 16, program=has_memcached()) as old, old.conn() as conn:
            fill(old, SCALED_COUNT // 2)
            tap.between(3 * int(conn.stats()["curr_items"]) / SCALED_COUNT, 1, 1.03, "items")


def sessions_fit_twice_without_the_spare_node():
    row = next(row for row in ROWS if row["ratio"] == 1 and row["spare"])
    count = int(row["nodes"] - row["spare"])
    with Cluster(count, "-m", int(row["limit"]), write_level="all") as c:
        fill(c.node(0), SCALED_COUNT)
        tap.is_((c.stat("curr_items"), c.stat("evictions")), (2 * SCALED_COUNT, 0), "all copies")
        tap.between(c.stat("bytes") / c.stat("limit_maxbytes"), 0.8, 0.95, "little is wasted")


def users(count):
    """Returns the items of the page's trial."""
    return [(b"user:%d" % i, value) for i, value in enumerate(values.kind("json").many(0, count))]


def trial_runs_as_shown():
    """Its ratio depends on the CPU time that the node gets, so the next test checks that."""
    if not has_memcached():
        return
    port, = free_ports(1)
    items = users(200000)
    with Server("-m", 128, program=has_memcached()) as old, \
            tempfile.TemporaryDirectory(prefix="magpie-t-") as home:
        with old.conn() as conn:
            for first in range(0, len(items), 1000):
                compressing.store(conn, items[first:first + 1000])
        own = {"10.0.1.1:11211": "127.0.0.1:%d" % old.port, "11311": port}
        session = pages.localized("".join(pages.blocks("doc/sizing.md", "console")), own)
        # The header's size differs a little between releases of memcached.
        session = re.sub(r"(?m)^bytes (\d)\d+", r"bytes \1...", session)
        pages.check(home, re.sub(r"(?m)^ratio .*", "ratio ...", session))
    tap.is_(TRIAL_BYTES, round(sum(len(key + value) for key, value in items) / len(items)),
            "the size of key and value")


def trial_measures_the_ratio():
    """The node is filled no faster than it compresses, nearly to what the formula allows."""
    shown = float(re.search(r"^ratio (.*)", PAGE, re.M)[1])
    each = formula("bytes", items=1, key=0, value=TRIAL_BYTES, ratio=shown)
    count = int(0.93 * (16 << 20) / each)
    with Server("-m", 16) as node, node.conn() as conn:
        compressing.fill(node, users(count))
        tap.is_(int(conn.stats()["curr_items"]), count, "the formula holds for compressed items")
        tap.between(float(conn.stats(b"compression")["ratio"]) / shown, 0.85, 1.1,
                    "the ratio is the one shown")


if __name__ == "__main__":
    program_exists()
    tap.run([examples_follow_from_the_formula, three_memcached_hold_the_items_of_the_example,
             sessions_fit_twice_without_the_spare_node, trial_runs_as_shown,
             trial_measures_the_ratio])
