#!/usr/bin/python3
"""The traps of idle_timeout.  t/system/traps_server.py has the other traps of connections."""

import os
import select
import socket
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from packets import packet, read, store  # noqa: E402
from server import DEADLINE, Server, program_exists  # noqa: E402

TIMEOUT = 8  # seconds; a busy machine does not keep a client from running for so long


def busy_and_half_read_connections_are_not_idle():
    """idle_timeout must end what is forgotten, not a client at work, an upload or a watcher."""
    with Server("-U", "-1", "-o", "idle_timeout=%d" % TIMEOUT) as s, s.conn() as watcher, \
            s.conn() as binary, s.conn() as text, s.conn() as half, s.conn() as half_binary:
        watcher.ask(b"watch connevents\r\n")
        half.send(b"set h 0 0 10\r\nabc")
        half_binary.send(store("set", b"hb", b"0123456789")[:38])
        replies = set()
        # Each worker gets an idle connection that is younger than all others.
        idle = [s.conn() for _ in range(4)]
        for c in idle:
            c.ask(b"mn\r\n")
        until = time.monotonic() + TIMEOUT + DEADLINE
        while time.monotonic() < until and \
                len(select.select([c.sock for c in idle], [], [], 0)[0]) < len(idle):
            binary.send(packet("noop"))
            replies.add((read(binary) is not None, text.ask(b"mn\r\n")))
            time.sleep(0.1)
        tap.ok(all(c.closed() for c in idle), "idle clients are closed")
        binary.send(packet("noop"))
        replies.add((read(binary) is not None, text.ask(b"mn\r\n")))
        tap.is_(replies, {(True, b"MN\r\n")}, "busy ones are not, binary or text")
        tap.is_(half.ask(b"defghij\r\n"), b"STORED\r\n", "a value that is half read is waited for")
        half_binary.send(store("set", b"hb", b"0123456789")[38:])
        answer = read(half_binary)
        tap.ok(answer and answer.status == 0, "in binary too", answer)
        tap.is_(text.stats()["idle_kicks"], "4", "idle_kicks counts the idle ones alone")
        port = b"rport=%d " % idle[0].sock.getsockname()[1]
        line = next(line for line in iter(watcher.line, b"")
                    if b"type=conn_close" in line and port in line)
        tap.ok(b"reason=idle_timeout" in line, "a watcher stays, and is told the reason", line)
        tap.is_(s.once(b"mn\r\n"), b"MN\r\n", "the listener is not closed")
        with socket.socket(type=socket.SOCK_DGRAM) as udp:
            udp.settimeout(DEADLINE)
            udp.sendto(b"\0\1\0\0\0\1\0\0mn\r\n", (s.host, s.ports["UDP INET"][0]))
            tap.is_(udp.recv(100)[8:], b"MN\r\n", "nor is UDP")
        for c in idle:
            c.close()


if __name__ == "__main__":
    program_exists()
    tap.run((
        busy_and_half_read_connections_are_not_idle,))
