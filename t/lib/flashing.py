"""Starts a small node with flash, fills it, and makes its device fail."""

import contextlib
import itertools
import os
import resource
import subprocess
import tempfile

import backups
from server import DEADLINE, Server, wait_until

VALUE = os.urandom(50000)
PATIENCE = 60  # seconds

_numbers = itertools.count()


@contextlib.contextmanager
def node(*options, size="64m"):
    """Yields a node with 8 MiB of memory."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder, \
            Server("-m", 8, "-o", f"ext_path={folder}/flash:{size}", *options) as server:
        yield server


def store(conn, count, value=VALUE):
    """Stores values under new keys, and returns those."""
    keys = [b"flash:%d" % next(_numbers) for _ in range(count)]
    conn.ask(b"".join(b"set %s 0 0 %d noreply\r\n%s\r\n" % (key, len(value), value)
                      for key in keys) + b"mn\r\n")
    return keys


def fill(conn, count):
    """Stores values until count more have moved to flash.  Returns the first count new keys."""
    keys, wanted = [], int(conn.stats()["extstore_objects_written"]) + count

    def has_moved():
        keys.extend(store(conn, 20))
        return int(conn.stats()["extstore_objects_written"]) >= wanted
    if not wait_until(has_moved, PATIENCE):
        raise TimeoutError("no values move to flash: %s" % conn.stats(b"flash"))
    return keys[:count]


def read(conn, keys):
    for key in keys:
        conn.get(key)


def fail_writes(server, conn):
    """Lets every write to the file fail, and waits until the node has noticed."""
    def has_noticed():
        store(conn, 20)
        return conn.stats(b"flash")["state"] == "failing"
    resource.prlimit(server.pid, resource.RLIMIT_FSIZE, (1 << 16, resource.RLIM_INFINITY))
    if not wait_until(has_noticed, PATIENCE):
        raise TimeoutError("the device does not fail: %s" % conn.stats(b"flash"))


def status(server, *options):
    """The output of magpiectl status."""
    return subprocess.run(backups.command(server, "status", *options), text=True,
                          capture_output=True, timeout=DEADLINE, check=True).stdout
