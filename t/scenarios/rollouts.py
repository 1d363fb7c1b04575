#!/usr/bin/python3
"""Replaces every node as Kubernetes does, paced by its readiness, and counts the lost items."""

import os
import signal
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
import web  # noqa: E402
from cache_aside import CacheAside, Zipf  # noqa: E402
from cluster import AGREE, Cluster, free_ports, poll  # noqa: E402
from server import program_exists  # noqa: E402

NODES = 3
FITS = 24000  # items in the memory of all nodes, without copies


def cluster_with(keys, **settings):
    """The names fix the shares of the nodes, which differ by up to 4 % from a third."""
    cluster = Cluster(NODES, "-t", "1", "-m", "16", node_id="n%d", zone="z%d", http="127.0.0.1:0",
                      **settings)
    with CacheAside(cluster.nodes, Zipf(1, 1)) as client:
        client.store(range(keys))
    return cluster


def items(cluster, keys):
    with CacheAside(cluster.nodes, Zipf(1, 1)) as client:
        return client.peek(range(keys))


def is_ready(node):
    """The probe of the chart."""
    return web.status(node, "GET", "/health", headers={"Prefer": "ready"}) == 200


def node_may_die_once_the_restarted_one_is_ready():
    keys = FITS // 4
    with cluster_with(keys, resync_rate="4m") as cluster:
        cluster.rest()
        for index in range(NODES):
            cluster.leave(index)
            node = cluster.start(index)
            tap.ok(poll(lambda node=node: is_ready(node)), f"node {index} becomes ready")
        cluster.kill(0)
        cluster.agree()
        tap.ok(poll(lambda: items(cluster, keys) == keys), "no item is lost")


def full_nodes_return_at_new_addresses():
    """The others have evicted so much that their notes on removals cast doubt on most keys."""
    keys = 3 * FITS
    with tempfile.TemporaryDirectory() as folder, \
            cluster_with(keys, data_dir=folder + "/%d") as cluster:
        cluster.rest()
        before = items(cluster, keys)
        for index in range(NODES):
            cluster.leave(index)
            cluster.client_ports[index], cluster.cluster_ports[index] = free_ports(2)
            cluster.start(index)
            cluster.agree()
            cluster.rest()
        tap.between(items(cluster, keys) / before, 0.97, 1.01, "the items are kept")


def surge(keys, **settings):
    """Each new node joins while the one before it drains, in the zone of the next to go."""
    with cluster_with(keys, leave_on_stop="yes", **settings) as cluster:
        cluster.rest()
        before, probes = items(cluster, keys), []
        tap.ok(before < keys, "the cache is full")
        for index in range(NODES):
            staying = cluster.nodes[index:]
            poll(lambda staying=staying: all(map(is_ready, staying)))
            node = cluster.node(cluster.add(zone=f"z{index}"))
            poll(lambda node=node, staying=staying:
                 probes.extend(map(is_ready, staying)) or is_ready(node))
            cluster.node(index).proc.send_signal(signal.SIGTERM)
        for index in range(NODES):
            tap.is_(cluster.node(index).proc.wait(AGREE), 0, f"node {index} drains")
            cluster.kill(index)
        cluster.rest()
        tap.is_(set(probes), {True}, "the nodes that stay remain ready")
        kept = items(cluster, keys) / before
        tap.note(f"{kept:.3f} of the items are kept")
        tap.ok(kept >= 0.96, "only the unequal shares cost items")


def surge_keeps_a_full_memory():
    surge(FITS * 3 // 2)


def surge_keeps_full_flash():
    with tempfile.TemporaryDirectory() as folder:
        surge(4 * FITS, flash_path=folder + "/%d:48m")


if __name__ == "__main__":
    program_exists()
    tap.run([node_may_die_once_the_restarted_one_is_ready, full_nodes_return_at_new_addresses,
             surge_keeps_a_full_memory, surge_keeps_full_flash])
