"""Starts gateways, and measures what idle ones cost."""

from __future__ import annotations

import contextlib
import os
import time
from typing import Any, Iterator

import cluster
import harness
import page
import server
from harness import Settings

IDLE = "idle gateway"
THREADS = {"`-t 1`": ("-t", "1"), "4 threads (default)": ()}
DEFAULTS = {"gossip_profile": None, "peer_timeout": None}  # instead of the tests' settings


def reaches_all(gateway: server.Server) -> bool:
    """True if each worker stores keys of every node. New connections go to the workers in turn."""
    for _ in range(4):
        with gateway.conn() as conn:
            conn.send(b"".join(b"set ready-%d 0 0 1\r\nx\r\n" % i for i in range(100)))
            if {conn.line() for _ in range(100)} != {b"STORED\r\n"}:
                return False
    return True


@contextlib.contextmanager
def running(settings: Settings, nodes: cluster.Cluster, *options: str,
            **more: Any) -> Iterator[server.Server]:
    """Runs a gateway that serves the cluster's keys. more has arguments of its Server."""
    seeds = ",".join("127.0.0.1:%d" % port for port in nodes.cluster_ports[:3])
    with server.Server("--weight=0", "--join=" + seeds, *options, program=settings.ours,
                       **more) as gateway:
        if not server.wait_until(lambda: reaches_all(gateway)):
            raise harness.Failed("a gateway does not serve: " + gateway.stderr())
        yield gateway


@contextlib.contextmanager
def small_cluster(settings: Settings, count: int, *options: str) -> Iterator[cluster.Cluster]:
    """Runs nodes with little memory, which are in sync."""
    nodes = cluster.Cluster(count, "-m", "16", *options, program=settings.ours, **DEFAULTS)
    try:
        nodes.rest()
        yield nodes
    finally:
        nodes.end()


def idle_cells(settings: Settings) -> list[list[str]]:
    """Returns the memory and the CPU time of each kind of gateway, without clients."""
    count, seconds = (3, 0.1) if settings.is_short else (10, 30)
    with contextlib.ExitStack() as stack:
        nodes = stack.enter_context(small_cluster(settings, count))
        gateways = [stack.enter_context(running(settings, nodes, *options))
                    for options in THREADS.values()]
        began, before = time.monotonic(), [harness.cpu_seconds([one.pid]) for one in gateways]
        time.sleep(seconds)
        shares = [100 * (harness.cpu_seconds([one.pid]) - then) / (time.monotonic() - began)
                  for one, then in zip(gateways, before)]
        return [["%.1f" % (one.status("VmRSS") * 1024 / 1e6), "%.2f" % share]
                for one, share in zip(gateways, shares)]


def usage(node: server.Server) -> tuple[int, int]:
    """Returns a node's open descriptors, and its resident bytes without the kernel's buffers."""
    return len(os.listdir("/proc/%d/fd" % node.pid)), node.status("RssAnon") * 1024


def cost_of_each(settings: Settings, count: int, options: tuple[str, ...]) -> list[str]:
    """Returns the cells with what one of many gateways adds to a node's descriptors and memory."""
    with contextlib.ExitStack() as stack:
        nodes = stack.enter_context(small_cluster(settings, 1))
        stack.enter_context(running(settings, nodes))  # the node allocates what it needs only once
        before = usage(nodes.node(0))
        for _ in range(count):
            stack.enter_context(running(settings, nodes, *options))
        descriptors, resident = ((now - then) / count
                                 for now, then in zip(usage(nodes.node(0)), before))
        return ["%.0f" % descriptors, "%.1f" % (resident / 1000)]


def tables(settings: Settings) -> page.Tables:
    """Measures what an idle gateway costs its own machine, and a node."""
    if settings.only not in IDLE:
        return {}
    count = 2 if settings.is_short else 200
    return {"gateway": page.table(
        [IDLE, "its memory, MB", "its CPU, % of a core", "descriptors on a node",
         "memory on a node, KB"],
        [[name, *own, *cost_of_each(settings, count, options)]
         for (name, options), own in zip(THREADS.items(), idle_cells(settings))])}
