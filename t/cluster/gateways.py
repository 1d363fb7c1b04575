#!/usr/bin/python3
"""Tests gateways beside real nodes. t/sim/nodes has their races, upgrade.py the old releases."""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from cluster import AGREE, CTL, Cluster, Node, free_ports  # noqa: E402
from machines import Verifier, read, records, store, write  # noqa: E402
from server import SANITIZED, Conn, program_exists, wait_until  # noqa: E402

SCRATCH = tempfile.TemporaryDirectory(prefix="magpie-gateways.")
VALUES = records(b"key", 300)
IN_SYNC = (0, "in sync: 3 nodes, each key on 2\n")


def path(name):
    return os.path.join(SCRATCH.name, name)


def listed(node):
    """Returns {name: row} of "magpiectl gateways"."""
    return {row["name"]: row for row in json.loads(node.ctl("--json", "gateways")[1])["gateways"]}


def forwards(gateway):
    """Waits until the gateway stores keys on all nodes."""
    return wait_until(lambda: len(write(gateway, VALUES)) == len(VALUES), AGREE)


def memory_limit(node):
    with node.conn() as conn:
        return int(conn.stats()["limit_maxbytes"]) >> 20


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
                    tap.is_(asked.ctl("sync-status", "--wait", "30"), IN_SYNC, "through a " + name)
                tap.is_([c.node(0).cluster()[name] for name in ("epoch", "ring_digest", "members")],
                        before, "epoch, ring and members are the same")
                with Verifier(stays, dict(VALUES)):
                    tap.ok(wait_until(lambda: listed(c.node(0))["stays"]["command_rate"] > 0,
                                      AGREE), "the list has the load")
                    tap.is_(c.leave(2), 0, "a node's stop does not wait for the frozen gateway")
                frozen.proc.send_signal(signal.SIGCONT)
                tap.is_(read(frozen, VALUES), VALUES, "which then finds all keys")


def clients_notice_no_death():
    """The nodes' own links are idle, since all clients use the gateway."""
    for end in Cluster.kill, Cluster.pause:
        with Cluster(3, write_level="all") as c, c.gateway() as gateway:
            tap.ok(forwards(gateway), "the gateway forwards")
            c.rest()
            end(c, 2)
            tap.is_(read(gateway, VALUES), VALUES, end.__name__ + ": every read hits")
            tap.is_(write(gateway, VALUES), VALUES, "every write succeeds")
            if c.node(2):
                c.kill(2)


def traced_sends():
    with open(path("trace")) as calls:
        return calls.read()


def copy_leaves_before_the_reply():
    """Otherwise a kill between the two would undo an acknowledged write."""
    trace = ["strace", "-D", "-fqq", "-s", "5000", "-e", "trace=/^(send|write|io_uring_enter)",
             "-o", path("trace")]
    if not shutil.which("strace") or subprocess.run([*trace, "true"], check=False).returncode:
        tap.skip("the order of copy and reply", "strace does not work here")
        return
    sent = []

    def write_through_both(conns, keys):
        numbers = [b"%05d" % (len(sent) + i) for i in (0, 1)]
        for conn, key, number in zip(conns, keys, numbers):
            conn.send(b"ms %s 9 Oreply%s\r\ncopy%s\r\n" % (key, number, number))
        sent.extend(conn.ask(b"").split()[1][6:].decode() for conn in conns)

    with Cluster(2, "-t", "1", under=[trace, ()]) as c, c.gateway() as one, c.gateway() as other:
        tap.ok(forwards(one) and forwards(other), "the gateways forward")
        keys = c.keys_of(0, 2)
        with one.conn() as first, other.conn() as second, c.conn(0) as node:
            # The node reads both gateways in a batch if their writes arrive together.
            batches = node.stats(b"settings")["io_uring"] == "yes"
            before = traced_sends().count("io_uring_enter")
            tap.ok(wait_until(lambda: write_through_both((first, second), keys) or not batches or
                              traced_sends().count("io_uring_enter") > before + 10), "writes")
    # strace does not show the bytes that go through a ring, but a reply that waits does not use it.
    calls = traced_sends()
    tap.is_([number for number in sent
             if not 0 <= calls.find("copy" + number) < calls.find("Oreply" + number)], [],
            "the order")


def idle_gateway_takes_under_10_mb():
    with Cluster(3) as c, c.gateway() as gateway:
        tap.ok(forwards(gateway), "the gateway forwards")
        if not SANITIZED:
            tap.between(gateway.status("VmRSS") * 1024, 0, 10e6, "resident bytes")


def operators_commands_reach_the_cluster():
    with Cluster(3) as c, c.gateway() as gateway:
        tap.ok(forwards(gateway), "the gateway forwards")
        tap.is_(gateway.once(b"flush_all\r\n"), b"OK\r\n", "flush_all")
        tap.is_(set(read(c.node(0), VALUES).values()), {None}, "empties all nodes")
        tap.is_(gateway.ctl("config", "set", "--all", "memory_limit=32m")[0], 0, "config set --all")
        tap.is_([memory_limit(one) for one in (*c.running(), gateway)], [32, 32, 32, 64],
                "changes the nodes alone")
        code, text = c.node(0).ctl("warm-from", "127.0.0.1:%d" % gateway.port)
        tap.ok(code != 0 and "is a gateway" in text, "warm-from wants a node", text)
        name = "127.0.0.1:%d" % c.client_ports[2]
        c.kill(2)
        c.agree()
        tap.ok(wait_until(lambda: "2 of 3 nodes alive" in gateway.ctl("status")[1]), "status",
               gateway.ctl("status"))
        tap.is_(gateway.ctl("forget", name), (0, ""), "forget")
        tap.is_(gateway.ctl("sync-status", "--wait", "30"),
                (0, "in sync: 2 nodes, each key on 2\n"), "has removed the dead node")


