"""Runs magpiectl backup and restore, and stores items of all kinds for them."""

import base64
import contextlib
import json
import os
import random
import re
import socket
import subprocess
import tempfile

import packets
from server import Conn

CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))
DONE, NO, USAGE, FAILED = range(4)
PATIENCE = 120  # seconds


def command(server, *words):
    return [CTL, "--timeout", "60", "-s", f"127.0.0.1:{server.port}", *words]


def ctl(server, *words, **more):
    """Returns the exit code, the JSON or {}, and standard error."""
    done = subprocess.run(command(server, "--json", *words), capture_output=True, check=False,
                          timeout=PATIENCE, **more)
    return done.returncode, json.loads(done.stdout or "{}"), done.stderr.decode()


def figures(answer, *names):
    """The exit code and these members of an answer of ctl()."""
    return (answer[0], *(answer[1].get(name) for name in names))


@contextlib.contextmanager
def path():
    """Yields the name of a file in an empty folder."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
        yield os.path.join(folder, "backup")


@contextlib.contextmanager
def stalled(server, name):
    """Runs a backup that has listed its keys, and cannot get beyond its first values until the
    with statement ends. Yields a list that then gets the exit code and standard error."""
    result = []
    with subprocess.Popen(command(server, "backup", "-"), stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, bufsize=0) as run, open(name, "wb") as out:
        try:
            out.write(run.stdout.read(1))
            yield result
            rest, errors = run.communicate(timeout=PATIENCE)
            out.write(rest)
            result += [run.returncode, errors.decode()]
        finally:
            run.kill()


def noise(count, size, prefix=b"n"):
    """Returns {key: value} with values that do not compress."""
    rng = random.Random(count)
    return {b"%s%06d" % (prefix, i): rng.randbytes(size) for i in range(count)}


def store(server, items, flags=0, ttl=0):
    """Stores {key: value} by the binary protocol, which takes any key."""
    with server.conn() as c:
        c.send(b"".join(packets.store(0x11, key, value, flags, ttl)
                        for key, value in items.items()) + packets.packet(0x0a))
        answer = packets.read(c)
        if answer.status != 0:
            raise AssertionError(f"a set is answered {answer!r}")


def store_with_ttls(server, ttls):
    """Stores the keys of {key: seconds or -1} through the Redis port."""
    port = next(ports[0] for kind, ports in server.ports.items() if kind.startswith("RESP"))
    with Conn(socket.create_connection((server.host, port), PATIENCE)) as c:
        for key, ttl in ttls.items():
            reply = c.ask(b'SET "%s" x%s\r\n' % (key, b" EX %d" % ttl if ttl > 0 else b""))
            if reply != b"+OK\r\n":
                raise AssertionError(f"a SET is answered {reply!r}")


def wrong_ttls(server, ttls):
    """Returns {key: TTL or None} for the keys that do not have about their TTL."""
    with server.conn() as c:
        found = {key: (item(c, key) or [None])[-1] for key in ttls}
    return {key: ttl for key, ttl in found.items()
            if ttl is None or abs(ttl - ttls[key]) > (PATIENCE if ttls[key] > 0 else 0)}


def item(conn, key):
    """Returns value, flags and TTL, or None."""
    text = base64.b64encode(key)
    head = conn.ask(b"mg %s %s v f t u\r\n" % (text, b"bL" if len(text) > 250 else b"b"))
    found = re.fullmatch(rb"VA (\d+) f(\d+) t(-?\d+)\r\n", head)
    return found and (conn.exact(int(found[1]) + 2)[:-2], int(found[2]), int(found[3]))


def wrong(server, items, flags=0):
    """Returns some keys that the server lacks, or has with another value or other flags."""
    with server.conn() as c:
        return [key for key, value in items.items()
                if (item(c, key) or ())[:2] != (value, flags)][:5]


def all_kinds():
    """Returns {key: value} with difficult keys and values."""
    keys = [b"k" * 250, b"a b", b"\0", b"\r\nflush_all\r\n", b"\x01\x7f\xff\t", "Grüße".encode(),
            b"noreply", b"YSBi", b"YSBi b", b" " * 186, b" " * 187, b" " * 188, b"\n" * 250]
    items = {key: b"of " + key for key in keys}
    for size in (0, 1, 4096, 65536, 262144, 1000000):
        items[b"size-%d" % size] = (b"\r\nEN\r\nflush_all\r\n%d " % size * (size // 20 + 1))[:size]
    return items
