#!/usr/bin/python3
"""Exceeds those limits of doc/limits.md that take thousands of connections or much memory."""

import contextlib
import os
import re
import shutil
import socket
import sys
import tempfile
import threading
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import resp  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from crowds import MIB, crowd, disperse, grows, peaks, resident  # noqa: E402
from server import (  # noqa: E402
    DEADLINE, REFERENCE, SANITIZED, Conn, Server, program_exists, wait_until)

CROWD = 200 if SANITIZED else 2000  # concurrent hostile connections


def idle_partial_commands_cost_little():
    """Thousands of connections that stall in the middle of a command cost little and block no
    client."""
    with Server("-c", CROWD + 100) as s, s.conn() as c:
        before = resident(s)
        silent = crowd(s, CROWD // 2)
        slow = crowd(s, CROWD // 2, b"get ")
        tap.ok(wait_until(lambda: int(c.stats()["curr_connections"]) > CROWD),
               "%d connections that never end a command" % CROWD)
        for _ in range(3):  # a byte now and then
            for sock in slow:
                sock.sendall(b"x")
        tap.is_(c.set(b"a", b"1"), b"STORED\r\n", "others are served")
        grows(s, before, CROWD * 4096, "4 KiB for each at most")
        disperse(silent + slow)
    with Server("-o", "idle_timeout=1") as s:
        held = crowd(s, 20, b"get ")
        tap.ok(all(Conn(sock).closed() for sock in held), "idle_timeout closes them")
        tap.ok(wait_until(lambda: re.search(rb"STAT idle_kicks 2\d\r", s.once(b"stats\r\n"))),
               "idle_kicks counts")
        disperse(held)


def long_requests_wait_for_buffers():
    """The Redis protocol buffers whole values.  Four times the total arrive at the same time."""
    request = resp.encode(b"SET", b"k", b"v" * 1000000)
    with Server("--resp-port=-1") as s:
        before = resident(s)
        place = ("127.0.0.1", s.ports["RESP INET"][0])
        conns = [Conn(socket.create_connection(place, DEADLINE)) for _ in range(128)]
        half = threading.Barrier(len(conns))
        answers = []

        def upload(conn):
            conn.send(request[:100000])
            half.wait()
            for at in range(100000, len(request), 100000):
                conn.send(request[at:at + 100000])
            answers.append(conn.line())
            conn.close()
        threads = [threading.Thread(target=upload, args=(conn,)) for conn in conns]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        tap.is_(answers, [b"+OK\r\n"] * len(conns), "all values are stored")
        peaks(s, before, 44 * MIB, "within the total")
        tap.ok(SANITIZED or wait_until(lambda: resident(s) < before + 16 * MIB),
               "which returns to the system", resident(s) - before)


def unsent(s):
    """Bytes that the kernel has to send for a server."""
    with open("/proc/net/tcp") as lines:
        rows = [line.split() for line in lines][1:]
    return sum(int(row[4].partition(":")[0], 16) for row in rows
               if int(row[1].partition(":")[2], 16) == s.port)


def unread_replies_are_limited():
    """Small values are copied for a client that does not read, up to a limit."""
    asks, answer = 500, 3023
    with Server("-c", 3000) as s, s.conn() as c:
        c.set(b"a", b"v" * 3000)
        before = resident(s)
        held = crowd(s, 600, b"get a\r\n" * asks, window=4096)
        tap.ok(wait_until(lambda: int(c.stats()["response_obj_count"]) >= 600), "600 do not read")
        grows(s, before, 34 * MIB, "the total for buffers is kept")
        tap.ok(wait_until(lambda: unsent(s) < 600 * 320 * 1024), "and as much in the kernel",
               unsent(s))
        tap.is_(c.get(b"a"), b"v" * 3000, "others are served")
        got = 0
        while got < asks * answer:
            got += len(held[-1].recv(1 << 20))
        tap.is_(got, asks * answer, "a client that reads after all gets everything")
        disperse(held)


def clients_that_pin_all_memory_are_closed():
    """Partial values and unread replies pin items. A client is closed if it does that for long
    while no other client can store anything."""
    def recovers(name, held, s, c):
        """Whatever they keep, others can store again soon."""
        def stored():
            return all(c.set(b"z%d-%d" % (size, i), b"z" * size) == b"STORED\r\n"
                       for size in (100, 3000, 90000, 700000) for i in range(3 * MIB // size))
        tap.ok(wait_until(stored), name, c.stats()["store_no_memory"])
        disperse(held)

    with Server("-c", 3000) as s, s.conn() as c:
        held = [crowd(s, 1, b"set a%d 0 0 60000\r\nx" % i)[0] for i in range(2000)]
        recovers("2000 half values of 60 kB", held, s, c)
    # A Unix socket, because the kernel buffers some MB for a TCP client that does not read.
    path = os.path.join(tempfile.mkdtemp(prefix="magpie-t-"), "socket")
    with Server("-s", path, tcp=False, unix=path) as s, s.conn() as c:
        for i in range(1000):
            c.set(b"k%d" % i, b"v" * 60000)
        held = []
        for i in range(100):
            keys = b" ".join(b"k%d" % ((i * 10 + j) % 1000) for j in range(30))
            held += crowd(s, 1, b"get " + keys + b"\r\n")
        tap.ok(wait_until(lambda: int(c.stats()["response_obj_count"]) >= 100) and
               int(c.stats()["response_obj_bytes"]) < 2 * MIB,
               "unread values are sent from where they are stored", c.stats())
        recovers("100 clients that do not read their 2 MB", held, s, c)
    shutil.rmtree(os.path.dirname(path))


def watchers_and_prefixes_are_limited():
    """The memory for watchers and for prefix statistics is limited."""
    with Server() as s, s.conn() as c:
        watching = [s.conn() for _ in range(25)]
        said = [w.ask(b"watch evictions\r\n") for w in watching]
        full = b"WATCHER_TOO_MANY log watcher limit reached\r\n"
        tap.is_((said.count(b"OK\r\n"), said.count(full)), (20, 5), "20 may watch")
        for w in watching:
            w.close()
        tap.ok(wait_until(lambda: s.once(b"watch evictions\r\n").startswith(b"OK")),
               "others when they have gone")
        c.ask(b"stats detail on\r\n")
        before = resident(s)
        for i in range(0, 200000, 1000):
            gets = b"".join(b"get p%d:x\r\n" % j for j in range(i, i + 1000))
            c.ask(gets + b"mn\r\n", b"MN\r\n")
        c.ask(b"stats detail off\r\n")
        rows = c.ask(b"stats detail dump\r\n", b"END\r\n").count(b"PREFIX ")
        tap.between(rows, 60000, 65536, "prefixes of 200,000 are counted")
        grows(s, before, 32 * MIB, "in some MiB")


def idle_cluster_connections_block_no_join():
    """Idle connections and stalled handshakes at the cluster port do not keep nodes apart."""
    with Cluster(3) as c:
        c.kill(2)
        c.agree()
        goes_on, came = [True], [0]

        def besiege():
            held = []
            while goes_on[0]:
                for node in (c.node(0), c.node(1)):
                    held.append(socket.create_connection(("127.0.0.1", node.cluster_port)))
                    held[-1].sendall(b"\x16" if len(held) % 4 < 2 else b"M")
                    came[0] += 1
                if len(held) > 300:
                    held.pop(0).close()
                    held.pop(0).close()
                time.sleep(0.002)
            disperse(held)
        thread = threading.Thread(target=besiege)
        thread.start()
        try:
            tap.ok(wait_until(lambda: came[0] > 300), "hundreds hold the cluster port")
            c.start(2)
            c.agree()
            with c.node(2).conn() as k:
                tap.is_(k.set(b"a", b"1"), b"STORED\r\n", "a node joins all the same")
        finally:
            goes_on[0] = False
            thread.join()
        tap.note("%d connections" % came[0])


def endless_lines_are_closed_when_others_wait():
    """Without read_buf_mem_limit, the total for buffers is the limit."""
    with Server() as s, s.conn() as c:
        before, line = resident(s), b"get " + b"kkkkkkk " * (10 * MIB // 8)
        held = [s.socket() for _ in range(40)]
        senders = [threading.Thread(target=send_until_closed, args=(sock, line)) for sock in held]
        for thread in senders:
            thread.start()
        tap.ok(wait_until(lambda: "out of buffer memory; closed" in s.stderr()),
               "lines that never end are closed when others wait")
        peaks(s, before, 44 * MIB, "and the total is kept, apart from holes in the heap")
        tap.is_(c.set(b"a", b"1"), b"STORED\r\n", "others are served")
        for sock, thread in zip(held, senders):
            with contextlib.suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)
            thread.join()
        disperse(held)


def send_until_closed(sock, data):
    """The node may close the connection first."""
    with contextlib.suppress(OSError):
        sock.sendall(data)


if __name__ == "__main__":
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached has other limits")
    tap.run([idle_partial_commands_cost_little, long_requests_wait_for_buffers,
             unread_replies_are_limited, clients_that_pin_all_memory_are_closed,
             watchers_and_prefixes_are_limited, idle_cluster_connections_block_no_join,
             endless_lines_are_closed_when_others_wait])
