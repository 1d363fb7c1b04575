"""Measures the compression of large values: items beside memcached, and CPU beside compression=no.

The values are lists of JSON records. BENCH_ONLY selects rows by a part of their name.
"""

from __future__ import annotations

import contextlib
import random
import time

import harness
import page
import server
import values
from cache_aside import KEY, CacheAside, Zipf

SIZES = (3000, 4096, 5000, 20000, 300000, 1000000)  # bytes
MEMORY = 64  # MiB
RATE = 60e6  # bytes a second
NO = "--compression=no"


def fill(node: server.Server, size: int, count: int, is_paced: bool) -> None:
    """Stores so many documents."""
    step, due = max(1, 200000 // size), time.monotonic()
    with CacheAside([node], Zipf(1, 1), lambda n: values.document(n, size)) as client:
        for at in range(0, count, step):
            client.store(range(at, min(count, at + step)))
            due = max(due, time.monotonic() - 0.005) + step * size / RATE
            time.sleep(max(0.0, due - time.monotonic()) if is_paced else 0)


def held(program: str, size: int, times: float, *options: str) -> tuple[int, float, float]:
    """Writes so many times the memory. Returns the items, the CPU of a lone get of a random one,
    and the 99th percentile of magpied's turns, in microseconds."""
    count = int(times * (MEMORY << 20) / size)
    with server.Server("-t", 1, "-m", MEMORY, *options, program=program) as node, \
            CacheAside([node], Zipf(1, 1)) as client, node.conn() as conn:
        fill(node, size, count, times > 2)
        kept = [n for n in range(count) if client.peek([n])]
        sample = random.Random(1).sample(kept, min(len(kept), 2000))
        conn.ask(b"stats reset\r\n")
        before = harness.cpu_seconds([node.pid])
        hits = sum(len(client.found([n], KEY)) for n in sample)
        cpu = (harness.cpu_seconds([node.pid]) - before) * 1e6 / hits
        with contextlib.suppress(ValueError):  # memcached has no such group
            return len(kept), cpu, float(conn.stats(b"latency")["turn_p99_us"])
        return len(kept), cpu, 0


def size_row(run: harness.Settings, size: int) -> list[str]:
    times = 0.1 if run.is_short else 1
    items, cpu, turn = held(run.ours, size, 12 * times)
    _, plain_cpu, _ = held(run.ours, size, 1.5 * times, NO)
    theirs, their_cpu, _ = held(run.theirs, size, 1.5 * times)
    return ["%.2f" % (items / theirs), "%d / %d" % (items, theirs),
            " / ".join(map(page.number, (cpu, plain_cpu, their_cpu))), page.number(turn)]


def noise_rounds(run: harness.Settings, size: int) -> harness.Rounds:
    """Sets of random bytes into a full cache, with and without compression."""
    noise = random.Random(1).randbytes(2 * size)
    count = (MEMORY << 20) // size // (20 if run.is_short else 1)

    def measure(node: server.Server, number: int) -> harness.Figures:
        before = harness.cpu_seconds([node.pid])
        with CacheAside([node], Zipf(1, 1), lambda n: noise[n % size:][:size]) as client:
            for n in range(number * count, (number + 1) * count):
                client.store([n])
        return {"cpu": (harness.cpu_seconds([node.pid]) - before) * 1e6 / count}

    with server.Server("-t", 1, "-m", MEMORY, program=run.ours) as auto, \
            server.Server("-t", 1, "-m", MEMORY, NO, program=run.ours) as plain:
        for node in auto, plain:
            measure(node, run.rounds)
        return harness.in_turns(run, "random bytes", [auto, plain], measure)


def tables(run: harness.Settings) -> page.Tables:
    """One table for documents, and one for values that do not compress."""
    rows = []
    for size in SIZES:
        if run.only in (name := "documents of %d bytes" % size):
            rows.append([name, *size_row(run, size)])
            harness.progress(page.row(rows[-1]))
    noise = {name: noise_rounds(run, size) for size in (8000, 300000)
             if run.only in (name := "set of %d random bytes" % size)}
    return {"documents": page.table(
                ["values", "items, ratio", "items", "CPU of a get, us: auto / no / memcached",
                 "p99 of a turn, us"], rows),
            "documents noise": harness.table(
                "load", {"CPU of all threads, auto by no": harness.ratio("cpu"),
                         "us": harness.medians("cpu")}, noise)}
