#!/usr/bin/python3
"""TLS clients that read late, or stall in their handshake."""

import os
import socket
import ssl
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import tap  # noqa: E402
from server import DEADLINE, REFERENCE, Server, program_exists  # noqa: E402
from tls_world import BLOCKS, WORLD, connect, meets  # noqa: E402


def late_reader_gets_the_last_reply():
    """A client that reads late gets all of the last reply before the connection closes."""
    context = certs.context(WORLD.ours)
    with Server("-Z", *WORLD.words()) as s, connect(s) as writer:
        short = []
        for size in range(30000, 400000, 7001):
            value = os.urandom(size)
            writer.set(b"k", value)
            with socket.socket() as sock:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8192)
                sock.settimeout(DEADLINE)
                sock.connect(("127.0.0.1", s.port))
                with context.wrap_socket(sock, server_hostname="127.0.0.1") as reader:
                    reader.sendall(b"get k\r\nquit\r\n")
                    time.sleep(0.02)  # so that the sockets are full; whatever they are, all comes
                    got = reader.makefile("rb").read()
            whole = b"VALUE k 0 %d\r\n" % size + value + b"\r\nEND\r\n"
            short += [(size, len(got))] if got != whole else []
        tap.is_(short, [], "all of an answer comes before the end")


def large_replies_arrive_whole():
    """A client that reads late gets the whole reply."""
    with Server("-Z", *WORLD.words()) as s, connect(s) as c:
        value = os.urandom(500000)
        c.set(b"big", value)
        c.send(b"get big\r\n" * 40)
        time.sleep(0.2)  # so that the socket is full; the outcome does not depend on it
        head, tail = b"VALUE big 0 500000\r\n", b"\r\nEND\r\n"
        whole = (head + value + tail) * 40
        tap.ok(c.exact(len(whole)) == whole, "40 values of 500 kB in one go")


def stalled_handshake_is_closed():
    """A stalled handshake delays no other client, and is closed."""
    if REFERENCE:
        tap.skip("silence in a handshake", BLOCKS)
        return
    with Server("-Z", "--login-timeout=0", *WORLD.words()) as s:
        hello = ssl.MemoryBIO()
        begun = certs.context(WORLD.ours).wrap_bio(ssl.MemoryBIO(), hello, False, "127.0.0.1")
        try:
            begun.do_handshake()
        except ssl.SSLWantReadError:
            pass
        hello = hello.read()
        waiting = [socket.create_connection(("127.0.0.1", s.port), DEADLINE) for _ in range(300)]
        for i, sock in enumerate(waiting):
            # "mn" is a plain client's: TLS knows by the fifth byte that it is none.
            sock.sendall(hello[:i % len(hello)] if i > 0 else b"mn\r\n")
        tap.is_([meets(s) for _ in range(20)], ["in"] * 20, "300 silent ones, and others come in")
        with connect(s) as c:
            tap.ok(int(c.stats()["curr_connections"]) > 300, "while those are still open")
            tap.is_(c.ask(b"config set login_timeout=1s\r\n"), b"OK\r\n", "a login_timeout is set")
            gone = []
            for sock in waiting:
                sock.settimeout(DEADLINE)
                try:
                    gone.append(sock.recv(1) == b"")
                except ConnectionError:
                    gone.append(True)
                except socket.timeout:
                    gone.append(False)
                sock.close()
            tap.ok(all(gone), "login_timeout closes them", gone.count(False))
            tap.is_(c.ask(b"mn\r\n"), b"MN\r\n", "but not after a completed handshake")


if __name__ == "__main__":
    program_exists()
    tap.run((late_reader_gets_the_last_reply, large_replies_arrive_whole,
             stalled_handshake_is_closed))
