#!/usr/bin/python3
"""Tests stats, INFO and DBSIZE through a gateway."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import packets  # noqa: E402
import resp  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from cluster import AGREE, Cluster  # noqa: E402
from gateway_checks import VALUES, forwards  # noqa: E402
from server import program_exists, wait_until  # noqa: E402

PORTS = ("--resp-port=-1", "--http=127.0.0.1:0")
COUNTS = ["cmd_get", "cmd_set", "cmd_touch", "cas_badval",
          *(f"{name}_{result}" for name in ("get", "touch", "delete", "incr", "decr", "cas")
            for result in ("hits", "misses"))]
REQUESTS = {
    "text": b"set a 5 99 1\r\n1\r\nget a no a\r\ngets no\r\ngat 99 a no\r\ntouch a 9\r\n"
            b"touch no 9\r\nincr a 1\r\ndecr a 1\r\ndecr no 1\r\nadd a 0 0 1\r\n1\r\n"
            b"cas a 0 0 1 1\r\n1\r\ncas no 0 0 1 1\r\n1\r\ndelete a\r\ndelete a\r\n"
            b"set a 0 0 1 noreply\r\n1\r\n",
    "noreply": b"".join(b"%b noreply\r\n" % (line % key) for key in (b"a", b"no", b"no")
                        for line in (b"incr %b 1", b"decr %b 1", b"touch %b 9", b"delete %b")) +
               b"cas no 0 0 1 1 noreply\r\n1\r\nget no\r\n",
    "multiget": b"get %b no\r\n" % b" ".join(VALUES),
    "meta": b"ms a 1 q\r\n1\r\nmg a v\r\nmg a\r\nmg no v q\r\nmg no\r\nmg a T9\r\nma a MD\r\n"
            b"ma no\r\nms a 1 C1\r\n1\r\nmd a\r\nmd a\r\n",
    "binary": packets.store("set", b"a", b"1") + packets.packet("get", b"a") +
              packets.packet("getkq", b"no") + packets.packet("get", b"no") +
              packets.count("incr", b"a") + packets.packet("delete", b"a") * 2,
    "long values": b"set a 0 0 300000\r\n%b\r\n" % bytes(300000) + b"get a\r\n" * 9,
}
REDIS = ["SET a 1 EX 99", "GET a", "MGET a no a", "INCR a", "DECRBY a 2", "EXPIRE no 9", "EXISTS a",
         "MULTI", "GET a", "DEL a", "MGET a a", "SET a 2", "GET a", "EXEC", "MSET a 1 b 2",
         "DEL a b no", "HELLO 3", "GET no"]


def stats(server, group=b""):
    with server.conn() as conn:
        return conn.stats(group)


def counts(*servers):
    rows = [stats(server) for server in servers]
    return {name: sum(int(one[name]) for one in rows) for name in COUNTS}


def gateway_counts_as_the_primaries_do(**settings):
    with Cluster(2, **settings) as c, c.gateway(*PORTS) as gateway:
        def check(name):
            tap.is_(counts(gateway), counts(*c.running()), name)

        tap.ok(forwards(gateway), "the gateway forwards")
        for server in (gateway, *c.running()):
            server.once(b"stats reset\r\n")
        for name, request in REQUESTS.items():
            gateway.once(request)
            check(name)
        with gateway.conn() as conn:
            conn.set(b"kept", bytes(9000))
            tap.ok(wait_until(lambda: conn.get(b"kept") and gateway.figure("same_reads") > 20),
                   "it keeps a value")
        check("kept values")
        with resp.connect(resp.port_of(gateway)) as conn:
            for line in REDIS:
                resp.ask(conn, *line.encode().split())
            check("Redis")
            misses = counts(gateway)["get_misses"]
            tap.ok(b"keyspace_misses:%d\r" % misses in resp.ask(conn, b"INFO"), "INFO")
        rows = {a.key: a.value for a in packets.answers(gateway.once(packets.packet("stat")))}
        tap.is_(int(rows[b"get_misses"]), misses, "binary stats")
        metrics = web.ask(gateway, "GET", "/metrics")[2].decode()
        for line in ('commands_total{command="get"} 0', "items 0", "memory_limit_bytes 67108864"):
            tap.ok(f"\nmagpie_{line}\n" in metrics, "/metrics has nothing twice: " + line)


def gateway_counts_replies_that_waited_for_replicas():
    gateway_counts_as_the_primaries_do(write_level="all")


def dbsize_counts_each_key_once():
    with Cluster(3, write_level="all") as c, c.gateway(*PORTS) as gateway, \
            resp.connect(resp.port_of(gateway)) as conn:
        def size():
            return int(resp.ask(conn, b"DBSIZE")[1:])

        c.rest()
        tap.ok(forwards(gateway), "the gateway forwards")
        keys = len(VALUES) + 5
        conn.send(b"".join(b"SET new%d x\r\nDBSIZE\r\n" % i for i in range(5)))
        tap.is_([resp.answer(conn) for _ in range(10)][1::2],
                [b":%d\r\n" % (keys - 4 + i) for i in range(5)], "DBSIZE follows each write")
        tap.ok(b"db0:keys=%d," % keys in resp.ask(conn, b"INFO"), "INFO keyspace")
        tap.is_([int(stats(gateway)[name]) for name in ("curr_items", "bytes", "limit_maxbytes")],
                [keys, c.stat("bytes"), c.stat("limit_maxbytes")], "stats")
        tap.is_(int(stats(gateway, b"totals")["items"]), 2 * keys, "stats totals")
        c.pause(2)
        tap.is_(size(), keys, "a silent node keeps its last figures")
        c.kill(2)
        tap.ok(wait_until(lambda: gateway.figure("acting") == 2 and size() == keys, AGREE),
               "replicas stand in for a dead node", size())
        resp.ask(conn, b"FLUSHALL")
        tap.is_(size(), 0, "a flush leaves none")
        gateway.ctl("config", "set", "--all", "flush_enabled=no")
        tap.is_(gateway.once(b"flush_all\r\n"), b"CLIENT_ERROR flush_all not allowed\r\n",
                "the nodes' refusal of a flush is passed on")


if __name__ == "__main__":
    program_exists()
    tap.run([gateway_counts_as_the_primaries_do, gateway_counts_replies_that_waited_for_replicas,
             dbsize_counts_each_key_once])
