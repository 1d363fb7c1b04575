#!/usr/bin/python3
"""UDP replies do not loop and do not amplify. Needs a raw socket and a network namespace."""

import os
import socket
import struct
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from crowds import MIB  # noqa: E402
from netns import private_address  # noqa: E402
from server import REFERENCE, Server, program_exists, wait_until  # noqa: E402


def forged(source, target, data):
    """Sends a datagram with another local port as its source. Returns None without the
    privilege."""
    try:
        raw = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_UDP)
    except PermissionError:
        return None
    with raw:
        raw.sendto(struct.pack(">4H", source, target, 8 + len(data), 0) + data, ("127.0.0.1", 0))
    return True


def udp_reply_loop_ends():
    """One datagram in the name of another server must not have the two talk for ever."""
    with Server("-U", "-1") as a, Server("-U", "-1") as b, a.conn() as c, b.conn() as d:
        ports = [s.ports["UDP INET"][0] for s in (a, b)]
        for conn in (c, d):  # an answer in which there are requests
            conn.set(b"a", b"\r\nget a\r\nget a\r\n")
        for request in (b"what?\r\n", b"get a\r\n"):
            before = int(c.stats()["bytes_read"])
            if not forged(ports[1], ports[0], struct.pack(">4H", 1, 0, 1, 0) + request):
                tap.skip("two servers, one datagram", "not root")
                return
            tap.ok(wait_until(lambda due=before + 15: int(c.stats()["bytes_read"]) >= due),
                   "one datagram: %r" % request)
            time.sleep(0.2)
            read = int(c.stats()["bytes_read"]) - before
            tap.ok(read < 600, "two servers do not answer each other for ever", read)


def udp_amplification_is_rate_limited():
    """Short requests must not send unlimited large replies to the source address that they
    claim."""
    with private_address() as here:
        if not here:
            tap.skip("a limit on what one address is sent by UDP", "no network namespace")
            return
        with Server("-U", "-1", "--udp-rate=1m", host=here) as s, s.conn() as c:
            c.set(b"a", b"v" * 50000)
            with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 * MIB)
                sock.connect((here, s.ports["UDP INET"][0]))
                before = int(c.stats()["bytes_written"])
                start = time.monotonic()

                def ask():
                    for _ in range(10):
                        sock.send(struct.pack(">4H", 1, 0, 1, 0) + b"get a\r\n")
                    return int(c.stats()["bytes_written"]) - before

                wait_until(lambda: ask() > MIB)
                for _ in range(100):
                    ask()
                sent = int(c.stats()["bytes_written"]) - before
                most = (2 + time.monotonic() - start) * MIB
            tap.ok(MIB < sent < most,
                   "an address is sent what udp_rate allows, a second in advance",
                   "%d of %d bytes" % (sent, most))


if __name__ == "__main__":
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached has other limits")
    tap.run([udp_reply_loop_ends, udp_amplification_is_rate_limited])
