"""Measures regions of three nodes that are 100 ms apart: delay, CPU, and the repair of faults."""

from __future__ import annotations

import contextlib
import statistics
import time
from typing import Callable, Iterator

import cluster
import harness
import page
from harness import Figures, Settings, medians
from regions import Regions, keys_of, read, rows_of, write

NAMES = ("eu", "us", "ap")
RATE, BATCH = 20_000, 200  # sets a second, and in one pipeline
OLD, NEW = b"o" * 100, b"n" * 100


@contextlib.contextmanager
def running(settings: Settings, count: int, memory: int) -> Iterator[Regions]:
    """With a count of 1, the cluster has pools, but none that travels."""
    pools = "default regions=writes\n" if count > 1 else "default max=100%\n"
    regions = Regions(*NAMES[:count], nodes=3, pools=pools, delay=0.05, wait=count > 1,
                      program=settings.ours, memory_limit="%dm" % memory, gossip_profile="lan",
                      peer_timeout=None, compression="no")
    try:
        yield regions
    finally:
        problem = regions.end()
        if problem:
            raise harness.Failed(problem)


# -- the stream ----------------------------------------------------------------------------------


def delays(regions: Regions, seconds: float) -> list[float]:
    """Writes in one region. Returns the seconds until each batch's last key is in the last one."""
    found: list[float] = []
    waiting: dict[bytes, float] = {}
    batches = [b"".join(b"set key:%d:%d 0 0 100 noreply\r\n%b\r\n" % (number, n, OLD)
                        for n in range(BATCH - 1)) for number in range(100)]
    began, sent = time.monotonic(), 0
    with regions["eu"].conn() as here, regions[regions.names[-1]].conn() as there:
        while waiting or sent * BATCH < seconds * RATE:
            due = began + sent * BATCH / RATE
            if time.monotonic() >= due and sent * BATCH < seconds * RATE:
                key, sent = b"probe:%d" % sent, sent + 1
                waiting[key] = due
                here.send(batches[sent % 100] + b"set %b 0 0 1 noreply\r\nx\r\n" % key)
                continue
            there.send(b"".join(b"mg %b\r\n" % key for key in waiting))
            for key in [key for key in waiting if there.line() == b"HD\r\n"]:
                found.append(time.monotonic() - waiting.pop(key))
            if waiting and time.monotonic() - min(waiting.values()) > cluster.AGREE:
                raise harness.Failed("a write has not arrived")
            time.sleep(0.003)
    return found


def stream(settings: Settings, count: int) -> Figures:
    with running(settings, count, 256) as regions:
        pids = [node.pid for node in regions["eu"].running()]
        before = harness.cpu_seconds(pids)
        seen = delays(regions, max(settings.seconds, 0.1))
        cpu = harness.cpu_seconds(pids) - before
        return {"cpu": cpu * 1e6 / (len(seen) * BATCH),
                "median": 1000 * statistics.median(seen),
                "p99": 1000 * statistics.quantiles(seen, n=100, method="inclusive")[98]}


def stream_table(settings: Settings) -> list[str]:
    if settings.only not in "stream":
        return []
    rounds = [[stream(settings, count) for count in (1, 2, 3)] for _ in range(settings.rounds)]
    return page.table(
        ["other regions", "delay: median, ms", "p99, ms", "CPU for a set, µs", "ratio to none"],
        [[str(side), *(medians(name, side)(rounds) if side else "-" for name in ("median", "p99")),
          medians("cpu", side)(rounds),
          page.spread([one[side]["cpu"] / one[0]["cpu"] for one in rounds]) if side else "-"]
         for side in range(3)])


# -- repairs -------------------------------------------------------------------------------------


def await_sync(regions: Regions, *names: str) -> None:
    if not regions.sync(*names, seconds=600):
        raise harness.Failed("not in sync: %s" % regions.describe())


def restart_in_turn(regions: Regions) -> None:
    regions.heal()
    await_sync(regions)
    for index in range(3):
        regions["eu"].leave(index)
        regions["eu"].restart(index)
        regions["eu"].agree()
        regions["eu"].rest()


def overflow(regions: Regions) -> None:
    """A key is queued only once, so each batch has new ones."""
    for batch in range(100):
        if all(rows_of(node)["us:queue_full"] == "yes" for node in regions.nodes(["eu"])):
            return
        write(regions["eu"], keys_of(b"x" * 197 + b"%02d:" % batch, 3000), b"x")
    raise harness.Failed("the queues do not overflow")


def return_empty(regions: Regions) -> None:
    regions["us"].power_off()
    for index in range(3):
        regions["us"].restart(index)
    regions["us"].agree()


def repair(settings: Settings, count: int, event: Callable[[Regions], object]) -> list[str]:
    keys, part = keys_of(b"session:", count), count // 100
    wanted = [NEW] * part + [None] * part + [OLD] * (count - 2 * part)
    with running(settings, 3, 512) as regions:
        for at in range(0, count, 20_000):
            write(regions["eu"], keys[at:at + 20_000], OLD)
            cluster.poll(lambda: all(int(value) < 5000 for node in regions.nodes(["eu"])
                                     for name, value in rows_of(node).items()
                                     if name.endswith(":queued")))
        await_sync(regions)
        gaps = regions.gaps(["ap"])
        regions.cut("eu")
        write(regions["eu"], keys[:part], NEW)
        write(regions["eu"], keys[part:2 * part], None)
        regions["eu"].rest()
        carried = regions.bytes()
        event(regions)
        regions.heal()
        began = time.monotonic()
        await_sync(regions)
        seconds, carried = time.monotonic() - began, regions.bytes() - carried
        wrong = [got for name in NAMES for got, want in zip(read(regions[name], keys), wanted)
                 if got != want]
        return [format(count, ","), "yes" if regions.gaps(["ap"]) > gaps else "no",
                page.number(seconds), page.number(carried / 1e6),
                str(len(wrong) - wrong.count(None)), str(wrong.count(None))]


def repair_table(settings: Settings) -> list[str]:
    large = 10_000 if settings.is_short else 1_000_000
    events: list[tuple[str, int, Callable[[Regions], object]]] = [
        ("only the cut", large // 10, lambda regions: None),
        ("then a rolling restart", large // 10, restart_in_turn),
        ("a sender crashes", large // 10, lambda regions: regions["eu"].kill(2)),
        ("a sender crashes", large, lambda regions: regions["eu"].kill(2)),
        ("the queues overflow", large, overflow),
        ("a region returns empty", large, return_empty)]
    rows = []
    for name, count, event in events[2:3] if settings.is_short else events:
        if settings.only in name:
            rows.append([name, *repair(settings, count, event)])
            harness.progress(page.row(rows[-1]))
    return page.table(["event", "keys", "comparison", "in sync after, s", "MB between regions",
                       "outdated", "missing"], rows)


def tables(settings: Settings) -> page.Tables:
    return {"regions": stream_table(settings), "regions repair": repair_table(settings)}
