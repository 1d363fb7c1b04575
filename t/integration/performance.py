#!/usr/bin/python3
"""The driver of make bench: what it selects and writes.  The figures are compare.py's."""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
TOP = os.path.join(HERE, "..", "..")
sys.path[:0] = [os.path.join(HERE, "..", "bench"), os.path.join(HERE, "..", "lib")]

import deployed  # noqa: E402
import harness  # noqa: E402
import overview  # noqa: E402
import page  # noqa: E402
import tap  # noqa: E402
from server import PROGRAM, program_exists  # noqa: E402

BENCHMARKS, OVERVIEW = Path(TOP, "doc", "benchmarks.md"), Path(TOP, "doc", "performance.md")
PAGE = BENCHMARKS.read_text()
HAS_PEERS = shutil.which("memcached") and shutil.which("redis-server")


def bad(text, name):
    """What page.replaced() complains of."""
    try:
        page.replaced(text, name, ["x"])
    except page.Bad as error:
        return str(error)
    return None


def markers():
    """A table goes between its markers and nowhere else, and a page without them is not touched."""
    begin, end = page.marks("a")
    text = "head\n%s\nold\nolder\n%s\ntail\n" % (begin, end)
    tap.is_(page.replaced(text, "a", ["1", "2"]), "head\n%s\n1\n2\n%s\ntail\n" % (begin, end),
            "what stood there is replaced")
    tap.is_(page.replaced(page.replaced(text, "a", ["1"]), "a", ["old", "older"]), text,
            "there and back")
    tap.is_(page.replaced("%s\n%s" % (begin, end), "a", []), "%s\n%s" % (begin, end), "nothing")
    for name, wrong in (("no markers", "text"), ("no end", begin), ("no begin", end),
                        ("twice", text + text), ("end first", "%s\n%s" % (end, begin)),
                        ("markers in a line", "x %s\ny %s" % (begin, end))):
        tap.ok(bad(wrong, "a"), name)
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "page.md")
        with open(path, "w") as out:
            out.write(text)
        try:
            page.write(path, {"a": ["new"], "b": ["new"]})
            tap.ok(False, "a page without a table is refused")
        except page.Bad as error:
            tap.ok("bench: b " in str(error), "a page without a table is refused", error)
        with open(path) as lines:
            tap.is_(lines.read(), text, "and keeps the others as they were")
        page.write(path, {"a": ["new"]})
        with open(path) as lines:
            tap.is_(lines.read().split("\n")[1:4], [begin, "new", end], "else it is written")


def python(*words, **variables):
    """Runs Python with these further variables.  Returns the exit code and all output."""
    env = {name: value for name, value in os.environ.items() if not name.startswith("BENCH_")}
    done = subprocess.run([sys.executable, "-B", *words], stdin=subprocess.DEVNULL, text=True,
                          env={**env, "MAGPIED": PROGRAM, **variables}, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, check=False)
    return done.returncode, done.stdout


def bench(*words, text=PAGE, **variables):
    """Runs the driver on a page with that text.  Returns the exit code, the output and the page."""
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "benchmarks.md")
        path.write_text(text)
        return (*python(os.path.join(TOP, "t", "bench", "main.py"), "--short", *words,
                        BENCH_PAGE=str(path), **variables), path.read_text())


def each_marker_has_one_comparison():
    listed = python("-c", "import main; print(*(marker for name in main.COMPARISONS "
                    "for marker in main.markers(name)), sep='\\n')",
                    PYTHONPATH=os.path.join(TOP, "t", "bench"))[1]
    tap.is_(sorted(listed.splitlines()), sorted(re.findall(r"<!-- bench: (.*) -->", PAGE)),
            "the comparisons write every table of the page, and no other")


def derived(name, head, *rows):
    """Returns the overview, as page.md, and its plots for benchmarks that have this table."""
    with tempfile.TemporaryDirectory() as folder:
        source, path = Path(folder, "benchmarks.md"), Path(folder, "page.md")
        source.write_text(page.replaced(PAGE, name, page.table(head, rows)))
        shutil.copy(OVERVIEW, path)
        overview.write(source, path)
        return {file.name: file.read_text() for file in Path(folder).iterdir()}


