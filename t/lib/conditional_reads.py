"""Reads a key in all protocols through all nodes, for the tests of conditional reads."""

import socket

import packets
import resp
from server import Conn

SIZES = (1500, 20000, 300000)  # copied, pinned, and sent in chunks
SETTINGS = {"threads": 1, "resp_port": -1, "write_level": "all"}


def binary(node, key):
    with node.conn() as conn:
        conn.send(packets.packet("getk", key, opaque=7))
        return vars(packets.read(conn))


def redis(node, *words):
    with Conn(socket.create_connection((node.host, node.ports["RESP INET"][0]))) as conn:
        return resp.ask(conn, *words)


READS = {
    "get": lambda node, key: node.once(b"get %b\r\n" % key),
    "gets": lambda node, key: node.once(b"gets %b\r\n" % key),
    "multiget": lambda node, key: node.once(b"get none %b nothing\r\n" % key),
    "mg": lambda node, key: node.once(b"mg %b s v f c k\r\n" % key),
    "binary get": binary,
    "GET": lambda node, key: redis(node, "GET", key),
    "MGET": lambda node, key: redis(node, "MGET", "none", key),
}


def total(nodes, name):
    return sum(node.figure(name) for node in nodes)


def store(c, key, size, last):
    """Stores a value that differs from the others in its last byte only."""
    with c.conn() as conn:
        conn.set(key, last.rjust(size, b"."), flags=5)


def read_everywhere(c, read, key, size, last):
    """True if all nodes give the same reply, and it has that value."""
    replies = [repr(read(node, key)) for node in c.running()]
    return len(set(replies)) == 1 and last.rjust(size, b".").decode() in replies[0]
