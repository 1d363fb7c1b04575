#!/usr/bin/python3
"""Tests pools with refill on real processes with several threads, in all protocols."""

import concurrent.futures
import contextlib
import http.client
import json
import os
import sys
import tempfile
import threading

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import packets  # noqa: E402
import resp  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from cluster import Cluster, Node, poll  # noqa: E402
from server import DEADLINE, program_exists  # noqa: E402

PORTS = ("-t", "3", "--resp-port=-1", "--http=127.0.0.1:0")
READERS = 8
VALUE = b"computed"


@contextlib.contextmanager
def pools_file(line):
    with tempfile.NamedTemporaryFile("w") as pools:
        print(line, file=pools, flush=True)
        yield pools.name


def reader(stack, server, protocol):
    """Returns a function that reads a key on a connection of its own. It tells if that hit."""
    if protocol == "http":
        conn = http.client.HTTPConnection("127.0.0.1", web.port_of(server), timeout=DEADLINE)
        stack.callback(conn.close)
        return lambda key: web.status(server, "GET", "/get/" + key.decode(), conn=conn) == 200
    if protocol == "redis":
        conn = stack.enter_context(resp.connect(resp.port_of(server)))
        return lambda key: VALUE in resp.ask(conn, b"MGET", b"other", key)
    conn = stack.enter_context(server.conn())

    def binary(key):
        conn.send(packets.packet("getk", key))
        return VALUE in conn.exact(int.from_bytes(conn.exact(24)[8:12], "big"))

    return {"text": lambda key: VALUE in conn.ask(b"get other %b\r\n" % key, b"END\r\n"),
            "meta": lambda key: VALUE in conn.ask(b"mg %b v f q\r\nmn\r\n" % key, b"MN\r\n"),
            "binary": binary}[protocol]


def computations(servers, protocol, key):
    """All readers ask for the key, which is stored after that. Returns how many missed."""
    asked = threading.Semaphore(0)

    def read_once(read):
        asked.release()
        return read(key)

    with contextlib.ExitStack() as stack, concurrent.futures.ThreadPoolExecutor(READERS) as pool:
        first, *others = [reader(stack, servers[i % len(servers)], protocol)
                          for i in range(READERS)]
        tap.ok(not first(key) and not first(key), protocol + ": a reader never waits for itself")
        reads = [pool.submit(read_once, read) for read in others]
        for _ in others:
            asked.acquire()
        concurrent.futures.wait(reads, timeout=0.05)  # the computation
        servers[-1].once(b"set %b 0 0 %d\r\n%b\r\n" % (key, len(VALUE), VALUE))
        return 1 + sum(not read.result() for read in reads)


def reads_after_a_close(servers, protocol, key):
    """The clocks are paused, so only the end of a claim ends a wait."""
    for server in servers * 3:
        with contextlib.ExitStack() as stack:
            tap.ok(not reader(stack, server, protocol)(key), protocol + ": no wait after a close")


def all_protocols_compute_once(servers):
    with contextlib.ExitStack() as stack:
        for server in servers:
            stack.enter_context(server.clock_paused())
        for protocol in ("text", "meta", "binary", "redis", "http"):
            tap.is_(computations(servers, protocol, b"page:" + protocol.encode()), 1, protocol)
            reads_after_a_close(servers, protocol, b"page:flag:" + protocol.encode())


def single_server_computes_once():
    with pools_file("pages prefix=page: refill=300ms") as pools, \
            Node(0, *PORTS, "--pools-file=" + pools) as server:
        all_protocols_compute_once([server])
        with server.conn() as first, server.conn() as second:
            first.get(b"page:never")
            tap.is_(second.get(b"page:never"), None, "a wait ends without a write")
        row = next(pool for pool in json.loads(server.ctl("pools", "--json")[1])["pools"]
                   if pool["name"] == "pages")
        tap.is_(row["misses"], 5 * 5 + 2, "each read counts once")
        tap.ok(row["refill_saved"] > 0 and row["refill_in_vain"] <= 1, "the figures", row)
        tap.ok("SAVED" in server.ctl("pools")[1], "pools shows them")


def node_and_gateways_compute_once():
    with pools_file("pages prefix=page: refill=300ms near=1s") as pools, \
            Cluster(1, *PORTS, pools_file=pools) as c, \
            c.gateway(*PORTS) as one, c.gateway(*PORTS) as two:
        for gateway in (one, two):
            tap.ok(poll(lambda g=gateway: all(g.once(b"set other 0 0 1\r\nx\r\n") == b"STORED\r\n"
                                              for _ in range(6))), "each thread forwards")
        all_protocols_compute_once([one, c.node(0), two])


def gateway_of_a_tenant_computes_once():
    """Its HTTP requests share no connection to the workers."""
    with pools_file("pages prefix=page: prefix=other refill=300ms users=shop") as pools, \
            Cluster(1, pools_file=pools) as c, c.gateway(*PORTS, "--tenant=shop") as gateway:
        tap.ok(poll(lambda: all(gateway.once(b"set other 0 0 1\r\nx\r\n") == b"STORED\r\n"
                                for _ in range(6))), "each thread forwards")
        with c.node(0).clock_paused():
            tap.is_(computations([gateway], "http", b"page:1"), 1, "one computation")


def gateway_with_a_prefix_answers_under_the_sent_key():
    with pools_file("pages prefix=shop:page: refill=50ms") as pools, \
            Cluster(1, pools_file=pools) as c, c.gateway("--key-prefix=shop:") as gateway, \
            gateway.conn() as first, gateway.conn() as second:
        for conn in (first, second):
            tap.ok(poll(lambda conn=conn: conn.set(b"other", b"x") == b"STORED\r\n"), "it forwards")
        for conn in (first, second):
            tap.is_(conn.ask(b"mg page:1 v k O5\r\n"), b"EN kpage:1 O5\r\n", "a miss")
        tap.is_(first.stats()["get_misses"], "2", "the gateway counts both")


if __name__ == "__main__":
    program_exists()
    tap.run([single_server_computes_once, node_and_gateways_compute_once,
             gateway_of_a_tenant_computes_once, gateway_with_a_prefix_answers_under_the_sent_key])
