#!/usr/bin/python3
"""The data directory on a disk that is full.  Mounting that disk needs root."""

import contextlib
import os
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from datadirs import Filler, Small, crash, figure, refusal, start, state  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402

STORED = b"STORED\r\n"


def write_to_disk(s, c, key):
    """Stores a large value and waits until the disk has taken or refused it.  False if the node
    refuses it."""
    def attempts():
        return figure(s, "journal_syncs") + figure(s, "disk_errors")

    before = attempts()
    return c.set(key, os.urandom(900000)) == STORED and wait_until(lambda: attempts() > before)


def full(what, check, fsync="interval=100"):
    """Writes more than the disk takes, and has check() look at the node then."""
    with Small() as disk:
        if not disk.mounted:
            tap.skip("a full disk, " + what, "no tmpfs can be mounted here")
            return
        s = start(disk, "--on-disk-error", what, "--snapshot-after", "1g", fsync=fsync)
        with s.conn() as c:
            c.set(b"first", b"1")
            with contextlib.suppress(*((ConnectionError, ValueError) if what == "stop" else ())):
                for i in range(20):
                    if not write_to_disk(s, c, b"big%d" % (i % 4)):
                        break
            check(s, c, disk)
        crash(s)


def full_continue():
    """The cache goes on; a crash then begins empty, for the disk may have old values."""
    with Small() as disk:
        if not disk.mounted:
            tap.skip("a full disk, continue", "no tmpfs can be mounted here")
            return
        s = start(disk, "--snapshot-after", "1g")
        with s.conn() as c:
            c.set(b"first", b"1")
            tap.ok(wait_until(lambda: figure(s, "journal_syncs") > 1), "that is written")
            with Filler(disk):
                c.set(b"big", os.urandom(900000))
                tap.ok(wait_until(lambda: state(s) == "failed"), "it is said so", state(s))
                tap.is_(c.set(b"first", b"2"), STORED, "writes go on")
                tap.is_(c.get(b"first"), b"2", "reads too")
                tap.ok(wait_until(lambda: "write-ahead log incomplete" in s.stderr()), "logged",
                       s.stderr())
                crash(s)
        with start(disk) as again, again.conn() as d:
            tap.is_(d.get(b"first"), None, "no old value after a crash")


def full_heals():
    """What the node itself has filled the disk with makes room when it is of no use any more."""
    def check(s, c, disk):
        tap.ok(s.logs("write-ahead log incomplete"), "it was full", s.stderr())
        tap.ok(wait_until(lambda: state(s) == "ok"), "it heals by itself", s.stderr())
        tap.is_(c.set(b"first", b"2"), STORED, "writes go on")
        crash(s)
        # The last log may have taken the rest of the disk, so the next one can fail at once.
        with Server("--data-dir", disk.path) as again, again.conn() as d:
            tap.ok(wait_until(lambda: d.get(b"first") == b"2"), "and a crash loses nothing")

    full("continue", check, fsync="always")


def full_briefly():
    """A failed snapshot is retried at once while a crash would cost all data."""
    with Small() as disk:
        if not disk.mounted:
            tap.skip("a disk that is full for a moment", "no tmpfs can be mounted here")
            return
        s = start(disk, "--snapshot-after", "1g")
        with s.conn() as c:
            c.set(b"first", os.urandom(100000))
            tap.ok(wait_until(lambda: figure(s, "journal_syncs") > 1), "the log has a value")
            value = os.urandom(900000)
            with Filler(disk):
                c.set(b"big", value)
                tap.ok(wait_until(lambda: "snapshot failed" in s.stderr()), "a snapshot fails",
                       s.stderr())
                # The usual retry, every 10 s, logs each failure.
                errors = figure(s, "disk_errors")
                tap.ok(wait_until(lambda: figure(s, "disk_errors") - errors >
                                  s.stderr().count("snapshot failed") + 20),
                       "it is retried far more often than it is logged", s.stderr())
            tap.ok(s.logs("recovers all data again"), "one succeeds when there is room", s.stderr())
        crash(s)
        with start(disk) as again, again.conn() as d:
            tap.is_(d.get(b"big"), value, "a crash then loses nothing")


def full_start():
    """A node finds its data although there is no room for more."""
    with Small() as disk:
        if not disk.mounted:
            tap.skip("a start on a full disk", "no tmpfs can be mounted here")
            return
        with start(disk) as s, s.conn() as c:
            c.set(b"first", b"1")
        with Filler(disk):
            s = Server("--data-dir", disk.path, "-v")
            tap.ok(wait_until(lambda: state(s) == "failed"), "it serves", s.stderr())
            with s.conn() as c:
                tap.is_(c.get(b"first"), b"1", "what is there")
            crash(s)
            code, text = refusal(disk.path, "--on-disk-error", "stop")
            tap.ok(code not in (0, None) and "; stopping (" in text, "unless it is to stop then",
                   "%r: %s" % (code, text))
        with start(disk) as s, s.conn() as c:
            tap.is_(c.get(b"first"), b"1", "nothing was lost by that")


def full_end():
    """A node that ends without a whole snapshot says what will come of it."""
    with Small() as disk:
        if not disk.mounted:
            tap.skip("the end on a full disk", "no tmpfs can be mounted here")
            return
        s = start(disk, "--snapshot-after", "1g")
        with s.conn() as c, Filler(disk):
            c.set(b"big", os.urandom(900000))
            tap.ok(wait_until(lambda: state(s) == "failed"), "the disk is full", state(s))
            s.proc.terminate()
            s.proc.wait()
            tap.ok("will be empty after a restart" in s.stderr(), "it says so", s.stderr())
            crash(s)


def full_readonly():
    """Writes are refused until there is room."""
    def check(s, c, disk):
        tap.ok(wait_until(lambda: state(s) == "readonly"), "it is said so", state(s))
        tap.ok(c.set(b"first", b"2").startswith(b"SERVER_ERROR"), "writes are refused")
        tap.is_(c.get(b"first"), b"1", "reads go on")
        subprocess.run(["mount", "-o", "remount,size=64m", disk.path], check=True)
        tap.ok(wait_until(lambda: state(s) == "ok"), "until there is room", s.stderr())
        tap.is_(c.set(b"first", b"3"), STORED, "then they are taken again")

    full("readonly", check)


def full_stop():
    """The node ends, with an error."""
    def check(s, c, disk):
        code = s.wait()
        tap.ok(isinstance(code, int) and code != 0, "the node ends with an error", code)

    full("stop", check)


if __name__ == "__main__":
    program_exists()
    tap.run((full_continue, full_heals, full_briefly, full_start, full_end, full_readonly,
             full_stop))
