#!/usr/bin/python3
"""A forwarded command and its error count once in "stats apps", in every protocol."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import packets  # noqa: E402
import resp  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster, free_ports, poll  # noqa: E402
from server import program_exists  # noqa: E402

KEYS = [b"k%d" % i for i in range(20)]
GET, SET, INCR = 0, 1, 5


def text(conn, key):
    conn.get(key)
    conn.set(key, b"text")
    conn.ask(b"incr %s 1\r\n" % key)


def large(conn, key):
    conn.set(key, b"x" * 500000)
    conn.get(key)
    conn.ask(b"incr %s 1\r\n" % key)


def meta(conn, key):
    for line in b"ms %s 1\r\nx", b"mg %s", b"ma %s":
        conn.ask(line % key + b"\r\n")


def binary(conn, key):
    for part in packets.store(SET, key, b"x"), packets.packet(GET, key), packets.count(INCR, key):
        conn.send(part)
        packets.read(conn)


def redis(conn, key):
    for words in (b"SET", key, b"x"), (b"GET", key), (b"INCR", key):
        resp.ask(conn, *words)


def totals(c):
    with c.conn(0) as one, c.conn(1) as other:
        rows = one.stats(b"apps"), other.stats(b"apps")
    return [sum(int(row[name]) for row in rows) for name in ("count", "errors")]


def check(c, server, port, send):
    commands, errors = totals(c)
    with resp.connect(port) if send is redis else server.conn() as conn:
        for key in KEYS:
            send(conn, key)
    wanted = [commands + 3 * len(KEYS), errors + len(KEYS)]
    poll(lambda: totals(c)[0] >= wanted[0])
    tap.is_(totals(c), wanted, f"{send.__name__} through process {server.index}")


def each_command_counts_once_at_the_default_level():
    ports = free_ports(2)
    with Cluster(1) as c:
        node = c.node(c.add(resp_port=ports[0]))
        c.agree()
        with c.gateway(f"--resp-port={ports[1]}") as gateway:
            poll(lambda: gateway.ctl("sync-status")[0] == 0)
            for send in text, large, meta, binary, redis:
                check(c, node, ports[0], send)
                check(c, gateway, ports[1], send)


if __name__ == "__main__":
    program_exists()
    tap.run([each_command_counts_once_at_the_default_level])
