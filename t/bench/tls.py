"""Measures what TLS costs magpied and memcached: CPU of an operation under TLS by that without, of a
handshake, and memory of a connection.
"""

import functools
import os
import socket

import certs
import harness
import page
import server
from harness import Load, medians, ratio

LOADS = [
    Load("lone get, 50 connections", "--gets 100"),
    Load("lone set, 50 connections", "--gets 0"),
    Load("get, depth 32", "--gets 100 --connections 4 --depth 32"),
    Load("set, depth 32", "--gets 0 --connections 4 --depth 32"),
    Load("multiget of 100", "--gets 100 --connections 4 --multi 100"),
    Load("get of 4 KiB", "--gets 100 --keys 20000 --value-size 4096"),
    Load("get of 512 KiB", "--gets 100 --keys 200 --value-size 524288 --connections 8"),
    Load("set of 512 KiB", "--gets 0 --keys 200 --value-size 524288 --connections 8"),
]
COMMON = "--keys 100000 --value-size 32"  # what a load says itself counts
SHAKEN = 300  # connections that are opened to weigh one

COLUMNS = {"magpied, TLS by plain": ratio("cpu", 1, 0), "memcached's": ratio("cpu", 3, 2),
           "CPU, us an operation: magpied plain / TLS, memcached plain / TLS": medians("cpu")}


class Side(server.Server):
    """A server, with TLS if it gets a certificate."""

    def __init__(self, program, certificate):
        self.has_tls = bool(certificate)
        tls = ["-Z", "-o", "ssl_chain_cert=%s,ssl_key=%s" % certificate[:2]] if certificate else []
        super().__init__("-t", "1", "-m", "1024", "-c", "4096", *tls, program=program)

    def close(self):
        self.__exit__(None, None, None)


def measure(settings, row, side, number):
    """CPU of an operation, in us. The first round stores the keys."""
    report = harness.load(
        settings, side.port, "--pid", str(side.pid), "--warmup", "0.1", "--seconds",
        str(settings.seconds), *COMMON.split(), *row.options.split(),
        *(["--keys", "20"] if settings.is_short else []),
        *(["--tls", "--insecure"] if side.has_tls else []), *(["--no-prefill"] if number else []))
    harness.require_hits(row.name, report)
    return {"cpu": report["server_cpu_us_per_operation"]}


def resident(pid):
    """Bytes of resident memory."""
    with open("/proc/%d/statm" % pid) as line:
        return int(line.read().split()[1]) * os.sysconf("SC_PAGE_SIZE")


def connection(side):
    """What a connection costs that has asked once: (CPU in us, KiB of memory)."""
    context, open_ones = certs.context() if side.has_tls else None, []
    before = harness.cpu_seconds([side.pid]), resident(side.pid)
    for _ in range(SHAKEN):
        sock = socket.create_connection(("127.0.0.1", side.port), 10)
        if context:
            sock = context.wrap_socket(sock)
        open_ones.append(sock)
        sock.sendall(b"mn\r\n")
        if sock.recv(4) != b"MN\r\n":
            raise harness.Failed("mn is not answered")
    after = harness.cpu_seconds([side.pid]), resident(side.pid)
    for sock in open_ones:
        sock.close()
    return (after[0] - before[0]) * 1e6 / SHAKEN, (after[1] - before[1]) / 1024 / SHAKEN


def connections_table(sides):
    """A handshake's CPU and a connection's memory."""
    cpu, kib = zip(*(map(page.number, connection(side)) for side in sides))
    return page.table(["", "magpied", "memcached"], [
        ["a connection's first request, CPU us", *cpu[0::2]],
        ["the same with a handshake", *cpu[1::2]],
        ["memory of an open connection, KiB", *kib[0::2]],
        ["the same under TLS", *kib[1::2]]])


def tables(settings):
    """The tables of connections and of loads."""
    loads = harness.chosen(settings, LOADS)
    if not loads and settings.only not in "tls connections":
        return {}
    certificate = certs.Authority().issue("bench")
    with harness.pinned([functools.partial(Side, program, shown)
                         for program in (settings.ours, settings.theirs)
                         for shown in (None, certificate)]) as sides:
        connections = connections_table(sides)
        rounds = {row.name: harness.in_turns(settings, row.name, sides,
                                             functools.partial(measure, settings, row))
                  for row in loads}
    return {"tls": harness.table("load", COLUMNS, rounds), "tls connections": connections}