def overview_shows_the_figures_of_the_tables():
    for file, text in overview.files(BENCHMARKS, OVERVIEW).items():
        tap.ok(file.read_text() == text, file.name + " is up to date")
    rows = [*overview.GAINS, *(bar for _, _, bars in overview.PLOTS.values() for bar in bars)]
    tap.is_([row for row in rows if not overview.figures(PAGE, *row[-3:])], [], "all rows exist")
    # The page may not have a new column yet, and few builds of memcached have its proxy.
    due = [cost for table in overview.COSTS.values() for cost in table.rows
           if cost.column in page.cells(PAGE, cost.table)[0] and cost.column != overview.PROXY]
    tap.is_([(cost.label, load) for cost in due for load in overview.GETS
             if overview.ratio(PAGE, cost, load) == "-"], [], "so do those of each way to connect")
    picture = derived("speed", ["load", "CPU", "ratio to memcached", "ratio to Redis"],
                      ["get, depth 32", "1", "10.00 (9.00 to 11.00)", "5.00 (4.00 to 6.00)"])
    widths = re.findall(r'width="(\d+)".*\n<text.*>(?:10|5)\.00<', picture["page-cpu.svg"])
    tap.is_(int(widths[0]), 2 * int(widths[1]), "bars are as long as their ratios")
    tap.ok("ratio to Redis" in picture["page-cpu.svg"], "the legend names the peer that ran")


def overview_asks_only_for_what_is_measured():
    measured = {(table, setup.name, load.name, column)
                for table, (setups, columns) in deployed.TABLES.items()
                for setup in setups for load in setup.loads for column in columns}
    asked = {(cost.table, cost.setup, load, cost.column) for table in overview.COSTS.values()
             for cost in table.rows for load in table.loads}
    tap.is_(asked - measured, set(), "bench-deployed has each row and column")


def overload_plot_has_one_scale_for_all_servers():
    picture = derived("overload", ["", "capacity", "served at 1", "back at 0.7"],
                      ["plain: small", "500", "1.00", "0.70"],
                      ["plain: large", "2,000", "0.50", "0.70"],
                      ["plain: dead", "1,000", "0.00", "0.00"])["page-plain.svg"]
    small, large, dead = (int(y) for y in re.findall(r'points="\d+,(\d+)"', picture))
    tap.ok(dead > small and abs((dead - large) - 2 * (dead - small)) <= 1,
           "1,000 requests are drawn twice as high as 500", picture)


def hits_kept_follow_from_the_miss_ratios():
    text = derived("full", ["", "values", "Magpie", "memcached"],
                   ["misses before and after the kill", "", "20.0 to 40.0 %", "50.0 to 75.0 %"])
    tap.ok(") | 75 % | 50 % |" in text["page.md"], "60 of 80 hits, and 25 of 50", text["page.md"])


def readme_repeats_the_figures_of_the_tables():
    readme = " ".join(Path(TOP, "README.md").read_text().split())
    kept = "overview gains", "[hits kept in the first reads"
    for claim, *cells in (
            ("keeps %.0f %% of its hits", *kept, (1,)),
            ("memcached keep %.0f %%", *kept, (2,)),
            ("%.1f times memcached's items", "compression", "JSON, sessions and text", (3,)),
            ("%.1f times if they do not compress", "compression", "random bytes", (3,)),
            ("%.1f times the CPU of memcached's proxy", "overview proxies",
             "gateway, compared with memcached's", (1,)),
            ("%.1f times that of twemproxy", "overview proxies",
             "gateway, compared with twemproxy", (1,)),
            ("%.1f times the CPU of twemproxy", "overview proxies",
             "encrypted gateway, compared with twemproxy", (1,)),
            ("%.1f times the CPU of a direct memcached", "overview hop", "gateway", (1,)),
            ("%.1f times with encryption", "overview hop", "encrypted gateway", (1,)),
            ("that becomes %.1f", "overview gateways", "30 gateways and", (1,)),
            ("and %.1f times,", "overview gateways", "30 encrypted gateways and", (1,)),
            ("%.1f times the CPU of 30 twem", "overview many proxies", "30 gateways and", (1,)),
            ("%.1f times the CPU of sharded memcached", "overview hashing", "cluster", (1,)),
            ("needs %.1f times memcached's.", "overview single", "one node with io", (1,))):
        words = claim % tuple(overview.figures(PAGE + OVERVIEW.read_text(), *cells))
        tap.ok(words in readme, "the README says: " + words)


def sides_take_turns():
    calls = []

    def measure(side, number):
        calls.append(side)
        return {"cpu": {"a": [1, 4, 90], "b": [2, 2, 100]}[side][number]}

    rounds = harness.in_turns(harness.Settings("", 3, 1, False), "get", "ab", measure)
    tap.is_("".join(calls), "abbaab", "the order alternates")
    columns = {"a by b": harness.ratio("cpu"), "us": harness.medians("cpu")}
    tap.is_(harness.table("", columns, {"get": rounds}),
            ["| | a by b | us |", "|---|---|---|", "| get | 0.90 (0.50 to 2.00) | 4.00 / 2.00 |"],
            "a ratio is taken in each round")


