"""Measures how long many nodes that start at once need until they are in sync, and what that costs.

All nodes have default settings but `-m 8 -t 1`, and the first three as their seeds.  The time runs
from their start until `magpiectl sync-status` succeeds.
"""

from __future__ import annotations

import os
import statistics
import subprocess
import tempfile
import time

import harness
import page
from cluster import CTL, free_ports
from server import _die_with_parent

SIZES = (10, 30, 100)
LIMIT = 75  # s


def ctl(port: int, *words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run([CTL, "-s", "127.0.0.1:%d" % port, *words], check=False, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)


def figures(port: int) -> dict[str, str]:
    """Returns the rows of "stats cluster"; none if the node does not answer."""
    rows = (line.split(None, 1) for line in ctl(port, "stats", "cluster").stdout.splitlines())
    return {row[0]: row[1] for row in rows if len(row) == 2}


def is_in_sync(port: int, nodes: int) -> bool:
    """Asks one node first, because sync-status keeps all of them busy."""
    seen = figures(port)
    return (seen.get("acting"), seen.get("in_sync")) == (str(nodes), "all") and \
        ctl(port, "sync-status").returncode == 0


def cpu_seconds(pid: int) -> float:
    with open("/proc/%d/stat" % pid) as stat:
        fields = stat.read().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def measure(program: str, nodes: int, folder: str) -> tuple[float, float]:
    """Returns the seconds and the CPU seconds of one start.  The nodes log into the folder."""
    clients, peers = free_ports(nodes), free_ports(nodes)
    common = ["sh", "-c", 'read -r _; exec "$@"', "sh",  # waits until the gate is closed
              program, "-l", "127.0.0.1", "-m", "8", "-t", "1", "--http=no",
              "--join=" + ",".join("127.0.0.1:%d" % port for port in peers[:3]),
              *(["-u", "root"] if os.geteuid() == 0 else [])]
    running, gate = [], os.pipe()
    try:
        for index, (client, peer) in enumerate(zip(clients, peers)):
            with open(os.path.join(folder, "%d.log" % index), "wb") as log:
                running.append(subprocess.Popen(
                    [*common, "-p", str(client), "--cluster-port=%d" % peer], stderr=log,
                    stdin=gate[0], preexec_fn=_die_with_parent))
        began = time.monotonic()
        for end in gate:
            os.close(end)
        while not is_in_sync(clients[0], nodes) and time.monotonic() < began + LIMIT:
            time.sleep(0.5)
        took = time.monotonic() - began
        cpu = sum(cpu_seconds(one.pid) for one in running)
    finally:
        for one in running:
            one.kill()
        for one in running:
            one.wait()
    return took, cpu


def cell(values: list[float], limit: float = float("inf")) -> str:
    """Returns the median and the range.  A start was given up at the limit."""
    return "%s (%s to %s)" % tuple(
        "%.1f" % value if value < limit else "over %d" % limit
        for value in (statistics.median_high(values), min(values), max(values)))


def tables(settings: harness.Settings) -> page.Tables:
    """The table of starts."""
    rows = []
    for nodes in SIZES[:1] if settings.is_short else SIZES:
        if settings.only not in "%d nodes" % nodes:
            continue
        starts = []
        for _ in range(settings.rounds):
            with tempfile.TemporaryDirectory(prefix="magpie-bench-") as folder:
                starts.append(measure(settings.ours, nodes, folder))
        rows.append([nodes, cell([took for took, _ in starts], LIMIT),
                     cell([cpu for _, cpu in starts])])
        harness.progress(page.row(rows[-1]))
    return {"start": page.table(["nodes", "in sync after, s", "CPU of all nodes, s"], rows)}
