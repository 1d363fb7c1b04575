"""Loads with which one client could keep a worker from all others.

t/cost/turns.py checks them by CPU time.
A load is a function of a server and a scale.  It prepares the server and returns its step, which
the caller repeats.  Scale 1 gives the sizes in the names.
"""

import functools
import itertools

import certs
from server import Conn

MB = 1 << 20
SIZES = (2, 10, 20, 40, 60, 90, 130, 200, 300, 500)
_batches = itertools.count()


@functools.lru_cache(None)
def _sets(count, size):
    return b"".join(b"set @@@@@@%04d 0 0 %d noreply\r\n%s\r\n" % (i, size, b"v" * size)
                    for i in range(count))


def fill(c, count, size):
    """Stores about count new items in one pipeline."""
    batch = min(int(count), 2000)
    for _ in range(int(count) // batch):
        c.send(_sets(batch, size).replace(b"@@@@@@", b"%06x" % next(_batches)))
    c.ask(b"mn\r\n", b"MN\r\n")


def _repeat(c, request, end):
    def step():
        c.send(request)
        tail = b""
        while not tail.endswith(end):
            got = c.sock.recv(MB)
            if not got:
                raise ConnectionError("closed after %r" % tail)
            tail = (tail + got[-16:])[-16:]
    return step


def _on_value(c, size, request):
    assert c.set(b"big", b"x" * int(size)) == b"STORED\r\n"
    return _repeat(c, request + b"mn\r\n", b"MN\r\n")


def appends(s, scale):
    """pipelined appends to 400 KB"""
    return _on_value(s.conn(), 400000, b"append big 0 0 1\r\n+\r\n" * int(1000 * scale))


def large_gets(s, scale):
    """pipelined gets of 900 KB"""
    return _on_value(s.conn(), 900000, b"get big\r\n" * int(100 * scale))


def long_append(s, scale):
    """one byte appended to 110 MB"""
    return _on_value(s.conn(), 110 * MB * scale, b"append big 0 0 1\r\n+\r\n")


def evictions(s, scale):
    """pipelined new items, memory full"""
    c = s.conn()
    fill(c, 1000000 * scale, 60)
    return lambda: fill(c, 20000, 60)


def queue_growth(s, scale):
    """a full cache of small items grows its queue"""
    c = s.conn()
    while c.stats()["evictions"] == "0":
        fill(c, 100000 * scale, 8)
    return lambda: fill(c, 500, 8)


def _report(line, items, sizes, note):
    def load(s, scale):
        c = s.conn()
        for size in sizes:
            fill(c, items * scale / len(sizes), size)
        first = next(iter(c.stats(b"items"))).split(":")[1]
        return _repeat(c, line.replace("CLASS", first).encode() + b"\r\n", b"END\r\n")
    load.__doc__ = "`%s`, %s" % (line, note)
    return load


def connect(s):
    """A Conn, under TLS if the server was started so."""
    return Conn(certs.context().wrap_socket(s.socket())) if "-Z" in s.command else s.conn()


def handshakes(s, _scale):
    """TLS handshakes"""
    context = certs.context()

    def step():
        with Conn(context.wrap_socket(s.socket())) as c:
            c.ask(b"mn\r\n")
    return step


def loads(scale):
    """Rows of (load, the server's options)."""
    def memory(megabytes):
        return ("-t", 1, "-m", int(megabytes * scale))
    issued = certs.Authority().issue("node.example")
    return [
        (appends, memory(640)),
        (evictions, memory(64)),
        (large_gets, memory(640)),
        (_report("lru_crawler metadump all", 1e6, (10,), "1 M keys"), memory(1024)),
        (_report("stats cachedump CLASS 0", 1e6, (10,), "1 M keys"), memory(1024)),
        (_report("stats items", 2e6, SIZES, "2 M items"), memory(1024)),
        (_report("stats slabs", 2e6, SIZES, "2 M items, `-f 1.25`"), memory(1024) + ("-f", 1.25)),
        (_report("stats sizes", 4e6, SIZES[:4], "4 M items"), memory(1024) + ("-o", "track_sizes")),
        (_report("stats latency", 1e5, (10,), "100 K writes"), memory(1024)),
        (queue_growth, memory(256)),
        (long_append, memory(1500) + ("-I", "%dm" % min(1024, 128 * scale))),
        (handshakes, ("-t", 1, "-Z", "-o", "ssl_chain_cert=%s,ssl_key=%s" % issued[:2])),
    ]
