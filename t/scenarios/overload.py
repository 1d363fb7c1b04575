#!/usr/bin/python3
"""Overloads nodes with slow networks, through a gateway. Needs root, ip, nft and tc."""

import concurrent.futures
import contextlib
import os
import re
import shutil
import socket
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import overloading  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster, poll, throttle  # noqa: E402
from network import Network  # noqa: E402
from server import Conn, program_exists  # noqa: E402

STORED = b"STORED\r\n"
SLOW = "root tbf rate %dmbit burst 96kb latency 10ms"


@contextlib.contextmanager
def slow_cluster(*options, mbit=40):
    """Yields three nodes, and a gateway with these options."""
    with contextlib.closing(Network(3)) as net, \
            Cluster(3, "-t", "1", hosts=net.hosts, under=[net.under(i) for i in range(3)],
                    node_id="n%d", replicas=3, write_levels="sess:=all,lock:=quorum",
                    peer_timeout="3s") as c, \
            c.gateway("-t", "1", *options, host="10.77.0.100") as gateway:
        c.serves()
        for i in range(3):
            net.shell(f"tc qdisc add dev port{i} {SLOW % mbit}")
            net.inside(i, f"tc qdisc add dev wire{i} {SLOW % mbit}")
        yield c, gateway


def findings(server):
    with server.conn() as conn:
        return conn.ask(b"stats findings\r\n", b"END\r\n").decode()


def bulk_writer_is_slowed_and_fails_no_lock():
    with slow_cluster() as (c, gateway), gateway.conn() as conn:
        poll(lambda: conn.set(b"lock:first", b"x") == STORED)
        pulled = c.total("copied_records")
        with overloading.writers(gateway, 1) as pages:
            poll(lambda: c.total("served") > 1000)
            replies = {conn.set(b"%s%d" % (prefix, n), b"x")
                       for n in range(50) for prefix in (b"sess:", b"lock:")}
            tap.is_(replies, {STORED}, "all sessions and locks are stored")
            tap.ok(poll(lambda: "throttled" in findings(gateway)), "the gateway reports it")
            said = findings(gateway)
            tap.ok(re.search(r"commands for n\d is full; 10\.77\.0\.100 sends most", said),
                   "with the node and the client", said)
        tap.is_(pages, {STORED}, "the writer gets no error")
        c.agree()
        tap.is_(c.total("copied_records"), pulled, "no node compares its replicas")


def clients_that_give_up_are_refused_until_they_stop():
    with slow_cluster() as (_, gateway), gateway.conn() as conn:
        with overloading.writers(gateway, 8, timeout=1) as pages:
            tap.ok(poll(lambda: overloading.OVERLOADED in pages), "writes fail at once")
            tap.ok("overloaded" in findings(gateway), "the gateway reports it")
            tap.is_(conn.set(b"sess:1", b"x"), STORED, "a session is stored")
        tap.ok(poll(lambda: "overloaded" not in findings(gateway)), "the finding ends")
        conn.send(overloading.sets(200))
        tap.is_({conn.line() for _ in range(200)}, {STORED}, "a pipeline is no longer refused")


def receive_limit(node, conn, name):
    """Returns rb, the node's buffer for the connection, or rcv_ssthresh, its window."""
    conn.ask(b"mn\r\n")
    said = subprocess.run(["nsenter", "-t", str(node.pid), "-n", "ss", "-tminH", "dport",
                           str(conn.sock.getsockname()[1])], capture_output=True, check=True)
    return int(re.search(rb"\b%s:?(\d+)" % name, said.stdout)[1])


def has_wide_window(node, conn):
    """True if the window exceeds 64 KiB, which also needs a window scale."""
    conn.set(b"large", overloading.VALUE * 10)
    return receive_limit(node, conn, b"rcv_ssthresh") > 1 << 16


def clients_that_flood_a_node_get_small_buffers_until_they_stop():
    if tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (5, 15):
        tap.skip("small buffers", "needs Linux 5.15")
        return
    with slow_cluster() as (c, _), contextlib.ExitStack() as stack:
        node, keys = c.node(0), [b"old:%d" % n for n in range(60)]
        early = stack.enter_context(node.conn())
        tap.is_({early.set(key, b"x") for key in keys}, {STORED}, "the keys are stored")

        def small_connection():
            conn = stack.enter_context(node.conn())
            return receive_limit(node, conn, b"rb") < 16384 and conn

        with overloading.writers(node, 16, timeout=1):
            late = poll(small_connection)
            tap.ok(late, "a new connection has a small buffer")
            tap.ok("writes_slowed" in findings(node), "the node reports it")
            for key in keys:
                with node.socket() as sock:
                    sock.sendall(b"delete %s noreply\r\n" % key)
        tap.ok(poll(lambda: not any(map(early.get, keys))), "all deletes take effect")
        tap.ok(poll(lambda: "writes_slowed" not in findings(node)), "the finding ends")
        tap.ok(poll(lambda: has_wide_window(node, late)), "the connection's window grows")
        with node.conn() as conn:
            tap.ok(poll(lambda: has_wide_window(node, conn)), "so does that of a new one")


def writers_that_starve_the_links_wait_for_the_copies():
    with slow_cluster(mbit=20) as (c, _), contextlib.ExitStack() as stack:
        floods = [stack.enter_context(overloading.writers(c.node(i), 16)) for i in range(3)]
        tap.ok(poll(lambda: any("writes_slowed" in findings(c.node(i)) for i in range(3))),
               "a node finds that its network is full")
        tap.ok(not any(overloading.OVERLOADED in pages for pages in floods),
               "before it has refused a write")