def word_selects_rows_and_leaves_the_page():
    if not HAS_PEERS:
        tap.skip("selected rows", "memcached or Redis is missing")
        return
    code, out, text = bench("speed", BENCH_ONLY="get, depth 32")
    rows = [line.split(" | ")[0] for line in out.splitlines() if line.startswith("| ")]
    tap.is_((code, rows), (0, ["| load", "| get, depth 32"]), "selected rows", out)
    tap.ok(text == PAGE, "a part is not written")
    tap.is_(bench("speed", BENCH_ONLY="nonsense")[0], 2, "no such row")


def peers_get_a_column_each():
    if not HAS_PEERS:
        tap.skip("peers", "memcached or Redis is missing")
        return
    peer = "%s -u root -l 127.0.0.1 -p {port}" % PROGRAM
    code, out, _ = bench("speed", BENCH_ONLY="get of 4 KiB", BENCH_PEERS=peer + "; " + peer)
    tap.is_((code, out.count("| ratio to magpied")), (0, 2), "two peers", out)


def missing_peer_is_skipped_with_a_message():
    if not HAS_PEERS:
        tap.skip("a memcached without a proxy", "memcached is missing")
        return
    with tempfile.TemporaryDirectory() as folder:
        old = Path(folder, "memcached")
        old.write_text('#!/bin/sh\n[ "$1" = -h ] || exec memcached "$@"\n')
        old.chmod(0o755)
        code, out, _ = bench("deployed", BENCH_ONLY="Unix socket: get", MEMCACHED=str(old))
    tap.ok(code == 0 and "skipped memcached's proxy" in out and ") | - | - |" in out,
           "the row has the other columns", out)


def nodes_that_forward_and_bare_proxy_are_measured():
    if not shutil.which("memcached"):
        tap.skip("forwarding nodes and the bare proxy", "memcached is missing")
        return
    for row in "any node, chart's default: get", "bare proxy with TLS: set":
        code, out, _ = bench("deployed", BENCH_ONLY=row)
        tap.ok(code == 0 and re.search(r"\| %s \| [\d.,]+ \| \d" % row, out), row, out)


def other_magpied_leaves_the_page():
    code, out, text = bench("gateway", MAGPIED="/nonexistent", BENCH_MAGPIED=PROGRAM)
    tap.ok(code == 0 and "| idle gateway" in out and text == PAGE, "it is only printed", out)


def run_renews_the_overview():
    with tempfile.TemporaryDirectory() as folder:
        path = Path(folder, "performance.md")
        path.write_text(page.replaced(OVERVIEW.read_text(), "overview hop", ["outdated"]))
        code, out, _ = bench("gateway", BENCH_OVERVIEW=str(path))
        tap.ok(code == 0 and path.read_text() == OVERVIEW.read_text(), "it is derived again", out)


def failed_comparison_does_not_stop_the_next():
    def others(text):
        return page.replaced(page.replaced(text, "gateway", []), "gateway circumstances", [])

    def labels(text):
        return re.findall(r"(?m)^\| load .*|^\|[^|]*", text)

    code, out, text = bench("documents", "gateway", MEMCACHED="/nonexistent")
    tap.ok(code == 1 and "documents: /nonexistent is missing" in out,
           "the failure is reported", out)
    tap.ok(text != PAGE and others(text) == others(PAGE),
           "only the tables of the next one are written", out)
    tap.is_(labels(text), labels(PAGE), "with the same columns and rows")


def bad_input_is_refused_before_the_run():
    for name, (code, out, _), want_code, want in (
            ("an unknown comparison", bench("nonsense"), 2, "Comparisons: speed"),
            ("no rounds", bench("gateway", BENCH_ROUNDS="0"), 1, "positive numbers"),
            ("seconds in words", bench("gateway", BENCH_SECONDS="two"), 1, "positive numbers"),
            ("a page without markers", bench("gateway", text=""), 1, "gateway circumstances")):
        tap.ok(code == want_code and want in out and "round 1" not in out, name, out)


if __name__ == "__main__":
    program_exists()
    tap.run((markers, each_marker_has_one_comparison, sides_take_turns,
             overview_shows_the_figures_of_the_tables, overload_plot_has_one_scale_for_all_servers,
             hits_kept_follow_from_the_miss_ratios, readme_repeats_the_figures_of_the_tables,
             word_selects_rows_and_leaves_the_page, peers_get_a_column_each,
             missing_peer_is_skipped_with_a_message, other_magpied_leaves_the_page,
             run_renews_the_overview, overview_asks_only_for_what_is_measured,
             nodes_that_forward_and_bare_proxy_are_measured,
             failed_comparison_does_not_stop_the_next, bad_input_is_refused_before_the_run))
