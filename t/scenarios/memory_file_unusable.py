#!/usr/bin/python3
"""-e FILE: a node runs although it may not write the file, or the file system is full."""

import contextlib
import os
import shutil
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import bulk  # noqa: E402
import tap  # noqa: E402
from cluster import CTL, Cluster  # noqa: E402
from memory_files import BIG, Place  # noqa: E402
from server import NotStarted, program_exists, wait_until  # noqa: E402


def status_warns(s):
    return b"the memory file is unusable" in subprocess.run(
        [CTL, "-s", "127.0.0.1:%d" % s.port, "status"], capture_output=True, check=False).stdout


@contextlib.contextmanager
def tmpfs(size):
    with Place() as place:
        subprocess.run(["mount", "-t", "tmpfs", "-osize=" + size, "none", place.dir], check=True)
        try:
            yield place
        finally:
            subprocess.run(["umount", place.dir], check=True)


def as_run(place):
    """A command under which a node sees the tmpfs as /run too."""
    return "unshare", "--mount", "sh", "-c", 'mount --bind "$0" /run && exec "$@"', place.dir


def overfill(s):
    """Writes 80 MB.  Returns the value."""
    value = os.urandom(10000)
    with s.conn() as c:
        bulk.put_many(c, ((b"key-%d" % i, value) for i in range(8000)))
    return value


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
            tap.ok(status_warns(s), "status warns")
            tap.is_(c.set(b"big", BIG), b"STORED\r\n", "the node runs without it")
            with open(pid_file, encoding="ascii") as f:
                tap.is_(f.read(), "%d\n" % s.pid, "the pid file is replaced")
        tap.is_(os.path.getsize(place.file), 2, "the memory file is left alone")


def full_file_system():
    """A tmpfs smaller than -m: the cache is as large as that, and nothing crashes."""
    value = os.urandom(10000)  # it does not compress
    with tmpfs("20m") as place:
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


def run_is_never_filled():
    """systemd fails if /run is full."""
    for options, size, kept in ((), 100, 48), (("-L",), 48, 24):
        with tmpfs("%dm" % size) as place:
            under = as_run(place)
            with place.server("-m", "60", *options, under=under) as s:
                tap.ok(s.logs("room for %d MiB, but memory_limit" % size), "the start warns")
                value = overfill(s)
            tap.ok(shutil.disk_usage(place.dir).free >= kept << 20, "%d MiB stay free" % kept)
            with place.server("-m", "60", *options, under=under) as s, s.conn() as c:
                tap.is_(c.get(b"key-7999"), value, "the items return")


def neighbour_takes_the_room():
    with tmpfs("100m") as place, place.server("-m", "8", under=as_run(place)) as s, s.conn() as c:
        with open(place.dir + "/ballast", "wb") as f:
            f.write(bytes(50 << 20))
        tap.is_(c.set(b"a", b"b"), b"STORED\r\n", "the node still stores")
        tap.ok(wait_until(lambda: status_warns(s)), "and status warns")


def file_that_another_user_has_prepared_is_not_used():
    for kind in "file", "link":
        with tmpfs("100m") as place:
            target = place.file + ".target" * (kind == "link")
            os.close(os.open(target, os.O_CREAT))
            if kind == "link":
                os.symlink(target, place.file)
            os.lchown(place.file, 1, 1)
            with contextlib.suppress(NotStarted), place.server():  # the kernel may refuse the link
                pass
            tap.is_(os.path.getsize(target), 0, "nothing is written to its " + kind)


def status_follows_the_room():
    """A file that has filled its file system, as those of 0.4.0 can, still opens whole."""
    with tmpfs("24m") as place:
        with place.server("-m", "16") as s:
            overfill(s)
            tap.ok(not status_warns(s) and "has room" not in s.stderr(), "a file that fits")
        with open(place.dir + "/ballast", "wb", buffering=0) as f:
            f.write(bytes(24 << 20))  # as far as it goes
        with place.server("-m", "16") as s, s.conn() as c:
            tap.ok(int(c.stats()["curr_items"]) > 1400, "the items return without any free room")
            tap.ok(status_warns(s), "status warns")
            os.unlink(place.dir + "/ballast")
            tap.ok(wait_until(lambda: not status_warns(s)), "until there is room")


def cluster_node_can_save_a_file_that_lacks_room():
    """Its stop appends the notes on removed keys, and the ring."""
    with tmpfs("20m") as place, Cluster(1, "-m", "32", "-v") as cluster:
        cluster.add(memory_file=place.file)
        cluster.agree()
        cluster.serves()
        overfill(cluster.node(0))
        cluster.rest()
        cluster.leave(1)
        node = cluster.start(1, memory_file=place.file)
        tap.ok(" items restored" in node.stderr(), "the items return", node.stderr())


if __name__ == "__main__":
    program_exists()
    tap.guarded(files_of_another_user)
    if subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode:
        tap.skip("a tmpfs that is full", "cannot mount one")
        tap.done()
    tap.run((full_file_system, run_is_never_filled, status_follows_the_room,
             neighbour_takes_the_room, file_that_another_user_has_prepared_is_not_used,
             cluster_node_can_save_a_file_that_lacks_room))
