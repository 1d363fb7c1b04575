#!/usr/bin/python3
"""Tests requests beside one that takes long: a huge value, or a primary that does not answer."""

import os
import random
import select
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from server import program_exists  # noqa: E402
from udp_client import Udp  # noqa: E402


def huge():
    """20 MiB, with small requests beside it."""
    with Cluster(3, "-I", "32m", "-m", "256") as c:
        value = random.Random(20).randbytes(20 << 20)
        key, small = c.keys_of(1, 2, b"huge")
        with c.conn(0) as conn, c.conn(0) as beside, c.conn(2) as reader:
            tap.is_(conn.set(key, value), b"STORED\r\n", "20 MiB through another node")
            conn.send(b"get %s\r\n" % key)
            answered = [beside.set(small, b"%d" % i) for i in range(20)]
            tap.is_(set(answered), {b"STORED\r\n"}, "small requests to the same node meanwhile")
            head = conn.line()
            tap.is_(head, b"VALUE %s 0 %d\r\n" % (key, len(value)), "20 MiB come back")
            tap.ok(conn.exact(len(value)) == value, "as they were")
            tap.is_(conn.exact(7), b"\r\nEND\r\n", "and the end")
            tap.ok(reader.get(key) == value, "through the third node too")
            tap.is_(reader.ask(b"append %s 0 0 3\r\nend\r\n" % key), b"STORED\r\n", "append to it")
            reader.send(b"mg %s v s\r\n" % key)
            tap.is_(reader.line(), b"VA %d s%d\r\n" % ((len(value) + 3,) * 2), "by meta")
            tap.ok(reader.exact(len(value) + 5) == value + b"end\r\n", "and all of it")
        with c.conn(2) as conn:  # a client that disconnects midway leaves nothing behind
            conn.send(b"set %s 0 0 %d\r\n" % (small, 1 << 20) + b"x" * 500000)
        with c.conn(2) as conn:
            conn.send(b"get %s\r\n" % key)
            conn.exact(1000)
        with c.conn(2) as conn:
            tap.is_(conn.get(small), b"19", "half a value is not stored")
            tap.is_(conn.set(small, b"more"), b"STORED\r\n", "and the node goes on")


def silent_owner_delays_only_its_udp_socket():
    """A silent primary delays the requesting UDP socket for a while, and nothing else."""
    with Cluster(3, "-U", "-1", "-t", "1", peer_timeout="3s", replicas=1) as c:
        key, = c.keys_of(2, 1, b"slow")
        first, second = (Udp(c.node(0).ports["UDP INET"][0]) for _ in range(2))
        other = Udp(c.node(1).ports["UDP INET"][0])
        c.pause(2)
        for udp in (first, other):
            udp.send(b"get %s\r\nmn\r\n" % key)
        second.send(b"mn\r\n")
        with c.conn(0) as conn:
            tap.is_(conn.ask(b"mn\r\n"), b"MN\r\n", "connections do not wait")
        tap.is_(other.until(b"MN\r\n"), b"END\r\nMN\r\n", "the answer comes after peer_timeout")
        tap.is_(second.until(b"MN\r\n"), b"MN\r\n", "another datagram is answered")
        tap.ok(select.select([first.sock], [], [], 0)[0], "but only after the first")
        tap.is_(first.until(b"MN\r\n"), b"END\r\nMN\r\n", "which is a miss")
        for udp in (first, second):
            udp.send(b"get %s\r\nmn\r\n" % key)
        tap.is_(c.leave(0), 0, "a node ends while datagrams wait")


if __name__ == "__main__":
    program_exists()
    tap.run([huge, silent_owner_delays_only_its_udp_socket])
