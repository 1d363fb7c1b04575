"""Loads that are more than a throttled cluster can take."""

import collections
import contextlib
import os
import socket
import struct
import threading

VALUE = os.urandom(30000)
OVERLOADED = b"SERVER_ERROR the cache is overloaded; not executed\r\n"


def sets(count):
    return b"".join(b"set page:%d 0 0 %d\r\n%s\r\n" % (n, len(VALUE), VALUE) for n in range(count))


def reset(sock):
    """Closes the socket as one with unread replies is closed."""
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    sock.close()


@contextlib.contextmanager
def writers(server, count, timeout=None):
    """Runs clients that pipeline sets, and yields the set of their replies.

    With a timeout, each gives its connection up after so many seconds, and opens another.
    """
    over, replies, pipeline = threading.Event(), set(), sets(1000)

    def send(sock):
        with contextlib.suppress(OSError):
            while True:
                sock.sendall(pipeline)

    def receive(sock):
        with contextlib.suppress(OSError), sock.makefile("rb") as lines:
            replies.update(line for line in lines if line.endswith(b"\n"))

    def run():
        while not over.is_set():
            sock = server.socket(None)
            threads = [threading.Thread(target=half, args=(sock,)) for half in (send, receive)]
            for thread in threads:
                thread.start()
            over.wait(timeout)
            sock.shutdown(socket.SHUT_RDWR)
            for thread in threads:
                thread.join()
            reset(sock)

    clients = [threading.Thread(target=run) for _ in range(count)]
    for client in clients:
        client.start()
    try:
        yield replies
    finally:
        over.set()
        for client in clients:
            client.join()


@contextlib.contextmanager
def storm(server):
    """Opens 1,000 connections a second with costly commands, and gives them up after 0.3 s."""
    over, socks = threading.Event(), collections.deque()

    def run():
        while not over.wait(0.01):
            for _ in range(10):
                socks.append(socket.socket())
                socks[-1].setblocking(False)
                with contextlib.suppress(OSError):
                    socks[-1].connect_ex((server.host, server.port))
                    socks[-1].send(b"stats settings\r\n" * 20)
            while len(socks) > 300:
                socks.popleft().close()

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()
        for sock in socks:
            sock.close()
