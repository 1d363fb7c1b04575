#!/usr/bin/python3
"""Tests that the data of a storage command without a valid length is never executed."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from gateway_checks import forwards  # noqa: E402
from server import Server, program_exists  # noqa: E402

FORMAT = b"CLIENT_ERROR bad command line format\r\n"
LINES = [b"%s a 0 0 -1" % word for word in (b"set", b"add", b"replace", b"append", b"prepend")] + [
    b"cas a 0 0 x 1", b"set a 0 0 2147483646", b"set a 0 0 4294967296", b"set a 0 0 1x noreply",
    b"set  0 0 13",  # an empty key leaves the line without a length
    b"set %s 0 0 x" % (b"k" * 251), b"ms a -1", b"ms a 2147483646 q", b"ms a T0", b"ms  13 T0",
    b"ms  13"]


def check(server, name):
    """The replies to earlier commands arrive, also if another node has their keys."""
    keys = [b"kept%d" % number for number in range(8)]
    stores = b"".join(b"set %s 0 0 1\r\nx\r\n" % key for key in keys)
    for line in LINES:
        said = server.once(stores + line + b"\r\ndelete kept0\r\n")
        tap.is_((said, server.once(b"mg kept0\r\n")),
                (b"STORED\r\n" * len(keys) + FORMAT, b"HD\r\n"), f"{name}: {line[:30].decode()}")
    tap.is_(server.once(b"ms a\r\nmn\r\n"), FORMAT + b"MN\r\n", f"{name}: ms with only a key")


def server_closes_after_an_invalid_length():
    with Server() as server:
        check(server, "alone")
        with server.conn() as conn:
            tap.is_(conn.ask(b"set a 0 0 -1\r\n"), FORMAT, "the error comes without the data")
            tap.ok(conn.closed(), "and the server closes first")


def nodes_and_gateways_close_after_an_invalid_length():
    with Cluster(2) as c, c.gateway() as gateway, c.gateway("--key-prefix=app:") as prefixing:
        tap.ok(forwards(gateway) and forwards(prefixing), "the gateways forward")
        check(c.node(0), "node")
        check(gateway, "gateway")
        check(prefixing, "gateway with key_prefix")


if __name__ == "__main__":
    program_exists()
    tap.run([server_closes_after_an_invalid_length,
             nodes_and_gateways_close_after_an_invalid_length])
