#!/usr/bin/python3
"""-e FILE: a node that ended cleanly comes back with its items, any other starts empty."""

import os
import signal
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from memory_files import BIG, Place  # noqa: E402
from server import REFERENCE, Server, exits, program_exists, wait_until  # noqa: E402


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
        cold(place, "(-C)", "-m", "128", "-C")
        cold(place, "(-f, -n", "-m", "128", "-C", "-f", "1.5")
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
    """Items come back only into a cluster that has kept running; see t/scenarios/returns.py."""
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


def locked_and_in_advance():
    """-k and -L go together with it, and memory that is given up is the system's again."""
    with Place() as place:
        for args in (("-k", "-m", "8"), ("-L", "-m", "8")):
            with place.server(*args) as s, s.conn() as c:
                had = fill(c)
            with place.server(*args) as s, s.conn() as c:
                tap.is_(seen(c), had, "with " + args[0])
            os.unlink(place.file)
        with place.server("-m", "64") as s, s.conn() as c:
            for i in range(2000):
                c.set(b"key-%d" % i, b"x" * 10000)
            most = os.stat(place.file).st_blocks * 512
            c.ask(b"cache_memlimit 8\r\n")
            shrunk = lambda: os.stat(place.file).st_blocks * 512 < most / 2  # noqa: E731
            tap.ok(wait_until(shrunk), "cache_memlimit gives the file's memory back",
                   (most, os.stat(place.file).st_blocks * 512))


def main():
    """Every function of this file."""
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached keeps its file by other rules")
    tap.run((clean_stops, cold_starts, in_a_cluster, failed_start, refused, locked_and_in_advance))


main()
