"""Compares clusters of three nodes: with one copy and two, and with encryption and without.

A third of the clients connects to each node, so two of three commands are forwarded. CPU is that
of all server processes together, the proxy included.
"""

from __future__ import annotations

import base64
import contextlib
import functools
import json
import os
import socket
import statistics
import subprocess
import tempfile
from typing import Union

import cluster
import harness
import page
import server
from harness import Figures, Load, Rounds, Settings, medians, ratio

NODES = 3
OPTIONS = ("-t", "1", "-m", "1024", "-c", "4096")
KEYS = ("--keys", "100000", "--value-size", "32", "--warmup", "0")


def load(name: str, options: str, connections: int) -> Load:
    """Returns a load with so many connections to each node."""
    return Load("%s, %d connections" % (name, NODES * connections),
                "%s --connections %d" % (options, connections))


LONE_GET = ("lone get", "--gets 100")
LONE_SET = ("lone set", "--gets 0")
GET = ("get, depth 32", "--gets 100 --depth 32")
SET = ("set, depth 32", "--gets 0 --depth 32")
MULTIGET = ("multiget of 100", "--gets 100 --multi 100")

COPIES_LOADS = [load(*LONE_SET, 17), load(*SET, 4), load(*GET, 4)]
COPIES_COLUMNS = {"CPU with one copy, µs a key": medians("cpu", 0),
                  "ratio with two, level `one`": ratio("cpu", 1, 0),
                  "ratio with two, level `all`": ratio("cpu", 2, 0)}

KEYS_LOADS = [load(*LONE_GET, 17), load(*GET, 4), load(*SET, 4)]
KEYS_COLUMNS = {"CPU with encryption, µs a key": medians("cpu", 1),
                "ratio to no encryption": ratio("cpu", 1, 0)}


class Nodes:
    """Three magpied that form a cluster."""

    def __init__(self, settings: Settings, **options: object) -> None:
        self.cluster = cluster.Cluster(NODES, *OPTIONS, program=settings.ours,
                                       gossip_profile="lan", peer_timeout=None, **options)
        self.ports = [node.port for node in self.cluster.running()]
        self.pids = [node.pid for node in self.cluster.running()]

    def close(self) -> None:
        problem = self.cluster.end()
        if problem:
            raise harness.Failed(problem)


def proxy_version() -> str:
    """Returns twemproxy's name and version."""
    said = subprocess.run([harness.program("NUTCRACKER", "nutcracker"), "-V"], check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True).stdout
    return said.split("\n")[0].replace("This is ", "")


class Proxied:
    """Three memcached behind twemproxy, to which all clients connect."""

    def __init__(self, settings: Settings, options: tuple[str, ...] = OPTIONS) -> None:
        nutcracker = harness.program("NUTCRACKER", "nutcracker")
        port, statistics_port = cluster.free_ports(2)
        with contextlib.ExitStack() as stack:
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="magpie-bench-"))
            servers = [stack.enter_context(server.Server(*options, program=settings.theirs))
                       for _ in range(NODES)]
            path = os.path.join(folder, "nutcracker.yml")
            with open(path, "w") as out:
                out.write("bench:\n  listen: 127.0.0.1:%d\n  hash: fnv1a_64\n"
                          "  distribution: ketama\n  preconnect: true\n  server_connections: 1\n"
                          "  auto_eject_hosts: false\n  servers:\n" % port)
                out.writelines("   - 127.0.0.1:%d:1\n" % one.port for one in servers)
            proxy = stack.enter_context(harness.start(
                nutcracker, "-c", path, "-s", str(statistics_port), "-a", "127.0.0.1", "-o",
                os.path.join(folder, "log")))
            stack.callback(proxy.terminate)
            server.wait_until(lambda: proxy.poll() is not None or self.answers(port))
            if not self.answers(port):
                raise harness.Failed("nutcracker does not serve")
            self.close = stack.pop_all().close
        self.ports = [port] * NODES
        self.pids = [one.pid for one in servers] + [proxy.pid]

    @staticmethod
    def answers(port: int) -> bool:
        """True if a request goes through the proxy."""
        try:
            with server.Conn(socket.create_connection(("127.0.0.1", port), 1)) as conn:
                return conn.set(b"k", b"v") == b"STORED\r\n"
        except OSError:
            return False


class Sharded:
    """Three memcached, each with its own clients and a third of the keys."""

    keys = ("--keys", "33333")

    def __init__(self, settings: Settings, options: tuple[str, ...] = OPTIONS) -> None:
        with contextlib.ExitStack() as stack:
            servers = [stack.enter_context(server.Server(*options, program=settings.theirs))
                       for _ in range(NODES)]
            self.close = stack.pop_all().close
        self.ports = [one.port for one in servers]
        self.pids = [one.pid for one in servers]


Side = Union[Nodes, Proxied, Sharded]


def keys_of(side: Side) -> tuple[str, ...]:
    """Returns the options for the keys that the clients of one port use."""
    return KEYS + Sharded.keys if isinstance(side, Sharded) else KEYS


def measure(settings: Settings, row: Load, side: Side, _: int) -> Figures:
    """Runs one round of a load, with one process for each port."""
    before = harness.cpu_seconds(side.pids)
    running = [harness.start_load(settings, port, *keys_of(side), "--seconds",
                                  str(settings.seconds), "--no-prefill", "--seed", str(number + 1),
                                  *row.options.split())
               for number, port in enumerate(side.ports)]
    reports = [json.loads(harness.finish(process)) for process in running]
    used = harness.cpu_seconds(side.pids) - before
    for report in reports:
        harness.require_hits(row.name, report)
    return {"cpu": used * 1e6 / sum(report["operations"] for report in reports),
            "p50": statistics.mean(report["latency_p50_us"] for report in reports)}


def compare(settings: Settings, loads: list[Load], sides: list[Side]) -> dict[str, Rounds]:
    """Stores every key on each side, and returns the rounds of each load."""
    for side in sides:
        for port in side.ports if isinstance(side, Sharded) else side.ports[:1]:
            harness.load(settings, port, *keys_of(side), "--seconds", "0.1", "--connections", "8",
                         "--gets", "100")
    return {row.name: harness.in_turns(settings, row.name, sides,
                                       functools.partial(measure, settings, row)) for row in loads}


def keys_tables(settings: Settings) -> page.Tables:
    """Compares nodes without and with cluster_keys."""
    loads = harness.chosen(settings, KEYS_LOADS)
    if not loads:
        return {}
    with tempfile.NamedTemporaryFile("w") as keys:
        print(base64.b64encode(os.urandom(32)).decode(), file=keys, flush=True)
        with harness.pinned([lambda: Nodes(settings),
                             lambda: Nodes(settings, cluster_keys=keys.name)]) as sides:
            return {"keys": harness.table("load", KEYS_COLUMNS, compare(settings, loads, sides))}


def copies_tables(settings: Settings) -> page.Tables:
    """Compares one copy of each key with two, at the levels one and all."""
    loads = harness.chosen(settings, COPIES_LOADS)
    if not loads:
        return {}
    with harness.pinned([lambda: Nodes(settings, replicas=1), lambda: Nodes(settings, replicas=2),
                         lambda: Nodes(settings, replicas=2, write_level="all")]) as sides:
        return {"copies": harness.table("load", COPIES_COLUMNS, compare(settings, loads, sides))}
