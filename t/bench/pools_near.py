"""Compares a gateway that has near=1s with memcached that the clients shard.

Each side has three servers and three clients. Counts and CPU time are taken while the clients run,
after the gateway has had time to get its copies.
"""

from __future__ import annotations

import contextlib
import ctypes
import functools
import json
import os
import statistics
import tempfile
import time
from typing import Iterator, NamedTuple

import cluster
import harness
import page
import server
import three
from harness import Figures, Rounds, Settings, medians, ratio

CLONE_NEWNET = 0x40000000
LOOPBACK = "127.0.0.1"
OWN, DISTANT = "10.78.0.1", "10.78.0.2"  # in a private network namespace
ROUND_TRIP_USEC = 500

STEADY = "--rate 6667 --poisson --connections 8"
LOADS = {"20,000 gets a second": STEADY,
         "full load, unpipelined get": "--connections 17",
         "full load, depth 32": "--connections 4 --depth 32"}
FAR = {"round trip of 0.5 ms, 20,000 a second": STEADY,
       "round trip of 0.5 ms, 6,000 a second": STEADY.replace("6667", "2000")}
COLUMNS = {"gets a second: Magpie / memcached": medians("asked"),
           "answered by the gateway, %": medians("near", 0),
           "memcached's CPU, µs a key": medians("cpu", 1), "Magpie's ratio": ratio("cpu"),
           "memcached's mean latency, µs": medians("mean", 1),
           "Magpie's latency ratio": ratio("mean")}


class Side(NamedTuple):
    doors: list[server.Server]  # that the clients connect to,
    host: str                   # ... at this address
    stores: list[server.Server]
    keys: int                   # of each door
    stack: contextlib.ExitStack

    def close(self) -> None:
        self.stack.close()


def key_count(settings: Settings) -> int:
    return 3000 if settings.is_short else 1000000


def gated(settings: Settings, is_far: bool) -> Side:
    """Starts three nodes, and a gateway with the default memory."""
    with contextlib.ExitStack() as stack:
        pools = stack.enter_context(tempfile.NamedTemporaryFile("w"))
        print("default near=1s", file=pools, flush=True)
        far = {"hosts": [OWN] * three.NODES, "host": DISTANT} if is_far else {}
        nodes = stack.enter_context(contextlib.closing(
            three.Nodes(settings, pools_file=pools.name, **far))).cluster
        gateway = stack.enter_context(nodes.gateway("-t", "1", program=settings.ours))
        if not cluster.poll(lambda: gateway.once(b"get k k\r\n") and gateway.figure("near_misses")):
            raise harness.Failed("a gateway does not serve: " + gateway.stderr())
        return Side([gateway], LOOPBACK, nodes.running(), key_count(settings), stack.pop_all())


def sharded(settings: Settings, is_far: bool) -> Side:
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(server.Server(*three.OPTIONS, program=settings.theirs,
                                                     host=OWN if is_far else LOOPBACK))
                   for _ in range(three.NODES)]
        return Side(servers, DISTANT if is_far else LOOPBACK, servers,
                    key_count(settings) // three.NODES, stack.pop_all())


def command(settings: Settings, side: Side, number: int, options: str) -> list[str]:
    return [settings.bench, "--server", f"{side.host}:{side.doors[number % len(side.doors)].port}",
            *f"--output json --keys {side.keys} --value-size 100 --gets 100 {options}".split()]


def fill(settings: Settings, side: Side) -> None:
    for number in range(len(side.doors)):
        harness.output(*command(settings, side, number, "--requests 8 --connections 8"))


def gets(servers: list[server.Server]) -> int:
    with contextlib.ExitStack() as stack:
        return sum(int(stack.enter_context(one.conn()).stats()["cmd_get"]) for one in servers)


def counters(side: Side) -> list[float]:
    pids = {one.pid for one in side.doors + side.stores}
    return [gets(side.doors), gets(side.stores), harness.cpu_seconds(list(pids)), time.monotonic()]


def measure(settings: Settings, options: str, side: Side, turn: int) -> Figures:
    warmup = 0.1 if settings.is_short else 1.2
    idle = gets(side.doors)
    running = [harness.start(*command(
        settings, side, number, f"--zipf 0.99 --no-prefill --seed {3 * turn + number + 1} "
        f"--warmup {warmup} --seconds {settings.seconds + 0.2} {options}"))
        for number in range(three.NODES)]
    server.wait_until(lambda: gets(side.doors) > idle)
    time.sleep(warmup)
    before = counters(side)
    time.sleep(settings.seconds)
    asked, served, cpu, took = (now - then for now, then in zip(counters(side), before))
    reports = [json.loads(harness.finish(process)) for process in running]
    for report in reports:
        harness.require_hits(options, report)
    return {"near": 100 - 100 * served / asked, "cpu": cpu * 1e6 / asked, "asked": asked / took,
            "mean": statistics.mean(report["latency_mean_us"] for report in reports)}


def compare(settings: Settings, loads: dict[str, str], starts: list) -> dict[str, Rounds]:
    loads = {name: options for name, options in loads.items() if settings.only in name}
    with harness.pinned(starts if loads else []) as sides:
        for side in sides:
            fill(settings, side)
        return {name: harness.in_turns(settings, name, sides,
                                       functools.partial(measure, settings, options))
                for name, options in loads.items()}


@contextlib.contextmanager
def distance() -> Iterator[None]:
    """Runs the block in a network namespace in which DISTANT leads to OWN. Needs root."""
    libc = ctypes.CDLL(None, use_errno=True)
    with contextlib.ExitStack() as stack:
        home = stack.enter_context(open("/proc/self/ns/net"))
        if libc.unshare(CLONE_NEWNET) != 0:
            raise OSError(ctypes.get_errno(), "no network namespace")
        stack.callback(libc.setns, home.fileno(), CLONE_NEWNET)
        line = stack.enter_context(
            harness.start("t/bench/distant", "far", str(ROUND_TRIP_USEC // 2)))
        stack.callback(line.kill)
        line.stdout.readline()
        for words in ("link set lo up", f"addr add {OWN}/24 dev far", "link set far up"):
            harness.output(harness.program("IP", "ip"), *words.split())
        yield


def tables(settings: Settings) -> page.Tables:
    def starts(is_far: bool) -> list:
        return [lambda: gated(settings, is_far), lambda: sharded(settings, is_far)]

    rows = compare(settings, LOADS, starts(False))
    if os.geteuid() != 0:
        harness.progress("the rows with a round trip are left out, because they need root")
    elif any(settings.only in name for name in FAR):
        with distance():
            rows.update(compare(settings, FAR, starts(True)))
    return {"pools": harness.table("load", COLUMNS, rows)} if rows else {}