def deletes_outlast_their_connection():
    ca = certs.Authority()
    cert, key = ca.issue("gateway")[:2]
    for name, options in (("plain", ()), ("TLS", ("-Z", f"-ossl_chain_cert={cert},ssl_key={key}"))):
        with slow_cluster(*options) as (c, gateway), c.conn() as direct:
            def connect(name=name, gateway=gateway):
                sock = gateway.socket()
                return Conn(certs.context().wrap_socket(sock) if name == "TLS" else sock)

            keys = [b"old:%d" % n for n in range(600)]
            with connect() as conn:
                poll(lambda conn=conn: conn.set(b"k", b"v") == STORED)
                conn.send(b"".join(b"set %s 0 0 1\r\nx\r\n" % key for key in keys))
                tap.is_({conn.line() for _ in keys}, {STORED}, name + ": the keys are stored")
                for node in range(3):
                    c.pause(node)
                conn.send(b"".join(b"delete %s\r\n" % key for key in keys * 4) +
                          b"set last 0 0 1 noreply\r\ny\r\n")
            for node in range(3):
                c.resume(node)
            tap.ok(poll(lambda direct=direct: direct.get(b"last")), name + ": the last write runs")
            tap.ok(poll(lambda direct=direct, keys=keys: not any(map(direct.get, keys))),
                   name + ": and all deletes")


def quiet_writes_of_closed_clients_outlast_max_connections():
    with slow_cluster("-c", "100") as (c, gateway), c.conn() as direct:
        with gateway.conn() as conn:
            poll(lambda: conn.set(b"k", b"v") == STORED)
        keys = [b"page:%d" % n for n in range(600)]
        for key in keys:
            with gateway.socket() as sock:
                sock.sendall(b"set %s 0 0 30000 noreply\r\n%s\r\n" % (key, overloading.VALUE))
            if key == keys[90]:  # until a command has waited, clients above the limit are refused
                with gateway.conn() as conn:
                    poll(lambda conn=conn: conn.stats(b"cluster")["overload_waits"] != "0")
        tap.ok(poll(lambda: all(map(direct.get, reversed(keys)))), "all values are stored")
        with gateway.conn() as conn:
            tap.ok(int(conn.stats()["listen_disabled_num"]) > 0, "the limit was reached")


def stop_waits_for_quiet_writes():
    with slow_cluster() as (c, gateway), c.conn() as direct:
        with gateway.conn() as conn:
            poll(lambda: conn.set(b"k", b"v") == STORED)
        keys = [b"page:%d" % n for n in range(1200)]
        for first in range(0, len(keys), 2):
            with gateway.socket() as sock:
                sock.sendall(b"".join(b"set %s 0 0 30000 noreply\r\n%s\r\n" %
                                      (key, overloading.VALUE) for key in keys[first:first + 2]))
        with gateway.conn() as conn:
            conn.ask(b"mn\r\n")
        gateway.proc.terminate()
        tap.is_(gateway.proc.wait(70), 0, "the gateway stops")
        tap.ok(poll(lambda: all(map(direct.get, reversed(keys)))), "all values are stored")


def tls_handshakes_that_queue_lose_no_delete():
    cert, key = certs.Authority().issue("gateway")[:2]
    keys, sent, context = [b"k%d" % n for n in range(300)], [], certs.context()

    def delete(name):
        with contextlib.suppress(OSError), context.wrap_socket(gateway.socket()) as sock:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            sock.sendall(b"delete %s\r\n" % name)
            sent.append(name)
            overloading.reset(sock)

    with Cluster(1) as c, c.conn() as direct, \
            c.gateway("-t", "1", "-Z", f"-ossl_chain_cert={cert},ssl_key={key}") as gateway:
        with Conn(context.wrap_socket(gateway.socket())) as conn:
            poll(lambda: conn.set(b"k", b"v") == STORED)
        tap.is_({direct.set(name, b"old") for name in keys}, {STORED}, "the keys are stored")
        with concurrent.futures.ThreadPoolExecutor(len(keys)) as pool, \
                throttle(gateway.proc, stopped=0.3, running=0.003):
            list(pool.map(delete, keys))
        tap.ok(sent and poll(lambda: not any(map(direct.get, sent))), "all sent deletes have run")


def storm_of_connections_is_reported_and_ends():
    with Cluster(1, "-t", "1") as c, c.conn() as conn:
        def is_reported():
            return b"connection_storm" in conn.ask(b"stats findings\r\n", b"END\r\n")

        with c.throttled(0, stopped=0.1, running=0.002), overloading.storm(c.node(0)):
            tap.ok(poll(is_reported), "the node reports it")
        tap.ok(poll(lambda: not is_reported()), "the finding ends")
        tap.is_(c.node(0).once(b"mn\r\n"), b"MN\r\n", "a new client is served")


if __name__ == "__main__":
    program_exists()
    if os.geteuid() != 0 or not all(map(shutil.which, ("ip", "nft", "tc"))):
        tap.skip_all("needs root, ip, nft and tc")
    tap.run([bulk_writer_is_slowed_and_fails_no_lock,
             clients_that_give_up_are_refused_until_they_stop,
             clients_that_flood_a_node_get_small_buffers_until_they_stop,
             writers_that_starve_the_links_wait_for_the_copies,
             deletes_outlast_their_connection,
             quiet_writes_of_closed_clients_outlast_max_connections,
             stop_waits_for_quiet_writes, tls_handshakes_that_queue_lose_no_delete,
             storm_of_connections_is_reported_and_ends])
