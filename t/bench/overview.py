"""Derives the plots and tables on the first screen of doc/performance.md from those below it.

The plots are files beside the page, and have its name: performance-cpu.svg.
"""

from __future__ import annotations

from pathlib import Path

import page
import plot

# A plot has a title, the table that names its peers, and bars. A bar has a label, a table, the
# start of a row, and the columns with its ratios.
PLOTS = {
    "cpu": ("One server's CPU for a key (less is better)", "speed", [
        ("lone get", "speed", "lone get, 50", (2, 3)),
        ("lone set", "speed", "lone set, 50", (2, 3)),
        ("pipelined get", "speed", "get, depth 32", (2, 3)),
        ("pipelined set", "speed", "set, depth 32", (2, 3)),
        ("lone get of 512 KiB", "speed", "lone get of 512", (2, 3))]),
    "items": ("Magpie's items in equal memory (more is better)", "memory", [
        ("32 bytes, uncompressed", "memory", "keys of 20, values of 32", (2, 3)),
        ("1 KiB, uncompressed", "memory", "keys of 20, values of 1024", (2, 3)),
        ("PHP sessions", "compression", "PHP sessions", (3,)),
        ("text", "compression", "Debian's", (3,)),
        ("small JSON", "compression", "JSON of users", (3,)),
        ("cluster: JSON, 2 copies", "compression", "JSON, two copies", (3,))]),
}

# Each row's label, section, table, setup and column. The loads are the columns of the overview.
COSTS = [
    ("a gateway and its cluster", "what-does-a-cluster-cost", "deployed", "encrypted", 2),
    ("the nodes alone", "what-does-a-cluster-cost", "deployed", "encrypted", 3),
    ("the nodes alone, behind 30 gateways", "what-does-a-cluster-cost", "deployed",
     "encrypted, 30 gateways", 3),
    ("no gateway: the clients hash", "and-without-the-hop", "deployed direct",
     "ketama, encrypted", 2),
]
LOADS = ("light get", "get", "set")

# Each row's label and section, and then as above, with the columns of Magpie and memcached.
SHARES = [
    ("hits when some keys are popular", "what-hit-ratio-does-it-reach",
     "hits", "some keys", (1, 2)),
    ("hits that survive the death of one of three full nodes", "what-does-a-full-cluster-lose",
     "full", "hits that survive", (2, 3)),
    ("that node's sessions that are lost, at level `all`", "what-does-a-full-cluster-lose",
     "full", "the dead node's sessions", (2, 3)),
    ("values kept over a restart, with flash", "is-flash-better-than-extstore",
     "flash", "kept after a stop", (1, 2)),
]


def figures(text: str, table: str, start: str, columns: tuple[int, ...]) -> list[float]:
    """Returns the first number of these cells, or nothing if a short run has left the row out."""
    row = next((row for row in page.cells(text, table) if row[0].startswith(start)), None)
    return [float(row[column].split()[0]) for column in columns] if row else []


def costs(text: str) -> list[str]:
    """Returns the table with the CPU of the recommended setup."""
    rows = [["[%s](#%s)" % (label, section),
             *("%.1f" % found[0] if (found := figures(text, table, setup + ": " + load, (column,)))
               else "-" for load in LOADS)] for label, section, table, setup, column in COSTS]
    return page.table(["CPU, as a ratio to a plain memcached", "get at light load", "get, busy",
                       "set, busy"], rows)


def overload_files(path: Path, text: str) -> dict[Path, str]:
    """Returns a plot for each kind of clients in the table on overload."""
    head, _, *rows = page.cells(text, "overload")
    loads = [float(cell.split()[-1]) for cell in head[2:-1]]
    return {path.with_name("%s-%s.svg" % (path.stem, kind)): plot.lines(
        "Served in time, by load offered: " + kind, loads,
        {row[0].partition(": ")[2]: [float(cell) for cell in row[2:-1]]
         for row in rows if row[0].startswith(kind)}) for kind in ("pipelines", "plain")}


def files(path: Path) -> dict[Path, str]:
    """Returns what the page and its plots should contain."""
    text, result, links = path.read_text(), {}, []
    for name, (title, table, bars) in PLOTS.items():
        peers = [head.split()[-1] for head in page.cells(text, table)[0][2:4]]
        rows = {bar[0]: found for bar in bars if (found := figures(text, *bar[1:]))}
        picture = path.with_name("%s-%s.svg" % (path.stem, name))
        result[picture] = plot.bars(title, peers, rows)
        links.append("![%s](%s)" % (title, picture.name))
    shares = [["[%s](#%s)" % row[:2], *("%.0f %%" % share for share in found)]
              for row in SHARES if (found := figures(text, *row[2:]))]
    lines = [*costs(text), "", *links, "", *page.table(["", "Magpie", "memcached"], shares)]
    return {**result, **overload_files(path, text), path: page.replaced(text, "overview", lines)}


def write(path: Path) -> None:
    for file, text in files(path).items():
        file.write_text(text)
