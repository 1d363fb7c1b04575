#!/usr/bin/python3
"""Every command that finds its key counts as an access, so a full cache keeps the item."""

import os
import random
import socket
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import packets  # noqa: E402
import resp  # noqa: E402
import tap  # noqa: E402
from server import DEADLINE, REFERENCE, Conn, Server, program_exists  # noqa: E402

VALUE = b"v" * 1100

# The protocol, the request, and whether it counts.
TEXT = [("text", request, counts) for request, counts in [
    (b"add KEY 0 0 1\r\nx", True), (b"cas KEY 0 0 1 1\r\nx", True), (b"incr KEY 1", True),
    (b"append KEY 0 0 1\r\nx", True), (b"ms KEY 1 ME\r\nx", True), (b"ms KEY 1 C1\r\nx", True),
    (b"md KEY C1", True), (b"md KEY I", True), (b"ma KEY", True),
    (b"mg KEY u", False), (b"me KEY", False)]]
BINARY = [("binary", ("add", packets.store, b"x"), True), ("binary", ("incr", packets.count), True),
          ("binary", ("delete", lambda op, key: packets.packet(op, key, cas=1)), True)]
REDIS = [("redis", words, True) for words in [
    ("SETNX", "x"), ("SET", "x", "NX", "GET"), ("EXISTS",), ("TTL",), ("STRLEN",), ("INCR",),
    ("EXPIRE", 5000), ("EXPIRE", 5000, "XX"), ("PERSIST",)]]
ROWS = TEXT + BINARY + REDIS


def keys_of(row):
    """Each row has its own. Memory moves in pages, so they fill nearly three."""
    return [b"key:%d:%d" % (ROWS.index(row), i) for i in range(150)]


def use(conns, row):
    """Sends the row's request for each of its keys, and reads the replies."""
    protocol, request, _ = row
    write, read = {
        "text": (lambda key: request.replace(b"KEY", key) + b"\r\n", Conn.line),
        "binary": (lambda key: request[1](request[0], key, *request[2:]), packets.read),
        "redis": (lambda key: resp.encode(request[0], key, *request[1:]), resp.answer)}[protocol]
    keys = keys_of(row)
    conns[protocol].send(b"".join(map(write, keys)))
    for _ in keys:
        read(conns[protocol])


def write_megabyte(c, number):
    """Stores items that are never read, of the size of those under test."""
    noise = random.Random(number).randbytes(len(VALUE))
    c.ask(b"".join(b"set page:%d:%d 0 0 %d noreply\r\n%s\r\n" % (number, i, len(noise), noise)
                   for i in range(900)) + b"mn\r\n")


def used_items_outlast_three_turnovers():
    """No client ever fetches their values."""
    with Server("-m", 10, "-t", 1, "--resp-port=-1") as s, s.conn() as c, s.conn() as binary, \
            Conn(socket.create_connection((s.host, s.ports["RESP INET"][0]), DEADLINE)) as redis:
        for row in ROWS:
            for key in keys_of(row):
                c.set(key, VALUE)
        for number in range(30):
            write_megabyte(c, number)
            for row in ROWS:
                use({"text": c, "binary": binary, "redis": redis}, row)
        for row in ROWS:
            keys = keys_of(row)
            kept = sum(c.ask(b"mg %s s u\r\n" % key).startswith(b"HD s11") for key in keys)
            name = "%s %r" % (row[0], row[1][0] if row[0] == "binary" else row[1])
            if row[2]:
                tap.between(kept, len(keys) / 2, len(keys), name + " keeps the item")
            else:
                tap.between(kept, 0, len(keys) / 2, name + " only looks")


if __name__ == "__main__":
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached counts fewer commands")
    tap.run([used_items_outlast_three_turnovers])
