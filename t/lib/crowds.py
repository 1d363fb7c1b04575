"""Opens many connections that stall, and checks the memory that they cost a server."""

import socket

import tap
from server import SANITIZED

MIB = 1 << 20


def crowd(s, count, first=b"", window=None):
    """So many connections, each of which says first and then nothing.  window: bytes that may be
    on their way to it."""
    held = []
    for _ in range(count):
        sock = s.socket()
        if window:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, window)
        sock.sendall(first)
        held.append(sock)
    return held


def disperse(held):
    """They leave."""
    for sock in held:
        sock.close()


def resident(s):
    """Bytes of memory in use."""
    return s.status("VmRSS") * 1024


def peaks(s, before, most, name):
    """The node has never had more than so many bytes beyond those."""
    grows(s, before - (s.status("VmHWM") * 1024 - resident(s)), most, name)


def grows(s, before, most, name):
    """The node took at most so many bytes since then."""
    if not SANITIZED:
        tap.ok(resident(s) - before <= most, name,
               "%d KiB more" % ((resident(s) - before) // 1024))
