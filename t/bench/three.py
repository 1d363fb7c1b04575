"""Starts three servers: a cluster, or memcached with or without twemproxy."""

from __future__ import annotations

import contextlib
import os
import socket
import subprocess
import tempfile

import cluster
import harness
import server
from harness import Settings

NODES = 3
OPTIONS = ("-t", "1", "-m", "1024", "-c", "4096")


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


def answers(port: int) -> bool:
    """True if a request goes through the proxy."""
    try:
        with server.Conn(socket.create_connection(("127.0.0.1", port), 1)) as conn:
            return conn.set(b"k", b"v") == b"STORED\r\n"
    except OSError:
        return False


def start_twemproxy(stack: contextlib.ExitStack, servers: list[server.Server]) -> tuple[int, int]:
    """Starts a twemproxy in front of the servers, and returns its pid and its port."""
    nutcracker = harness.program("NUTCRACKER", "nutcracker")
    port, statistics_port = cluster.free_ports(2)
    folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="magpie-bench-"))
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
    server.wait_until(lambda: proxy.poll() is not None or answers(port))
    if not answers(port):
        raise harness.Failed("nutcracker does not serve")
    return proxy.pid, port


class Proxied:
    """Three memcached behind twemproxy, to which all clients connect."""

    def __init__(self, settings: Settings, options: tuple[str, ...] = OPTIONS) -> None:
        with contextlib.ExitStack() as stack:
            servers = [stack.enter_context(server.Server(*options, program=settings.theirs))
                       for _ in range(NODES)]
            pid, port = start_twemproxy(stack, servers)
            self.close = stack.pop_all().close
        self.ports = [port] * NODES
        self.pids = [one.pid for one in servers] + [pid]


class Sharded:
    """Three memcached, over which the clients shard."""

    def __init__(self, settings: Settings, options: tuple[str, ...] = OPTIONS) -> None:
        with contextlib.ExitStack() as stack:
            servers = [stack.enter_context(server.Server(*options, program=settings.theirs))
                       for _ in range(NODES)]
            self.close = stack.pop_all().close
        self.ports = [one.port for one in servers]
        self.pids = [one.pid for one in servers]
