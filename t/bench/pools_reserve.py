"""Measures the hits of a steady application while a neighbour floods or scans the same cache.

One connection sends the requests of both in turn, so the figures do not depend on speed.
"""

import contextlib
import itertools
import os
import random
import socket
import tempfile

import harness
import page
import redis_server
import server

MIB = 64
SHORT_MIB = 8
POOLS = "shop prefix=shop: reserve=20%\n"
KEYS_PER_MIB = 160  # of 1,000 bytes: 17 % of the memory
STEP_BYTES = 1 << 19  # that the neighbour writes in one step
TURNOVERS = 6  # the second half is measured
# The neighbour's bytes of a value, whether it reads each key before and after it stores it, and
# the application's reads in a step.
NEIGHBOURS = {"flood of 300 bytes": (300, False, 100), "flood of 20 KB": (20000, False, 100),
              "scan of 1 KB": (1000, True, 100),
              "flood of 1 KB, ten times as fast": (1000, False, 10)}


class Client:
    """Sends batches in the meta protocol, or in that of Redis."""

    def __init__(self, stream, is_resp):
        self.stream, self.is_resp = stream, is_resp

    def send(self, requests):
        self.stream.write(b"".join(requests))
        self.stream.flush()

    def store(self, keys, size):
        value = b"v" * size
        self.send(b"*3\r\n$3\r\nSET\r\n$%d\r\n%b\r\n$%d\r\n%b\r\n" % (len(key), key, size, value)
                  if self.is_resp else b"ms %b %d\r\n%b\r\n" % (key, size, value) for key in keys)
        if any(self.stream.readline() not in (b"HD\r\n", b"+OK\r\n") for _ in keys):
            raise harness.Failed("a set has failed")

    def missing(self, keys):
        """Reads the keys, and returns those that miss."""
        self.send((b"GET %b\r\n" if self.is_resp else b"mg %b v\r\n") % key for key in keys)
        missed = []
        for key in keys:
            if self.stream.readline() in (b"EN\r\n", b"$-1\r\n"):
                missed.append(key)
            else:
                self.stream.readline()
        return missed


def hits(client, mib, size, reads, step_reads):
    """Returns a cell with the hits before and during the neighbour's load."""
    rng, numbers = random.Random(1), itertools.count()
    keys = [b"shop:%d" % n for n in range(KEYS_PER_MIB * mib)]
    weights = list(itertools.accumulate((n + 1) ** -0.7 for n in range(len(keys))))
    steps = TURNOVERS * (mib << 20) // STEP_BYTES // 2

    def phase(neighbour_bytes):
        misses = 0
        for _ in range(steps):
            missed = client.missing(rng.choices(keys, cum_weights=weights, k=step_reads))
            client.store(missed, 1000)
            misses += len(missed)
            others = [b"other:%d" % next(numbers) for _ in range(neighbour_bytes // size)]
            client.store(client.missing(others) if reads else others, size)
            client.missing(others if reads else [])
        return 100 - 100 * misses / steps / step_reads

    client.store(keys, 1000)
    before, _, during = phase(0), phase(STEP_BYTES), phase(STEP_BYTES)
    return f"{before:.1f} to {during:.1f}"


def cells(settings, path, neighbour):
    """Yields the figures of a row."""
    mib = SHORT_MIB if settings.is_short else MIB

    def start(program, *options):
        return server.Server("-t", "1", "-m", mib, *options, program=program,
                             env=harness.UNCOMPRESSED)

    for begin in (lambda: start(settings.ours, "--pools-file=" + path),
                  lambda: start(settings.ours), lambda: start(settings.theirs),
                  lambda: redis_server.Redis("--maxmemory", f"{mib}mb", "--maxmemory-policy",
                                             "allkeys-lru", program=settings.valkey)):
        with contextlib.ExitStack() as stack:
            side = stack.enter_context(begin())
            sock = stack.enter_context(socket.create_connection(("127.0.0.1", side.port)))
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            stream = stack.enter_context(sock.makefile("rwb"))
            yield hits(Client(stream, isinstance(side, redis_server.Redis)), mib, *neighbour)


def tables(settings):
    """Returns the table of the reserve."""
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "pools")
        with open(path, "w") as file:
            file.write(POOLS)
        return {"reserve": page.table(
            ["neighbour", "Magpie with the reserve", "without pools", "memcached",
             settings.valkey_name],
            [[name, *cells(settings, path, neighbour)] for name, neighbour in NEIGHBOURS.items()
             if settings.only in name])}
