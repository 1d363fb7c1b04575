#!/usr/bin/python3
"""-e FILE: a node runs although it may not write the file, or the file system is full."""

import os
import shutil
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from memory_files import BIG, Place  # noqa: E402
from server import program_exists  # noqa: E402


def files_of_another_user():
    """memcached has left a memory file and a pid file that this user may not write."""
    if os.geteuid() == 0 and not shutil.which("setpriv"):
        tap.skip("files of another user", "setpriv is missing")
        return
    under = ("setpriv", "--bounding-set=-dac_override") if os.geteuid() == 0 else ()
    with Place() as place:
        pid_file = os.path.join(place.dir, "pid")
        for path in place.file, pid_file:
            with open(path, "w", encoding="ascii") as f:
                f.write("1\n")
            os.chmod(path, 0o444)
        with place.server("-P", pid_file, under=under) as s, s.conn() as c:
            tap.ok(s.logs("Permission denied; the cache starts empty"), "the log names the file")
            tap.is_(c.set(b"big", BIG), b"STORED\r\n", "the node runs without it")
            with open(pid_file, encoding="ascii") as f:
                tap.is_(f.read(), "%d\n" % s.pid, "the pid file is replaced")
        tap.is_(os.path.getsize(place.file), 2, "the memory file is left alone")


def full_file_system():
    """A tmpfs smaller than -m: the cache is as large as that, and nothing crashes."""
    value = os.urandom(10000)  # it does not compress
    with Place() as place:
        if os.geteuid() != 0 or subprocess.run(
                ["mount", "-t", "tmpfs", "-o", "size=20m", "none", place.dir],
                stderr=subprocess.DEVNULL, check=False).returncode != 0:
            tap.skip("a tmpfs that is full", "cannot mount one")
            return
        try:
            with place.server("-m", "64") as s, s.conn() as c:
                answers = {c.set(b"key-%d" % i, value) for i in range(5000)}
                tap.is_(answers, {b"STORED\r\n"}, "a tmpfs that is full: the oldest make room")
                tap.is_(c.get(b"key-4999"), value, "and the newest is there")
                kept = int(c.stats()["curr_items"])
                tap.ok(kept < (20 << 20) // 10000 and int(c.stats()["evictions"]) == 5000 - kept,
                       "and the others were evicted")
            with place.server("-m", "64") as s, s.conn() as c:
                tap.is_(c.get(b"key-4999"), value, "also after a restart")
            os.unlink(place.file)
            with open(place.dir + "/ballast", "wb", buffering=0) as f:
                f.write(bytes(30 << 20))  # as far as it goes
            with place.server() as s, s.conn() as c:
                tap.ok(s.logs("not enough disk space; the cache starts empty"), "no room at all")
                tap.is_(c.set(b"big", BIG), b"STORED\r\n", "the node runs without the file")
        finally:
            subprocess.run(["umount", place.dir], check=True)


if __name__ == "__main__":
    program_exists()
    tap.run((files_of_another_user, full_file_system))
