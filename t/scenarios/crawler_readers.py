#!/usr/bin/python3
"""lru_crawler metadump to clients that do not keep up."""

import os
import re
import socket
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from dumps import STILL, complete, fill  # noqa: E402
from server import (  # noqa: E402
    DEADLINE, NEW, REFERENCE, Conn, Server, pattern, program_exists, wait_until)

MANY = 50000  # their dump exceeds a socket's buffers


def readers():
    """Readers that are slow, stall or disconnect."""
    def connect(s):
        sock = socket.socket()
        sock.settimeout(DEADLINE)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        sock.connect(("127.0.0.1", s.port))
        return Conn(sock)
    with Server("-m", "64", *STILL) as s, s.conn() as c:
        fill(c, MANY)
        with connect(s) as slow:
            slow.send(b"lru_crawler metadump hash\r\n")
            parts = []
            while not parts or not (parts[-2:] and b"".join(parts[-2:]).endswith(b"END\r\n")):
                parts.append(slow.sock.recv(8192))
                if len(parts) % 50 == 0:
                    time.sleep(0.05)
                if not parts[-1]:
                    break
            complete(b"".join(parts), MANY, "a slow reader")
            tap.is_(slow.ask(b"mn\r\n"), b"MN\r\n", "its connection goes on")
        for _ in range(5):
            gone = connect(s)
            gone.send(b"lru_crawler metadump all\r\n")
            gone.sock.recv(100)
            gone.close()
        free = re.compile(rb"OK\r\n|key=[^\n]+\n|END\r\n")

        def works():
            with s.conn() as again:
                again.send(b"lru_crawler metadump hash\r\n")
                return free.fullmatch(again.line()) and again.until(b"END\r\n")
        tap.ok(wait_until(works), "readers that vanish free the crawler")
        if REFERENCE:
            tap.skip("a stalled reader", NEW)
            return
        with connect(s) as still:
            still.send(b"lru_crawler metadump hash\r\n")
            still.sock.recv(1, socket.MSG_PEEK)
            tap.is_(c.set(b"key:1", b"new"), b"STORED\r\n",
                    "others write while a reader is stalled")
            with s.conn() as second:
                second.send(b"lru_crawler metadump hash\r\n")
                tap.is_(second.line(),
                        pattern(rb"OK\r\n|BUSY currently processing crawler request\r\n|"
                                rb"ERROR locked try again later\r\n"), "a second dump is answered")
            time.sleep(2.5)  # this is the stall, not a wait for something
            got = still.until(b"END\r\n")
            if got.endswith(b"END\r\n"):
                complete(got, MANY, "a reader that was stalled")
            else:
                tap.ok(wait_until(works), "one that is dropped frees the crawler")
        tap.ok(wait_until(works), "and the crawler lives")


if __name__ == "__main__":
    program_exists()
    tap.run([readers])
