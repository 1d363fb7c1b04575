#!/usr/bin/python3
"""Clients that read slowly do not keep the memory from the others."""

import os
import socket
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from server import REFERENCE, Server, program_exists, wait_until  # noqa: E402

STORED = b"STORED\r\n"


def start_readers(s, c, count, value):
    """Connections that each have received the first line of a value of their own."""
    readers = []
    for i in range(count):
        if c.set(b"k%d" % i, value) != STORED:
            break
        readers.append(s.conn())
        readers[-1].send(b"get k%d\r\n" % i)
        readers[-1].sock.recv(1, socket.MSG_PEEK)
    return readers


def is_whole(reader, value):
    """Reads the reply to its end, and closes."""
    with reader:
        return reader.line().startswith(b"VALUE") and \
            reader.exact(len(value) + 7) == value + b"\r\nEND\r\n"


def slow_readers_do_not_block_writes():
    """The values in flight exceed the cache: the kernel takes them."""
    value = os.urandom(900000)
    with Server("-m", 16) as s, s.conn() as c:
        readers = start_readers(s, c, 30, value)
        tap.is_(len(readers), 30, "no write is refused")
        tap.ok(all([is_whole(r, value) for r in readers]), "each reader gets its value")


def only_stalled_readers_are_closed():
    """A Unix socket takes little, so memory does run out."""
    value = os.urandom(1000000)
    with tempfile.TemporaryDirectory() as folder, \
            Server("-m", 8, "-t", 1, "-s", folder + "/s", tcp=False, unix=folder + "/s") as s, \
            s.conn() as c:
        slow, *stalled = start_readers(s, c, 20, value)
        tap.ok(len(stalled) < 19, "writes fail")
        with s.clock_paused():
            for second in (1, 2, 3):  # a client is stalled after more than two
                # It reads more than the socket holds, so the server sees it make progress.
                slow.have = slow.exact(250000 * second) + slow.have
                c.wait_seconds(1)
            tap.ok(wait_until(lambda: c.set(b"new", value) == STORED), "then they work again")
        tap.ok(is_whole(slow, value), "the slow reader gets its value")
        tap.ok(not all([is_whole(r, value) for r in stalled]), "stalled readers are closed")


if __name__ == "__main__":
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached closes no stalled reader")
    tap.run([slow_readers_do_not_block_writes, only_stalled_readers_are_closed])
