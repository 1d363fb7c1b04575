#!/usr/bin/python3
"""HTTP requests that wait until a timeout ends them."""

import contextlib
import os
import select
import socket
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from server import DEADLINE, REFERENCE, Server, program_exists  # noqa: E402
from web import ask, port_of, status  # noqa: E402


def large_bodies_wait_for_room(s):
    """Four bodies that have begun take all the room."""
    value = os.urandom(1000000)
    status(s, "POST", "/set?key=big", value)
    held = [socket.create_connection(("127.0.0.1", port_of(s)), DEADLINE) for _ in range(8)]
    for sock in held:
        sock.sendall(b"POST /set?key=held HTTP/1.1\r\nHost: localhost\r\n"
                     b"Content-Length: 2097152\r\n\r\n" + bytes(140000))
    tap.is_(status(s, "GET", "/health"), 200, "small requests go on")
    refused = select.select(held, [], [], DEADLINE)[0]
    tap.ok(refused and refused[0].recv(100).startswith(b"HTTP/1.1 503"), "others wait, and give up")
    for sock in held:
        sock.close()
    raw = ask(s, "GET", "/get/big", headers={"Accept": "application/octet-stream"})
    tap.ok(raw[::2] == (200, value), "the room returns", raw[0])


def stalled(s):
    """A stalled request delays no other client, and is closed after a while."""
    start = time.monotonic()
    socks = [socket.create_connection(("127.0.0.1", port_of(s)), DEADLINE) for _ in range(20)]
    for number, sock in enumerate(socks):
        sock.sendall((b"GET /health", b"PUT /put HTTP/1.1\r\nHost: localhost\r\n"
                                      b"Content-Length: 9\r\n\r\n{")[number % 2])
    tap.is_(status(s, "GET", "/health"), 200, "others are served")
    for sock in socks:
        with contextlib.suppress(ConnectionResetError):
            while sock.recv(4096):
                pass
        sock.close()
    tap.ok(time.monotonic() - start > 5, "half a request is closed, but not before 5 s")


if __name__ == "__main__":
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached has no HTTP")
    with Server("--http=127.0.0.1:0") as node:
        tap.guarded(large_bodies_wait_for_room, node)
        tap.guarded(stalled, node)
    tap.done()
