"""Gives nodes flash files, and fills them at a pace at which even a slow machine evicts nothing."""

import os
import random
import shutil
import tempfile

import tap
from server import wait_until

MB = 1 << 20
MEMORY = 8  # MiB; the flash thread keeps 1.5 of them free
BATCH = 256 << 10  # bytes


class Files:
    """A folder for flash files, and one in shared memory for their live maps.  Both are gone
    afterwards, also those of killed nodes."""

    def __init__(self):
        self.folder = tempfile.mkdtemp(prefix="magpie-flash-")
        self.shared = tempfile.mkdtemp(prefix="magpie-t-", dir="/dev/shm")
        self.env = {"RUNTIME_DIRECTORY": self.shared}
        self.path = os.path.join(self.folder, "flash")

    def maps(self):
        """The paths of the live maps."""
        return [os.path.join(self.shared, name) for name in os.listdir(self.shared)
                if name.startswith("magpie-flash-")]

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        shutil.rmtree(self.folder, ignore_errors=True)
        shutil.rmtree(self.shared, ignore_errors=True)


def shared_memory_exists():
    """Ends the script with a skip if a live map would have no place."""
    if not os.access("/dev/shm", os.W_OK):
        tap.skip_all("/dev/shm is not writable")


def value(key, size, generation=0):
    """Bytes that do not compress."""
    return random.Random(b"%s %d" % (key, generation)).randbytes(size)


def stat(node, name, group=b""):
    """A number of a stats command."""
    with node.conn() as c:
        return int(c.stats(group)[name])


def _has_room(node):
    return stat(node, "bytes") < (MEMORY - 1.25) * MB


def fill(node, values, holders=None):
    """Stores {key: value} through node.  holders: the nodes that get them, if there are others."""
    pending = list(values.items())[::-1]
    with node.conn() as c:
        while pending:
            batch, size = [], 0
            while pending and size < BATCH:
                key, data = pending.pop()
                batch.append(b"set %s 0 0 %d\r\n%s\r\n" % (key, len(data), data))
                size += len(data) + 50
            c.send(b"".join(batch))
            if c.exact(8 * len(batch)) != b"STORED\r\n" * len(batch):
                raise AssertionError("a value is not stored")
            if not wait_until(lambda: all(map(_has_room, holders or [node]))):
                raise AssertionError("the flash thread makes no room")


def served(node, values, holders=None):
    """Returns the keys of {key: value or None} that have a value, and raises if one is wrong.  A
    read that times out keeps its stub, so the misses are tried again after that."""
    found = set()

    def late():
        return sum(stat(holder, "read_timeouts", b"flash") for holder in holders or [node])

    def attempt():
        before = late()
        with node.conn() as c:
            for key in values.keys() - found:
                data = c.get(key)
                if data is not None and data != values[key]:
                    raise AssertionError("%r has a wrong or outdated value" % key)
                if data is not None:
                    found.add(key)
        return late() == before

    wait_until(attempt)
    return found
