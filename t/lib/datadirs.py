"""Data directories, and nodes that keep their data there."""

import contextlib
import os
import shutil
import subprocess
import tempfile

from server import Server, exits, wait_until


class Folder:
    """A data directory that is gone afterwards."""

    def __init__(self):
        self.path = tempfile.mkdtemp(prefix="magpie-data-")

    def files(self, kind):
        """The paths of its segments ("log.") or snapshots ("snapshot."), oldest first."""
        return sorted(os.path.join(self.path, name) for name in os.listdir(self.path)
                      if name.startswith(kind) and not name.endswith(".new"))

    def unfinished_bytes(self):
        """The size of the files that are still being written under a temporary name."""
        total = 0
        for name in os.listdir(self.path):
            with contextlib.suppress(FileNotFoundError):
                total += os.path.getsize(os.path.join(self.path, name)) * name.endswith(".new")
        return total

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        shutil.rmtree(self.path, ignore_errors=True)


def start(folder, *args, fsync="interval=1000"):
    """A node that keeps its data there, once it has read it."""
    s = Server("--data-dir", folder.path, "--fsync", fsync, "-v", *args)
    if not wait_until(lambda: state(s) == "ok"):
        s.kill()
        raise AssertionError("not recovered: " + s.stderr())
    return s


def refusal(path, *args):
    """Starts a node that must refuse the directory.  Returns its exit code and its output."""
    return exits("-l", "127.0.0.1", "-p", "-1", "--data-dir", path, *args)


def state(s):
    """What the node says of its disk."""
    with s.conn() as c:
        return c.stats(b"persist").get("state")


def figure(s, name):
    """A number of "stats persist"."""
    with s.conn() as c:
        return int(c.stats(b"persist")[name])


def crash(s):
    """As if the process had been shot."""
    s.kill()
    shutil.rmtree(s.dir, ignore_errors=True)


def meta(c, key):
    """Value, flags, cas and seconds left of a key."""
    head = c.ask(b"mg %s v f c t s\r\n" % key)
    if head == b"EN\r\n":
        return None
    words = head.split()
    value = c.exact(int(words[1]) + 2)[:-2]
    flags = {word[:1]: word[1:] for word in words[2:]}
    return value, flags[b"f"], flags[b"c"], int(flags[b"t"])


class Small:
    """A disk of 8 MB."""

    def __init__(self):
        self.path = tempfile.mkdtemp(prefix="magpie-small-")
        self.mounted = os.geteuid() == 0 and subprocess.run(
            ["mount", "-t", "tmpfs", "-o", "size=8m", "none", self.path], check=False,
            stderr=subprocess.DEVNULL).returncode == 0

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        if self.mounted:
            subprocess.run(["umount", "-l", self.path], check=False)
        os.rmdir(self.path)


class Filler:
    """Another's file, which takes all the room that is left."""

    def __init__(self, disk):
        self.path = os.path.join(disk.path, ".filler")

    def __enter__(self):
        with open(self.path, "wb", buffering=0) as f:
            try:
                while f.write(bytes(4096)):
                    pass
            except OSError:
                pass
        return self

    def __exit__(self, kind, error, trace):
        os.unlink(self.path)
