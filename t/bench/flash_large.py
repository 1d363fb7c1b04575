"""Measures a node with -m 1024 and a flash file of 20 GB: its latency and its restarts.

BENCH_ONLY=large selects it.
"""

from __future__ import annotations

import signal
from typing import Sequence

import harness
import page
import server
from flash_node import MB, FlashNode

SIZE = 4000  # bytes of a value
RATE = "5000"  # requests a second
STEADY_ROWS = ("a request, µs: p50 / p99", "an iteration of a worker, µs: p99.9",
               "iterations above 1 ms, in a million")


def steady(run: harness.Settings, node: server.Server, keys: Sequence[str]) -> list[str]:
    """Runs the load. Returns the cells for its latency and for the workers' long iterations."""
    with node.conn() as conn:
        conn.ask(b"stats reset\r\n")
        report = harness.load(run, node.port, *keys, "--no-prefill", "--gets", "70", "--rate", RATE,
                              "--depth", "8", "--seconds", "1" if run.is_short else "60")
        turns = conn.stats(b"latency")
    return ["%.0f / %.0f" % (report["latency_p50_us"], report["latency_p99_us"]),
            turns["turn_p999_us"],
            page.number(1e6 * (1 - int(turns["turn_le_1000"]) / int(turns["turn_count"])))]


def tables(run: harness.Settings) -> page.Tables:
    """Fills the file, lets it evict under a steady load, and restarts the node twice.

    A node without flash gets the same load, which shows the pauses of the machine itself.
    """
    if run.only not in "large":
        return {}
    memory, flash = (32, 128) if run.is_short else (1024, 20 << 10)
    keys = ("--keys", str(flash * MB // SIZE * 11 // 10), "--key-size", "20",
            "--value-size", str(SIZE), "--connections", "4", "--warmup", "0")
    with server.Server("-t", "2", "-m", str(memory), program=run.ours) as plain:
        harness.load(run, plain.port, *keys, "--gets", "100", "--requests", "1")
        control = steady(run, plain, keys)
        control_mb = page.number(plain.status("VmRSS") / 1024)
    with FlashNode(run.ours, memory, flash) as node:
        harness.load(run, node.server.port, *keys, "--gets", "100", "--requests", "1")
        node.settle()
        cells = steady(run, node.server, keys)
        rows = [["values on flash", page.number(int(node.stats()["extstore_objects_used"])), "-"],
                ["resident memory, MB", page.number(node.server.status("VmRSS") / 1024),
                 control_mb], *map(list, zip(STEADY_ROWS, cells, control))]
        for name, number in ("a stop", signal.SIGTERM), ("kill -9", signal.SIGKILL):
            node.store(range(2 * memory * MB // SIZE), SIZE)  # a start leaves the memory empty
            before = int(node.stats()["curr_items"])
            seconds = node.restart(number)
            rows.append(["%s: seconds to end / to serve again / items kept" % name,
                         "%.1f / %.1f / %.1f %%" % (
                             *seconds, 100 * int(node.stats()["curr_items"]) / before), "-"])
    return {"flash large": page.table(["figure", "with flash", "without"], rows)}
