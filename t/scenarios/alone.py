#!/usr/bin/python3
"""Tests what a node logs by default when it finds no peers, or those of another cluster."""

import os
import socket
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import cluster  # noqa: E402
import tap  # noqa: E402
from cluster import PATIENT, Node, free_ports  # noqa: E402
from server import program_exists  # noqa: E402


def node_without_reachable_seeds_reports_it():
    """A node with unreachable seeds serves, logs that it is alone, and logs when that ends."""
    port, = free_ports(1)
    with Node(0, "--join=127.0.0.1:%d" % port, *PATIENT, "--cluster-port=-1") as first:
        tap.ok(first.logs("serving alone"), "a node without peers logs that", first.stderr())
        with first.conn() as conn:
            tap.is_(conn.set(b"alone", b"1"), b"STORED\r\n", "and serves")
        with Node(1, "--cluster=yes", *PATIENT, "--cluster-port=%d" % port) as second:
            tap.ok(first.logs("other members found"), "and that it is not any more",
                   first.stderr())
            tap.ok(second.logs("met a larger or older cluster"), "the younger cluster joins")
            lines = [x for x in second.stderr().splitlines()
                     if "comparing replicas" not in x and " serves, " not in x]
            tap.is_(len(lines), 1, "and its node logs nothing else but why it compares")


def seed_of_another_cluster_is_reported():
    """Both nodes report a seed of another cluster, even if it was unreachable at first."""
    port, = free_ports(1)
    with Node(0, "--join=127.0.0.1:%d" % port, *PATIENT, "--cluster-port=-1") as first:
        with Node(1, "--cluster=yes", "--cluster-name=other", *PATIENT,
                  "--cluster-port=%d" % port) as second:
            for node in (first, second):
                tap.ok(node.logs("to another cluster (cluster_name)"),
                       "node %d names the setting" % node.index, node.stderr())
            tap.is_(cluster.alive(first)[0], 1, "they stay apart")


def serving_is_logged_after_the_ring_entry():
    """A node logs that it serves only once it has its ring entry."""
    port, = free_ports(1)
    with Node(0, "-v", "--join=127.0.0.1:%d" % port, *PATIENT, "--cluster-port=-1") as node:
        tap.ok(node.logs(" serves, "), "it says that it serves", node.stderr())
        lines = node.stderr()
        tap.ok(-1 < lines.find("as primary") < lines.find(" serves, "), "after joining", lines)


def ipv6_node_names_work_for_clients():
    """The names of nodes with addresses of IPv6 are those that clients take."""
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        tap.skip("names of IPv6", "there is none")
        return
    with Node(0, "-v", "--cluster=yes", *PATIENT, "--cluster-port=-1", host="::1") as node:
        rows = node.cluster()
        tap.is_(rows[rows["self"] + ":client"], "[::1]:%d" % node.port, "stats cluster")
        tap.ok(node.logs("node [::1]:%d (" % node.port), "the log", node.stderr())


if __name__ == "__main__":
    program_exists()
    tap.run([node_without_reachable_seeds_reports_it, seed_of_another_cluster_is_reported,
             serving_is_logged_after_the_ring_entry, ipv6_node_names_work_for_clients])
