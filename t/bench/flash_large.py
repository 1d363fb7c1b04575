"""Measures a node with -m 1024 and a flash file of 20 GB: its latency and its restarts.

BENCH_ONLY=large selects it.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import fcntl
import mmap
import os
import random
import signal
import threading
import time
from typing import BinaryIO, Iterator, Sequence

import harness
import page
import server
from flash_node import MB, FlashNode

SIZE = 4000  # bytes of a value
BLOCK = 4096
RATE = "5000"  # requests a second
STEADY_ROWS = ("a request, µs: p50 / p99", "an iteration of a worker, µs: p99.9",
               "iterations above 1 ms, in a million")


def seconds_of(run: harness.Settings) -> int:
    return 1 if run.is_short else 60


@contextlib.contextmanager
def device_is_read(path: str, rate: float) -> Iterator[None]:
    """Reads so many random blocks of the file in a second, past the page cache."""
    stop = threading.Event()

    def read(file: BinaryIO) -> None:
        block, due = mmap.mmap(-1, BLOCK), time.monotonic()
        blocks = os.path.getsize(path) // BLOCK
        while rate > 0 and not stop.wait(due - time.monotonic()):
            os.preadv(file.fileno(), [block], random.randrange(blocks) * BLOCK)
            due += 1 / rate

    with open(path, "rb") as file, concurrent.futures.ThreadPoolExecutor(1) as pool:
        with contextlib.suppress(OSError):  # the node has no direct I/O either then
            fcntl.fcntl(file, fcntl.F_SETFL, os.O_DIRECT)
        reader = pool.submit(read, file)
        try:
            yield
        finally:
            stop.set()
            reader.result()


def steady(run: harness.Settings, node: server.Server, keys: Sequence[str]) -> list[str]:
    """Runs the load. Returns the cells for its latency and for the workers' long iterations."""
    with node.conn() as conn:
        conn.ask(b"stats reset\r\n")
        report = harness.load(run, node.port, *keys, "--no-prefill", "--gets", "70", "--rate", RATE,
                              "--depth", "8", "--seconds", str(seconds_of(run)))
        turns = conn.stats(b"latency")
    return ["%.0f / %.0f" % (report["latency_p50_us"], report["latency_p99_us"]),
            turns["turn_p999_us"],
            page.number(1e6 * (1 - int(turns["turn_le_1000"]) / int(turns["turn_count"])))]


def tables(run: harness.Settings) -> page.Tables:
    """Fills the file, lets it evict under a steady load, and restarts the node twice.

    A node without flash gets the same load while the device is read as often. That shows the
    pauses of the machine itself: a hypervisor may stop the processors to do the I/O.
    """
    if run.only not in "large":
        return {}
    memory, flash = (32, 128) if run.is_short else (1024, 20 << 10)
    keys = ("--keys", str(flash * MB // SIZE * 11 // 10), "--key-size", "20",
            "--value-size", str(SIZE), "--connections", "4", "--warmup", "0")
    with FlashNode(run.ours, memory, flash) as node:
        harness.load(run, node.server.port, *keys, "--gets", "100", "--requests", "1")
        node.settle()
        cells = steady(run, node.server, keys)
        reads = int(node.stats()["extstore_objects_read"]) / seconds_of(run)
        with server.Server("-t", "2", "-m", str(memory), program=run.ours) as plain:
            harness.load(run, plain.port, *keys, "--gets", "100", "--requests", "1")
            with device_is_read(node.path, reads):
                control = steady(run, plain, keys)
            control_mb = page.number(plain.status("VmRSS") / 1024)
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
    return {"flash large": page.table(["figure", "with flash", "without, beside reads"], rows)}
