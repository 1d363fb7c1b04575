"""Folders for memory files (-e), and nodes that keep their items there."""

import os
import shutil
import tempfile

from server import Server

# A container's /dev/shm has only 64 MiB.
_HAS_ROOM = os.access("/dev/shm", os.W_OK) and shutil.disk_usage("/dev/shm").free > 256 << 20
WHERE = "/dev/shm" if _HAS_ROOM else None
BIG = bytes(range(256)) * 3000


class Place:
    """A folder for memory files, in memory if there is such."""

    def __enter__(self):
        self.dir = tempfile.mkdtemp(prefix="magpie-t-", dir=WHERE)
        self.file = os.path.join(self.dir, "items")
        return self

    def server(self, *args, **more):
        """A node that uses the file."""
        return Server("-e", self.file, "-A", "-v", *args, **more)

    def __exit__(self, kind, error, trace):
        shutil.rmtree(self.dir)