def refusal_of_a_node_is_logged():
    with Cluster(1, join=None, cluster_commands="no") as c, c.gateway() as gateway:
        tap.ok(forwards(gateway), "the gateway forwards")
        gateway.ctl("join", c.seeds(None))
        tap.ok(gateway.logs('a node has not executed "cluster join'), "the log", gateway.stderr())


def without_nodes_reads_miss_and_writes_fail():
    """A reply that waited for peer_timeout would pass the deadline of the test."""
    with Cluster(3, peer_timeout="60s") as c:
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


def unix_socket_serves_the_cluster():
    with Cluster(2) as c, c.gateway("-s", path("sock"), tcp=False, unix=path("sock")) as gateway:
        tap.ok(forwards(gateway), "it stores")
        tap.is_(read(c.node(0), VALUES), VALUES, "in the cluster")
        tap.ok(wait_until(lambda: len(listed(c.node(1))) == 1), "and is listed")


def keys_certificates_and_logins_work():
    authority = certs.Authority()
    issued = authority.issue("magpie")
    peer = ["--peer-cert=" + issued.cert, "--peer-key=" + issued.key, "--peer-ca=" + authority.cert]
    for name in "0", "other":
        subprocess.run([CTL, "keys", "new", path(name)], check=True)
    for name in "1", "gateway":
        shutil.copy(path("0"), path(name))
    with open(path("users"), "w") as users:
        users.write("app:secret\n")
    own = [*peer, "--cluster-keys=" + path("gateway")]
    with Cluster(2, *peer, cluster_keys=path("%d")) as c:
        with c.gateway(*own, "--node-id=web-1") as gateway:
            tap.ok(forwards(gateway), "a gateway with key and certificate forwards")
            gateway.proc.send_signal(signal.SIGSTOP)
            code, text = c.node(0).ctl("keys", "rotate", "--wait", "1")
            gateway.proc.send_signal(signal.SIGCONT)
            tap.ok(code != 0 and "web-1 has different keys" in text, "a frozen one is named", text)
            with Verifier(gateway, dict(VALUES)):
                code, text = c.node(0).ctl("keys", "rotate")
                tap.is_(code, 0, "the keys are rotated: " + text.splitlines()[-1])
        with c.gateway(*own, "-Y", path("users"), "-Z", "-o",
                       "ssl_chain_cert=%s,ssl_key=%s" % (issued.cert, issued.key)) as gateway, \
                Conn(issued.connect(gateway.port, authority)) as conn:
            tap.is_(conn.set(b"login", b"app secret"), b"STORED\r\n", "a login under TLS")
            tap.ok(wait_until(lambda: conn.get(next(iter(VALUES))) == b"first"),
                   "the next process reads with the key that the last one has saved")
            with Conn(issued.connect(gateway.port, authority)) as stranger:
                tap.ok(stranger.ask(b"get key\r\n").startswith(b"CLIENT_ERROR"), "no login")
        for name, args in (("another key", [*peer, "--cluster-keys=" + path("other")]),
                           ("no certificate", own[-1:]), ("no key", [])):
            with c.gateway(*args) as gateway:
                tap.ok(gateway.logs("cannot get the ring"), name + ": the log says so")
                tap.is_(set(read(gateway, VALUES).values()), {None}, "and nothing is read")


def another_installation_is_refused():
    with Cluster(2, installation="production") as c, \
            c.gateway("--installation=staging") as gateway:
        store(c.node(0), VALUES)
        tap.ok(gateway.logs("another cluster or installation"), "the log says why")
        tap.is_(set(read(gateway, VALUES).values()), {None}, "nothing is read")


def gateways_leave_descriptors_to_clients():
    """The hard limit leaves 100 descriptors to gateways, and each of these wants 64."""
    port, = free_ports(1)
    args = ["--weight=0", "--join=127.0.0.1:%d" % port, "-t", "64"]
    with Node(0, "--cluster=yes", "--cluster-port=%d" % port, "-c", "100", "-t", "1",
              under=["prlimit", "--nofile=300"]) as node, Node(-1, *args) as first:
        tap.ok(forwards(first), "the first gateway fits")
        with Node(-1, *args), contextlib.ExitStack() as stack:
            tap.ok(node.logs("gateways have 100 connections, which is the limit"), "the log")
            conns = [stack.enter_context(node.conn()) for _ in range(80)]
            tap.is_({conn.set(b"key", b"x") for conn in conns}, {b"STORED\r\n"}, "clients work")


if __name__ == "__main__":
    program_exists()
    certs.program_exists()
    tap.run([gateways_come_and_go_without_a_trace, clients_notice_no_death,
             copy_leaves_before_the_reply, idle_gateway_takes_under_10_mb,
             operators_commands_reach_the_cluster, refusal_of_a_node_is_logged,
             without_nodes_reads_miss_and_writes_fail,
             unix_socket_serves_the_cluster, keys_certificates_and_logins_work,
             another_installation_is_refused, gateways_leave_descriptors_to_clients])
