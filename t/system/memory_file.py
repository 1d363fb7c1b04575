#!/usr/bin/python3
"""-e FILE: a node that ended cleanly comes back with its items, any other starts empty."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from server import REFERENCE, Server, exits, program_exists, wait_until  # noqa: E402

WHERE = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None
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


def fill(c):
    """Stores some of everything; what a client sees of it."""
    c.set(b"plain", b"value")
    c.set(b"big", BIG, flags=7)
    c.set(b"flags", b"wide", flags=0xdeadbeef)
    c.set(b"mortal", b"soon", exptime=1000)
    c.set(b"gone", b"x")
    c.ask(b"delete gone\r\n")
    c.ask(b"ms own 2 E123456\r\nab\r\n")
    c.set(b"number", b"41")
    c.ask(b"incr number 1\r\n")
    return seen(c)


def seen(c):
    """Value, flags and cas of each key."""
    found = {}
    for key in (b"plain", b"big", b"flags", b"mortal", b"gone", b"own", b"number"):
        line = c.ask(b"mg %s v f c s\r\n" % key).split()
        found[key] = line if line[0] == b"EN" else (line[2:], c.exact(int(line[1]) + 2))
    return found


def clean_stops():
    """Signals and commands that end the node leave the file whole."""
    for name, how in (("SIGUSR1", signal.SIGUSR1), ("SIGTERM", signal.SIGTERM),
                      ("SIGINT", signal.SIGINT), ("shutdown", b"shutdown\r\n"),
                      ("shutdown graceful", b"shutdown graceful\r\n")):
        with Place() as place:
            with place.server() as s, s.conn() as c:
                had = fill(c)
                if isinstance(how, bytes):
                    c.send(how)
                    tap.is_(s.wait(), 0, name + " ends it")
                else:
                    tap.is_(s.stop(how), 0, name + " ends it")
            with place.server() as s, s.conn() as c:
                tap.is_(seen(c), had, "after %s all is there: values, flags, cas" % name)
                ttl = int(c.ask(b"mg mortal t\r\n").split()[1][1:])
                tap.ok(900 < ttl <= 1000, "and the time left", ttl)
                tap.is_(c.stats()["curr_items"], "6", "and curr_items")
                tap.ok(s.logs("6 items restored"), "and a line says so", s.stderr())
                old = int(had[b"plain"][0][2][1:])
                c.set(b"plain", b"new")
                new = int(c.ask(b"mg plain c\r\n").split()[1][1:])
                tap.ok(new > old, "cas goes on rising", (old, new))


def cold(place, because, *args, stop=signal.SIGTERM):
    """A node with these args must start empty, and say why."""
    with place.server(*args) as s, s.conn() as c:
        tap.is_(c.get(b"plain"), None, "empty: " + because)
        tap.ok(s.logs(because), "and a line says why", s.stderr())
        fill(c)
        s.stop(stop) if stop != signal.SIGKILL else s.kill()
        if stop == signal.SIGKILL:
            s.proc.returncode = 0  # as was wanted


def cold_starts():
    """A crash, other settings and a damaged file."""
    with Place() as place:
        cold(place, "it is new", stop=signal.SIGKILL)
        cold(place, "did not exit cleanly")
        cold(place, "(-m) was 64 MiB and is 128 MiB", "-m", "128")
        cold(place, "(-I)", "-m", "128", "-I", "2m")
        cold(place, "(-C)", "-m", "128", "-I", "2m", "-C")
        cold(place, "(-f, -n", "-m", "128", "-I", "2m", "-C", "-f", "1.5")
        cold(place, "was 128 MiB and is 64 MiB")
        with open(place.file, "r+b") as f:
            f.seek(1000)
            f.write(b"damage")
        cold(place, "it is damaged")
        with open(place.file, "wb") as f:
            f.write(b"somebody's notes\n")
        cold(place, "it was not written by this version")
        with place.server() as s, s.conn() as c:
            tap.is_(c.get(b"plain"), b"value", "and what was stored since is there again")


def in_a_cluster():
    """Items come back only into a cluster that has kept running; see t/cluster/returns.py."""
    cluster = ("--cluster", "--cluster-port=0")
    with Place() as place:
        with place.server() as s, s.conn() as c:
            fill(c)
        for why, is_damaged in (("no cluster node has saved it", False),
                                ("no other node has kept running", True), ("it is damaged", False)):
            with place.server(*cluster) as s, s.conn() as c:
                tap.is_(c.get(b"plain"), None, "a node of a cluster starts empty")
                tap.ok(s.logs(why), "and says that " + why, s.stderr())
                fill(c)
            if is_damaged:
                with open(place.file, "r+b") as f:
                    f.seek(-40, os.SEEK_END)
                    f.write(b"damage")
        cold(place, "it is that of a cluster node")


def failed_start():
    """A start that comes to nothing costs nothing."""
    with Place() as place:
        with place.server() as s, s.conn() as c:
            had = fill(c)
        with Server() as other:
            code, said = exits("-l", "127.0.0.1", "-p", other.port, "-e", place.file)
            tap.ok(code not in (0, None), "the port is taken", "code %s: %s" % (code, said))
        with place.server() as s, s.conn() as c:
            tap.is_(seen(c), had, "the next start finds all")


def refused():
    """Files that cannot be used."""
    with Place() as place:
        with place.server() as s, s.conn() as c:
            fill(c)
            code, said = exits("-l", "127.0.0.1", "-p", "-1", "-e", place.file)
            tap.ok(code not in (0, None) and "another process uses it" in said,
                   "a second process is refused", "code %s: %s" % (code, said))
            tap.is_(c.get(b"plain"), b"value", "and the first goes on")
        for name, path, what in (
                ("a missing folder", place.dir + "/none/items", "No such file or directory"),
                ("a folder", place.dir, "Is a directory"),
                ("a device", "/dev/null", "not a regular file")):
            code, said = exits("-l", "127.0.0.1", "-p", "-1", "-e", path)
            tap.ok(code not in (0, None) and what in said, name, "code %s: %s" % (code, said))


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


def locked_and_in_advance():
    """-k and -L go together with it, and memory that is given up is the system's again."""
    with Place() as place:
        for args in (("-k",), ("-L",)):
            with place.server(*args) as s, s.conn() as c:
                had = fill(c)
            with place.server(*args) as s, s.conn() as c:
                tap.is_(seen(c), had, "with " + args[0])
            os.unlink(place.file)
        with place.server("-m", "64") as s, s.conn() as c:
            for i in range(5000):
                c.set(b"key-%d" % i, b"x" * 10000)
            most = os.stat(place.file).st_blocks * 512
            c.ask(b"cache_memlimit 16\r\n")
            shrunk = lambda: os.stat(place.file).st_blocks * 512 < most / 2  # noqa: E731
            tap.ok(wait_until(shrunk, 30), "cache_memlimit gives the file's memory back",
                   (most, os.stat(place.file).st_blocks * 512))


def main():
    """Every function of this file."""
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached keeps its file by other rules")
    tap.run((clean_stops, cold_starts, in_a_cluster, failed_start, refused, files_of_another_user,
             full_file_system, locked_and_in_advance))


main()
