#!/usr/bin/python3
"""Tests gateways that freeze, are refused, find no node or reach a limit."""

import contextlib
import os
import shutil
import signal
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
import web  # noqa: E402
from cluster import AGREE, CTL, PATIENT, WAIT, Cluster, Node, free_ports  # noqa: E402
from gateway_checks import VALUES, failover_goes_unnoticed, forwards, listed, path  # noqa: E402
from machines import Verifier, read, store  # noqa: E402
from server import SANITIZED, program_exists, wait_until  # noqa: E402

IN_SYNC = (0, "in sync: 3 nodes, each key on 2\n")


def gateways_come_and_go_without_a_trace():
    with Cluster(3) as c:
        c.rest()
        before = [c.node(0).cluster()[name] for name in ("epoch", "ring_digest", "members")]
        tap.is_(c.node(0).ctl("gateways"), (0, "no gateway is connected\n"), "none at first")
        with c.gateway("--node-id=stays", "--zone=west") as stays, stays.conn():
            killed, frozen = c.gateway("--node-id=killed"), c.gateway("--node-id=frozen")
            with frozen:
                tap.ok(all(map(forwards, (stays, killed, frozen))), "all three forward")
                tap.is_(sorted(listed(c.node(1))), ["frozen", "killed", "stays"], "are listed")
                tap.is_(listed(stays)["stays"]["zone"], "west", "also by a gateway")
                tap.ok("CLUSTER" not in stays.ports, "a gateway has no cluster port", stays.ports)
                killed.kill()
                shutil.rmtree(killed.dir)
                frozen.proc.send_signal(signal.SIGSTOP)
                tap.ok(wait_until(lambda: "killed" not in listed(c.node(1))), "one leaves the list")
                for name, asked in ("node", c.node(0)), ("gateway", stays):
                    tap.is_(asked.ctl("sync-status", "--wait", WAIT), IN_SYNC, "through a " + name)
                tap.is_([c.node(0).cluster()[name] for name in ("epoch", "ring_digest", "members")],
                        before, "epoch, ring and members are the same")
                with Verifier(stays, dict(VALUES)):
                    tap.ok(wait_until(lambda: listed(c.node(0))["stays"]["command_rate"] > 0,
                                      AGREE), "the list has the load")
                    tap.is_(c.leave(2), 0, "a node's stop does not wait for the frozen gateway")
                frozen.proc.send_signal(signal.SIGCONT)
                tap.is_(read(frozen, VALUES), VALUES, "which then finds all keys")


def clients_notice_no_frozen_node():
    failover_goes_unnoticed(Cluster.pause)


def rotation_names_a_frozen_gateway():
    subprocess.run([CTL, "keys", "new", path("node")], check=True)
    shutil.copy(path("node"), path("web-1"))
    with Cluster(1, join=None, cluster_keys=path("node")) as c, \
            c.gateway("--cluster-keys=" + path("web-1"), "--node-id=web-1") as gateway:
        tap.ok(forwards(gateway) and wait_until(lambda: listed(c.node(0))), "the gateway forwards")
        gateway.proc.send_signal(signal.SIGSTOP)
        code, text = c.node(0).ctl("keys", "rotate", "--wait", "1")
        gateway.proc.send_signal(signal.SIGCONT)
        tap.ok(code != 0 and "web-1 has different keys" in text, "the rotation fails", text)
        code, text = c.node(0).ctl("keys", "rotate", "--wait", WAIT)
        tap.is_(code, 0, "the next one succeeds", text)


def idle_gateway_takes_under_10_mb():
    """Coverage counters add 2.6 MB, so the release check repeats this on the optimized build."""
    with Cluster(3) as c, c.gateway() as gateway:
        tap.ok(forwards(gateway), "the gateway forwards")
        if not SANITIZED and "GCOV_PREFIX" not in os.environ:
            tap.between(gateway.status("VmRSS") * 1024, 0, 10e6, "resident bytes")


def refusal_of_a_node_is_logged():
    with Cluster(1, join=None, cluster_commands="no") as c, c.gateway() as gateway:
        tap.ok(forwards(gateway), "the gateway forwards")
        gateway.ctl("join", c.seeds(None))
        tap.ok(gateway.logs('a node has not executed "cluster join'), "the log", gateway.stderr())


