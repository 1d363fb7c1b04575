"""Measures what limits a large machine or cluster, mostly by counts and by shares of CPU time.

The usable cores are all CPU time of a server with 16 workers, divided by that of its busiest
thread. Scans are the items that an average node with two replicas reads, divided by those that it
has. A resync copies values of 4,000 bytes through a proxy that delays them.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import os
import resource
import signal
import subprocess
import tempfile
import time
from typing import Any, Callable

import bulk
import harness
import page
import values
from cluster import Cluster
from flash_files import Files
from harness import UNCOMPRESSED, Settings
from scale_node import Gauge, fill, is_settled, slow_link, stat, until, usable_cores
from server import Server

Cells = tuple[str, str]  # of Magpie and of memcached
CALM = {"gossip_profile": "wan", "peer_timeout": "30s"}  # all nodes share the cores


def links(settings: Settings) -> Cells:
    count = 3 if settings.is_short else 24
    with Cluster(count - 1, "-m", "64", env=UNCOMPRESSED, threads=1, **CALM) as c:
        node = c.node(c.add(threads=64))
        c.agree()
        report = harness.load(settings, node.port, "--connections=128", "--keys=1000", "--gets=50",
                              "--value-size=20000", "--requests=20000")
        c.power_off()
    return str(report["errors"] + report["gets"] - report["get_hits"]), "-"


def scans_of(nodes: list[Any], event: Callable[[], object]) -> str:
    """Returns how often the event makes a node walk its store, on average."""
    def scanned() -> int:
        return sum(n.figure("scanned_records") for n in nodes)

    def items() -> int:
        return sum(stat(n, "curr_items") for n in nodes)
    before, had = scanned(), items()
    event()
    time.sleep(1)
    return "%.1f" % ((scanned() - before) / max(had, items()))


def scans(settings: Settings, count: int) -> Cells:
    count = 4 if settings.is_short else count
    with Cluster(count, "-t", "1", rereplicate_after="1s", **CALM) as c:
        def settle(_: object) -> None:
            until(lambda: c.stat("curr_items") == 100000 * count and is_settled(c.running()),
                  "full set of replicas")
        fill(c.node(0), 50000 * count, 20)
        settle(None)
        stay = c.running()[:-1]
        found = [scans_of(stay, lambda: settle(c.kill(count - 1))),
                 scans_of(stay, lambda: settle(c.add()))]
        c.power_off()
    return " / ".join(found), "-"


def resync(settings: Settings, round_trip: float, rate: str, from_flash: bool = False) -> Cells:
    count = 10000 if settings.is_short else 50000
    with Files() as files, Cluster(0, "-t", "1", wait=False, resync_rate=rate, **CALM) as c:
        c.more["env"] = {**UNCOMPRESSED, **files.env}
        first = c.node(c.add(memory_limit="32m", flash_path=files.path + ":512m") if from_flash
                       else c.add(memory_limit="512m"))
        fill(first, count, 4000)
        with slow_link(c.cluster_ports[0], round_trip) as port:
            c.more["env"] = {**UNCOMPRESSED, **Gauge(files.folder).env,
                             "GAUGE_DIVERT": "%d %d" % (c.cluster_ports[0], port)}
            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                watch = pool.submit(sent_per_second, first, count * 4000)
                c.add(memory_limit="512m")
                speed = watch.result()
        c.power_off()
    return page.number(speed / 2**20), "-"


def sent_per_second(node: Any, total: int) -> float:
    """Returns the rate at which the node sends the middle of so many bytes."""
    items, before = stat(node, "curr_items"), node.figure("scanned_records")

    def mark(share: float) -> tuple[float, int]:
        until(lambda: node.figure("scanned_records") - before > share * items, "resync")
        return time.monotonic(), node.figure("scanned_records")
    (began, first), (ended, last) = mark(0.2), mark(0.8)
    return (last - first) / items * total / (ended - began)


def set_cores(node: Any, kind: str, count: int) -> str:
    """Fills the cache through 16 connections, and measures as many sets again."""
    def write(first: int) -> None:
        for at in range(first, first + count, 500):
            some = values.kind("json").many(at, 500) if kind == "json" else \
                [os.urandom(1000) for _ in range(500)]
            conn = conns[at // 500 % 16]
            bulk.put_many(conn, [(b"k:%d" % (at + n), value) for n, value in enumerate(some)])
            conn.ask(b"mn\r\n")

    with contextlib.ExitStack() as stack:
        conns = [stack.enter_context(node.conn()) for _ in range(16)]
        write(0)
        return "%.1f" % usable_cores(node, lambda: write(count))


def sets(settings: Settings, kind: str, option: str = "") -> Cells:
    count = 16000 if settings.is_short else 400000
    cells = ["-", "-"]
    for side, program in enumerate([settings.ours, settings.theirs][:1 if kind == "json" else 2]):
        with Files() as files, Server("-m", "32" if kind == "json" else "128", "-t", "16",
                                      *option.replace("DIR", files.folder).split(),
                                      program=program, env=files.env) as node:
            cells[side] = set_cores(node, kind, count)
    return cells[0], cells[1]


def locks(_: Settings) -> Cells:
    program = harness.program("LOCKS", "t/bench/locks")
    return subprocess.check_output([program], text=True).strip(), "-"


def flush(settings: Settings) -> Cells:
    def work() -> None:
        node.once(b"flush_all\r\n")
        until(lambda: stat(node, "curr_items") == 0, "empty cache")

    with Server("-m", "1024", "-t", "16", env=UNCOMPRESSED) as node:
        fill(node, 100000 if settings.is_short else 3000000, 20)
        return "%.1f" % usable_cores(node, work), "-"


def restart(settings: Settings) -> Cells:
    cells = []
    for program in settings.ours, settings.theirs:
        with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
            options = ("-m", "1024", "-t", "4", "-e", folder + "/memory")
            with Server(*options, program=program, env=UNCOMPRESSED) as node:
                fill(node, 100000 if settings.is_short else 5000000, 20)
                items = stat(node, "curr_items")
                node.stop(signal.SIGUSR1)  # memcached saves only on SIGUSR1
            time.sleep(2)  # and rejects a file of the current second
            began = time.monotonic()
            with Server(*options, program=program, env=UNCOMPRESSED) as node:
                if (kept := stat(node, "curr_items")) != items:
                    raise harness.Failed("%s has %d of %d items" % (program, kept, items))
                cells.append(page.number(time.monotonic() - began))
    return cells[0], cells[1]


def prefixes(settings: Settings) -> Cells:
    found = []
    for count in 10000, 100000 if settings.is_short else 3000000:
        with Cluster(3, "-m", "512", "-t", "1", env=UNCOMPRESSED, **CALM) as c, c.conn() as conn:
            fill(c.node(0), count, 20)
            until(lambda: is_settled(c.running()), "sync")
            began = time.monotonic()
            for number in range(2000):
                if conn.ask(b"delete_prefix k:%06d no_count\r\n" % number) != b"DELETED\r\n":
                    raise harness.Failed("a deletion has failed")
            found.append(page.number((time.monotonic() - began) / 2))
            c.power_off()
    return " / ".join(found), "-"


def connections(settings: Settings) -> Cells:
    hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    count = 500 if settings.is_short else min(20000, hard - 500)
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    cells = []
    for program in settings.ours, settings.theirs:
        with Server("-c", str(count + 100), "-b", "8192", "-t", "1", program=program) as node:
            report = harness.load(settings, node.port, "--connections=%d" % count, "--keys=1000",
                                  "--requests=%d" % (10 * count))
            harness.require_hits("connections", report)
            cells.append("%d MiB for %s" % (node.status("VmHWM") >> 10, format(count, ",")))
    return cells[0], cells[1]


ROWS: dict[str, Callable[[Settings], Cells]] = {
    "failures of 20,000 commands with 20 KB, at a node with 64 threads and 23 peers": links,
    "scans of its store that a death / a join costs each of 4 nodes": lambda s: scans(s, 4),
    "the same scans with 16 nodes": lambda s: scans(s, 16),
    "resync at `resync_rate=64m` and 2 ms, MiB/s": lambda s: resync(s, 0.002, "64m"),
    "the same resync from flash": lambda s: resync(s, 0.002, "64m", True),
    "resync at `resync_rate=1g` and 20 ms, MiB/s": lambda s: resync(s, 0.02, "1g"),
    "usable cores for sets in a full cache": lambda s: sets(s, "random"),
    "usable cores if the values compress": lambda s: sets(s, "json"),
    "usable cores if they are also logged": lambda s: sets(s, "json", "--data-dir=DIR/data"),
    "usable cores for sets with full flash":
        lambda s: sets(s, "random", "-o ext_page_size=16,ext_path=DIR/flash:256m"),
    "usable cores for freeing flushed items": flush,
    "share of the store's time for a set in a full cache under shared locks, %": locks,
    "restart with 5 million items in a memory file, s": restart,
    "`delete_prefix no_count` on three nodes with 10,000 / 3 million keys, ms": prefixes,
    "memory of a node with many busy connections": connections,
}


def tables(settings: Settings) -> page.Tables:
    rows = []
    for name, measure in ROWS.items():
        if settings.only in name:
            rows.append([name, *measure(settings)])
            harness.progress(page.row(rows[-1]))
    return {"scale": page.table(["", "Magpie", "memcached"], rows)}
