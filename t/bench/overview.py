"""Derives the tables of doc/performance.md, and all plots, from the tables of doc/benchmarks.md.

The plots are files in the folder of the overview, and have its name: performance-cpu.svg.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import NamedTuple

import page
import plot

# A plot has a title, the table that names its peers, and bars. A bar has a label, a table, the
# start of a row, and the columns with its ratios.
PLOTS = {
    "cpu": ("One server's CPU for a key (less is better)", "speed", [
        ("unpipelined get", "speed", "unpipelined get, 50", (2, 3)),
        ("unpipelined set", "speed", "unpipelined set, 50", (2, 3)),
        ("pipelined get", "speed", "get, depth 32", (2, 3)),
        ("pipelined set", "speed", "set, depth 32", (2, 3)),
        ("get of 512 KiB", "speed", "unpipelined get of 512", (2, 3))]),
    "items": ("Magpie's items in equal memory (more is better)", "memory", [
        ("32 bytes, uncompressed", "memory", "keys of 20, values of 32", (2, 3)),
        ("1 KiB, uncompressed", "memory", "keys of 20, values of 1024", (2, 3)),
        ("PHP sessions", "compression", "PHP sessions", (3,)),
        ("text", "compression", "Debian's", (3,)),
        ("small JSON", "compression", "JSON of users", (3,)),
        ("cluster: JSON, 2 copies", "compression", "JSON, two copies", (3,))]),
}


class Cost(NamedTuple):
    """A row of ratios. Its cells come from the rows "SETUP: LOAD" of a table of deployed.py."""

    label: str
    table: str
    setup: str
    column: str = "ratio to memcached"


class Costs(NamedTuple):
    """A table of the overview."""

    title: str
    loads: dict[str, str]  # the heading of each load's column
    rows: list[Cost]


GETS = {"light get": "get, light load", "get": "get, full load"}
LOADS = {**GETS, "set": "set, full load"}
# The hashing clients cannot saturate the servers.
UNTHROTTLED = {**GETS, "get": "get, unthrottled", "set": "set, unthrottled"}
DIRECT = "CPU, as a ratio to a direct memcached"
PROXY, TWEMPROXY = "ratio to memcached's proxy", "ratio to twemproxy"
NODES = "the nodes alone"
UNMEASURED = "*These figures have not been measured yet. `make bench-deployed` measures them.*"

COSTS = {
    "overview proxies": Costs("CPU, as a ratio to the other proxy", LOADS, [
        Cost("gateway, compared with twemproxy (one copy)", "deployed", "plain", TWEMPROXY),
        Cost("gateway, compared with memcached's proxy (two copies)", "deployed", "plain", PROXY),
        Cost("encrypted gateway, compared with twemproxy", "deployed", "encrypted", TWEMPROXY),
        Cost("encrypted gateway, compared with memcached's proxy", "deployed", "encrypted", PROXY),
    ]),
    "overview many proxies": Costs("CPU, as a ratio to 30 twemproxies and their servers", GETS, [
        Cost("30 gateways and their nodes", "deployed", "plain, 30 gateways", TWEMPROXY),
        Cost("30 encrypted gateways and their nodes", "deployed", "encrypted, 30 gateways",
             TWEMPROXY),
    ]),
    "overview hop": Costs(DIRECT, LOADS, [
        Cost("the least that a hop costs: a bare proxy, and servers that store nothing",
             "deployed proxies", "bare proxy"),
        Cost("twemproxy", "deployed proxies", "twemproxy"),
        Cost("gateway", "deployed", "plain"),
        Cost("the least that an encrypted hop costs", "deployed proxies", "bare proxy with TLS"),
        Cost("encrypted gateway", "deployed", "encrypted"),
    ]),
    "overview gateways": Costs(DIRECT, GETS, [
        Cost("30 gateways and their nodes", "deployed", "plain, 30 gateways"),
        Cost("30 encrypted gateways and their nodes", "deployed", "encrypted, 30 gateways"),
        Cost("nodes alone, behind 30 encrypted gateways", "deployed", "encrypted, 30 gateways",
             NODES),
        Cost("nodes alone, behind one encrypted gateway", "deployed", "encrypted", NODES),
    ]),
    "overview any node": Costs(DIRECT, LOADS, [
        Cost("cluster, as the Helm chart installs it", "deployed any node",
             "any node, chart's default"),
        Cost("encrypted cluster", "deployed any node", "any node, encrypted"),
    ]),
    "overview hashing": Costs("CPU, as a ratio to sharded memcached", UNTHROTTLED, [
        Cost("cluster", "deployed direct", "ketama, plain"),
        Cost("encrypted cluster", "deployed direct", "ketama, encrypted"),
    ]),
    "overview single": Costs("CPU, as a ratio to memcached", GETS, [
        Cost("one node with io_uring", "deployed single", "with io_uring"),
        Cost("one node without io_uring", "deployed single", "without io_uring"),
    ]),
}


def cells(text: str, table: str, start: str, columns: tuple[int, ...]) -> list[str]:
    """Returns these cells of a row, or nothing if a short run has left the row out."""
    row = next((row for row in page.cells(text, table) if row and row[0].startswith(start)), None)
    return [row[column] for column in columns] if row else []


def figures(text: str, table: str, start: str, columns: tuple[int, ...]) -> list[float]:
    """Returns the first number of each of these cells."""
    return [float(cell.split()[0]) for cell in cells(text, table, start, columns)]


def hits_kept(text: str, table: str, start: str, columns: tuple[int, ...]) -> list[float]:
    """Returns the later hit ratio in per cent of the earlier, for cells with two miss ratios."""
    misses = [map(float, re.findall(r"[\d.]+", cell))
              for cell in cells(text, table, start, columns)]
    return [100 * (100 - after) / (100 - before) for before, after in misses]


# Each row's label and section, what reads its figures, and then as for a bar, with the columns of
# Magpie and memcached.
GAINS = [
    ("hits kept in the first reads after a server dies", "what-does-a-full-cluster-lose",
     hits_kept, "full", "misses before and after the kill", (2, 3)),
    ("hits kept at the instant when the server dies", "what-does-a-full-cluster-lose",
     figures, "full", "hits that survive", (2, 3)),
    ("the dead server's sessions that are lost, at write level `all`",
     "what-does-a-full-cluster-lose", figures, "full", "the dead node's sessions", (2, 3)),
    ("hit ratio of one server when some keys are popular", "what-hit-ratio-does-it-reach",
     figures, "hits", "some keys", (1, 2)),
    ("values that one server with flash keeps over a clean restart",
     "is-flash-better-than-extstore", figures, "flash", "kept after a stop", (1, 2)),
]


def ratio(text: str, cost: Cost, load: str) -> str:
    """Returns a cell of the overview, which is "-" if the benchmark has not measured it."""
    head, *rows = page.cells(text, cost.table)
    row = next((row for row in rows if row[0] == "%s: %s" % (cost.setup, load)), [])
    cell = dict(zip(head, row)).get(cost.column, "-")
    return cell if cell == "-" else "%.1f" % float(cell.split()[0])


def costs(text: str, table: Costs) -> list[str]:
    """Returns a table of the overview, without the rows that have no figure."""
    rows = [[cost.label, *(ratio(text, cost, load) for load in table.loads)] for cost in table.rows]
    return page.table([table.title, *table.loads.values()],
                      [row for row in rows if set(row[1:]) != {"-"}]) or [UNMEASURED]


def gains(text: str, page_name: str) -> list[str]:
    """Returns the table of what Magpie does better. Each row links to its method."""
    return page.table(["", "Magpie", "memcached"], [
        ["[%s](%s#%s)" % (label, page_name, section), *("%.0f %%" % share for share in found)]
        for label, section, read, *where in GAINS if (found := read(text, *where))])


def overload_points(text: str, kind: str) -> dict[str, list[plot.Point]]:
    """Returns the requests a second that each setup was offered, and that it served in time.

    The table has both as shares of each row's own capacity, which cannot be compared.
    """
    head, _, *rows = page.cells(text, "overload")
    loads = [float(cell.split()[-1]) for cell in head[2:-1]]
    points = {}
    for label, capacity_cell, *shares in rows:
        if label.startswith(kind):
            capacity = float(capacity_cell.replace(",", ""))
            points[label.partition(": ")[2]] = [(load * capacity, float(share) * capacity)
                                                for load, share in zip(loads, shares)]
    return points


def files(source: Path, path: Path) -> dict[Path, str]:
    """Returns what the overview at path and the plots should contain. source has the tables."""
    def picture(name: str) -> Path:
        return path.with_name("%s-%s.svg" % (path.stem, name))

    text, result, links = source.read_text(), {}, []
    for name, (title, table, bars) in PLOTS.items():
        peers = [head.split()[-1] for head in page.cells(text, table)[0][2:4]]
        rows = {bar[0]: found for bar in bars if (found := figures(text, *bar[1:]))}
        result[picture(name)] = plot.bars(title, peers, rows)
        links.append("![%s](%s)" % (title, picture(name).name))
    for kind in ("pipelines", "plain"):
        result[picture(kind)] = plot.lines("Requests a second served in time: " + kind,
                                           "requests a second offered", overload_points(text, kind))
    tables = {name: costs(text, table) for name, table in COSTS.items()}
    tables.update({"overview plots": links, "overview gains": gains(text, source.name)})
    return {**result, path: page.updated(path, tables)}


def write(source: Path, path: Path) -> None:
    for file, text in files(source, path).items():
        file.write_text(text)