def without_nodes_reads_miss_and_writes_fail():
    with Cluster(3) as c:
        c.power_off()
        with c.gateway("--http=127.0.0.1:0") as gateway:
            for when in "at its start", "after the nodes have ended":
                tap.ok(wait_until(lambda: web.status(gateway, "GET", "/health") == 503, AGREE),
                       when + ": /health is 503")
                with gateway.conn() as conn:
                    tap.is_(conn.ask(b"get key-1 key-2\r\n"), b"END\r\n", "a read misses")
                    tap.ok(conn.set(b"key", b"x").startswith(b"SERVER_ERROR "), "a write fails")
                    tap.ok(conn.ask(b"flush_all\r\n").startswith(b"SERVER_ERROR "), "a flush too")
                tap.ok(gateway.logs("no node answers"), "the log says why")
                for index in range(3):
                    c.restart(index)
                c.agree()
                tap.ok(forwards(gateway), "it finds the new, empty cluster")
                tap.is_(web.status(gateway, "GET", "/health"), 200, "/health is 200")
                c.power_off()


def another_installation_is_refused():
    with Cluster(2, installation="production") as c, \
            c.gateway("--installation=staging", "--peer-timeout=100ms") as gateway:
        store(c.node(0), VALUES)
        tap.ok(gateway.logs("another value of the setting installation"), "the log says why")
        tap.is_(set(read(gateway, VALUES).values()), {None}, "nothing is read")
        tap.ok(gateway.logs("differ in installation; reads miss"), "and why it cannot serve")
        for request in b"flush_all\r\n", b"scan_keys 0 10\r\n":
            tap.ok(b"differ in installation" in gateway.once(request), "so do other commands")
        tap.ok("no node answers" not in gateway.stderr(), "no other cause", gateway.stderr())


def seeds_that_move_to_another_cluster_are_logged():
    def point_at(cluster):
        with open(path("moving"), "w") as seeds:
            seeds.write(cluster.seeds(None) + "\n")

    with Cluster(1, join=None) as old, Cluster(1, join=None) as new:
        point_at(old)
        with old.gateway("--join=file:" + path("moving")) as gateway:
            tap.ok(forwards(gateway), "the gateway forwards")
            point_at(new)
            tap.ok(gateway.logs("another cluster than the one in use"), "the log", gateway.stderr())
            tap.is_(read(gateway, VALUES), VALUES, "it stays with its cluster")
            old.power_off()
            tap.ok(gateway.logs("now using the other"), "until that ends", gateway.stderr())
            tap.ok(forwards(gateway) and read(new.node(0), VALUES) == VALUES, "then it follows")


def unreachable_addresses_in_the_ring_are_named():
    """The node listens on 127.0.0.1 only."""
    with Cluster(1, join=None, host="127.0.0.2") as c, c.gateway() as gateway:
        tap.ok(gateway.logs("no link to the addresses"), "the log says why", gateway.stderr())
        tap.ok("no node answers" not in gateway.stderr(), "no other cause", gateway.stderr())


def gateways_leave_descriptors_to_clients():
    """The hard limit leaves 100 descriptors to gateways, and each of these wants 64."""
    port, = free_ports(1)
    args = ["--weight=0", "--join=127.0.0.1:%d" % port, "-t", "64", *PATIENT]
    with Node(0, "--cluster=yes", "--cluster-port=%d" % port, "-c", "100", "-t", "1",
              under=["prlimit", "--nofile=300"]) as node, Node(-1, *args) as first:
        tap.ok(forwards(first), "the first gateway fits")
        with Node(-1, *args), contextlib.ExitStack() as stack:
            tap.ok(node.logs("gateways have 100 connections, which is the limit"), "the log")
            conns = [stack.enter_context(node.conn()) for _ in range(80)]
            tap.is_({conn.set(b"key", b"x") for conn in conns}, {b"STORED\r\n"}, "clients work")


if __name__ == "__main__":
    program_exists()
    tap.run([gateways_come_and_go_without_a_trace, clients_notice_no_frozen_node,
             rotation_names_a_frozen_gateway, idle_gateway_takes_under_10_mb,
             refusal_of_a_node_is_logged, without_nodes_reads_miss_and_writes_fail,
             another_installation_is_refused, unreachable_addresses_in_the_ring_are_named,
             seeds_that_move_to_another_cluster_are_logged, gateways_leave_descriptors_to_clients])
