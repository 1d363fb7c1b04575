"""Offers more and more load to three servers with a CPU quota, and counts the timely replies.

Needs root and the cgroup controller for the CPU. The gateway and the proxy have no quota.
"""

from __future__ import annotations

import base64
import contextlib
import os
import resource
import socket
import statistics
import tempfile
import time
from typing import Callable, Iterator, NamedTuple

import cgroup
import cluster
import harness
import page
import server
import three
from harness import Settings

PERCENT = 2  # of a core, for each server
BYTES = 20000
OPTIONS = ("-t", "1", "-m", "256", "-c", "16384")
LOADS = (0.5, 1, 2, 3, 5, 0.7)  # times the capacity, one after the other
SETTLE = 3  # seconds of each that do not count


class Clients(NamedTuple):
    """A kind of clients."""

    name: str
    connections: int
    depth: int
    timeout_ms: int
    patient: tuple[int, int]  # the connections and depth that measure the capacity


CLIENTS = [Clients("pipelines", 48, 250, 1000, (48, 10)), Clients("plain", 3000, 1, 250, (480, 1))]


class Side(NamedTuple):
    """Running servers."""

    ports: list[int]  # for the clients
    pids: list[int]  # that get the quota
    keys: int = 900


@contextlib.contextmanager
def magpie(settings: Settings, has_all: bool = False) -> Iterator[Side]:
    """Three nodes and a gateway. has_all: with encryption, and with most values on flash."""
    with tempfile.TemporaryDirectory(dir=os.environ.get("BENCH_DIR") or None) as folder:
        keys = os.path.join(folder, "keys")
        with open(os.open(keys, os.O_WRONLY | os.O_CREAT, 0o600), "wb") as file:
            file.write(base64.b64encode(os.urandom(32)) + b"\n")
        more = {"cluster_keys": keys, "flash_path": folder + "/flash%d:512m"} if has_all else {}
        with cluster.Cluster(three.NODES, *OPTIONS, *(["-m", "64"] if has_all else []),
                             program=settings.ours, env=harness.UNCOMPRESSED, gossip_profile="lan",
                             peer_timeout=None, **more) as c, \
                c.gateway(*OPTIONS, *(["--cluster-keys=" + keys] if has_all else []),
                          program=settings.ours) as gateway:
            server.wait_until(lambda: three.answers(gateway.port))
            yield Side([gateway.port], [node.pid for node in c.running()],
                       9000 if has_all and not settings.is_short else 900)


@contextlib.contextmanager
def memcached(settings: Settings, has_proxy: bool) -> Iterator[Side]:
    """Three memcached, over which twemproxy or the clients shard."""
    kind = three.Proxied if has_proxy else three.Sharded
    with contextlib.closing(kind(settings, OPTIONS)) as side:
        yield Side(sorted(set(side.ports)), side.pids[:three.NODES])


SIDES: dict[str, Callable[[Settings], contextlib.AbstractContextManager[Side]]] = {
    "Magpie": magpie,
    "memcached": lambda settings: memcached(settings, False),
    "twemproxy": lambda settings: memcached(settings, True),
    "Magpie with flash and TLS": lambda settings: magpie(settings, True),
}


def fill(side: Side) -> None:
    for shard, port in enumerate(side.ports):
        with server.Conn(socket.create_connection(("127.0.0.1", port))) as conn:
            keys = range(shard, side.keys, len(side.ports))
            for part in (keys[at:at + 100] for at in range(0, len(keys), 100)):
                conn.send(b"".join(b"set k%d 0 0 %d\r\n%s\r\n" % (key, BYTES, bytes(BYTES))
                                   for key in part))
                if {conn.line() for _ in part} != {b"STORED\r\n"}:
                    raise harness.Failed("a key is not stored")


def served(side: Side, shape: tuple[int, int, int], rates: list[float],
           seconds: int) -> list[float]:
    """Returns the requests a second for each rate. Cheap gets do not make up for failed sets."""
    lines = harness.output(
        harness.program("IMPATIENT", "t/bench/impatient"), ",".join(map(str, side.ports)),
        *map(str, (*shape, side.keys, BYTES)), *("%d:%d" % (rate, seconds) for rate in rates))
    counts = [2 * min(map(int, line.split())) for line in lines.splitlines()]
    return [statistics.mean(counts[at + min(SETTLE, seconds - 1):at + seconds])
            for at in range(0, len(counts), seconds)]


def measure(settings: Settings, clients: Clients, name: str) -> list[str]:
    """Returns the cells of a row."""
    seconds = 1 if settings.is_short else 7
    with SIDES[name](settings) as side:
        fill(side)
        with contextlib.ExitStack() as quotas:
            for pid in side.pids:
                quotas.enter_context(cgroup.cpu_quota(pid, PERCENT))
            capacity = max(1, served(side, (*clients.patient, 30000), [1e6], seconds)[0])
            time.sleep(min(SETTLE, seconds))  # the servers still work on the last requests
            rates = served(side, clients[1:4], [load * capacity for load in LOADS], seconds)
    cells = [page.number(capacity), *("%.2f" % (rate / capacity) for rate in rates)]
    harness.progress("%s, %s: %s" % (clients.name, name, " ".join(cells)))
    return cells


def tables(settings: Settings) -> page.Tables:
    """Measures each kind of clients on each side."""
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    rows = [[label, *measure(settings, clients, name)] for clients in CLIENTS for name in SIDES
            if settings.only in (label := "%s: %s" % (clients.name, name))]
    loads = ["%g" % load for load in LOADS]
    return {"overload": page.table(
        ["clients and servers", "capacity, requests a second", "served at " + loads[0],
         *loads[1:-1], "back at " + loads[-1]], rows)}
