#!/usr/bin/python3 -B
"""Loads servers through libmemcached, which chooses the server of each key by ketama.

The options and the report in JSON are a part of magpie-bench's. libmemcached waits for each reply,
so each "connection" is a process that is connected to all servers. The servers' CPU time is taken
while all are connected.
"""

from __future__ import annotations

import argparse
import json
import multiprocessing
import os
import random
import statistics
import time
from multiprocessing.synchronize import Barrier
from typing import Any

import pylibmc

import harness

KEY = "k-%022d"
BEHAVIORS = {"ketama_weighted": True, "tcp_nodelay": True}
DEADLINE = 300  # seconds; it only detects a hang


def connect(options: argparse.Namespace) -> pylibmc.Client:
    return pylibmc.Client(options.servers.split(","), behaviors=BEHAVIORS)


def run(options: argparse.Namespace, number: int, client: pylibmc.Client) -> tuple[int, int, list]:
    """Returns the gets, the hits and the latencies in seconds of one process."""
    began, value, rng = time.monotonic(), os.urandom(options.value_size), random.Random()
    pause = options.connections / options.rate if options.rate else 0
    due, gets, hits, latencies = began + pause * number / options.connections, 0, 0, []
    while max(due, time.monotonic()) < began + options.seconds or not latencies:
        if (early := due - time.monotonic()) > 0:
            time.sleep(early)
        key, sent = KEY % rng.randrange(options.keys), time.monotonic()
        if rng.random() * 100 < options.gets:
            gets += 1
            hits += client.get(key) is not None
        elif not client.set(key, value):
            raise RuntimeError("a set has failed")
        latencies.append(time.monotonic() - sent)
        due += pause
    return gets, hits, latencies


def work(options: argparse.Namespace, number: int, together: Barrier, results: Any) -> None:
    """Runs between the two moments at which report() reads the CPU time."""
    try:
        client = connect(options)
        client.get_stats()  # connects to each server
        together.wait()
        together.wait()
        results.put(run(options, number, client))
        together.wait()
    except BaseException:
        together.abort()
        results.put(None)
        raise


def report(options: argparse.Namespace) -> dict[str, Any]:
    if not options.no_prefill:
        client, value = connect(options), os.urandom(options.value_size)
        client.set_behaviors({"_noreply": True})
        client.set_multi({KEY % number: value for number in range(options.keys)})
        client.get_stats()  # each server answers after its last set
    context, pids = multiprocessing.get_context("fork"), list(map(int, options.pids.split(",")))
    together, results = context.Barrier(options.connections + 1, timeout=DEADLINE), context.Queue()
    for number in range(options.connections):
        context.Process(target=work, args=(options, number, together, results), daemon=True).start()
    together.wait()
    before = harness.cpu_seconds(pids)
    together.wait()
    found = [results.get(timeout=DEADLINE) for _ in range(options.connections)]
    used = harness.cpu_seconds(pids) - before
    together.wait()  # fails if a process has
    gets, hits, latencies = zip(*found)
    operations = sum(map(len, latencies))
    return {"operations": operations, "gets": sum(gets), "get_hits": sum(hits),
            "server_cpu_us_per_operation": used * 1e6 / operations,
            "latency_p50_us": 1e6 * statistics.median(one for some in latencies for one in some)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--servers", required=True, help="HOST:PORT,...")
    parser.add_argument("--pids", required=True, help="PID,... of the servers")
    parser.add_argument("--no-prefill", action="store_true")
    for name in "connections", "gets", "keys", "value-size":
        parser.add_argument("--" + name, type=int, required=True)
    parser.add_argument("--seconds", type=float, required=True)
    parser.add_argument("--rate", type=int, default=0)
    parser.add_argument("--warmup", choices=["0"])
    parser.add_argument("--seed", help="is ignored")
    print(json.dumps(report(parser.parse_args())))


if __name__ == "__main__":
    main()
