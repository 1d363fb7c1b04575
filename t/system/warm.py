#!/usr/bin/python3
"""magpiectl warm-from: fills a node from a memcached, or another node, that is in use."""

import base64
import os
import pty
import subprocess
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import CTL, free_ports  # noqa: E402
from fake_servers import Fake  # noqa: E402
from packets import read, store  # noqa: E402
from server import Server, pattern, program_exists  # noqa: E402
from warming import (DONE, FAILED, USAGE, from_each_source, item, place, summary,  # noqa: E402
                     warm)


def b64(key):
    """A key as meta commands take it with the flag b."""
    return base64.b64encode(key) + b" b"


def is_ambiguous(source):
    """True for a memcached with mgdump, which lists the key "Zm9v b" as it would list "foo"."""
    return (source.once(b"stats cluster\r\n") == b"ERROR\r\n" and
            source.once(b"version\r\n") != b"VERSION 1.6.18\r\n")


def fill(conn, with_blanks):
    """Items of all kinds; their names as mg wants them."""
    names = []
    for size in (0, 1, 50, 1000, 16000, 65534, 65535, 65536, 200000, 1048576, 5000000):
        value = (b"\r\nEN\r\nflush_all\r\n%d " % size * (size // 20 + 1))[:size]
        names.append(b"size-%d" % size)
        tap.is_(conn.set(names[-1], value, flags=size), b"STORED\r\n", "an item of %d bytes" % size)
    for ttl in (600, 1000, 30 * 86400, 30 * 86400 + 2, 200 * 86400):
        names.append(b"ttl-%d" % ttl)
        conn.set(names[-1], b"x", 4294967295, ttl if ttl <= 30 * 86400 else int(time.time()) + ttl)
    for name in (b"50%", b"a%20b", b"k=v&\"w\"", "Grüße".encode(), b"\x01\x7f\xff\t", b"k" * 250,
                 b"mg", b"END", b"b"):
        names.append(name)
        conn.set(name, b"odd")
    for name in (b"plain", b"with a blank", b"\0\r\n\xff", bytes(range(186))):
        names.append(b64(b"b" + name[1:]))
        conn.ask(b"ms " + names[-1][:-2] + b" 2 b F3\r\nxy\r\n")
    if with_blanks:  # the binary protocol stores such keys without a mark
        conn.close()
        for name in (b"of the binary protocol", b"Zm9v b"):
            if name == b"Zm9v b" and is_ambiguous(with_blanks):
                continue
            names.append(b64(name))
            with with_blanks.conn() as c:
                c.send(store("set", name, b"xyz", 9))
                tap.is_(read(c).status, 0, "a key with blanks")
    return names


def kinds(source, target):
    """Sizes, flags, times to live and keys of every kind arrive as they are."""
    begin = time.monotonic()
    with source.conn() as c:
        names = fill(c, source)
    code, said, err = warm(target, source.port)
    tap.is_((code, said, err), (DONE, summary(len(names)), ""), "every kind of item is copied")
    with source.conn() as theirs, target.conn() as ours:
        for name in names:
            if name in (b64(b"of the binary protocol"), b64(b"Zm9v b")):
                tap.is_(item(ours, name)[:2], (b"xyz", 9), "%r is there" % name)
                continue
            want, got = item(theirs, name), item(ours, name)
            late = time.monotonic() - begin + 2  # an item's time stands still on its way
            tap.ok(got is not None and got[:3] == want[:3] and abs(got[3] - want[3]) <= late,
                   "%.60r is the same" % name, (got and got[1:], want[1:]))
    code, said, err = warm(target, source.port)
    tap.is_((code, said), (DONE, summary(0, len(names))), "again: all are present")
    tap.ok("outdated" in err and "takeover" in err, "it warns, and names the safe way", err)


def choices(source, target):
    """What is present or of another prefix stays where it is; a dry run writes nothing."""
    with source.conn() as c, target.conn() as t:
        for i in range(100):
            c.set(b"user:%d" % i, b"old", 1)
            c.set(b"page:%d" % i, b"12345")
        c.ask(b"ms %s 3 b\r\nold\r\n" % b64(b"user: b")[:-2])
        c.set(b"user:stale", b"x")
        c.ask(b"md user:stale I T100\r\n")
        c.ask(b"mg user:fetched t N100\r\n")
        t.set(b"user:7", b"new", 2)
        code, said, err = warm(target, source.port, "--prefix", "user:", "--dry-run")
        tap.is_((code, said, err), (DONE, {"to copy": 101, "gone": 2, "failed": 0}, ""),
                "a dry run counts")
        tap.is_(t.stats()["curr_items"], "1", "and writes nothing")
        code, said, err = warm(target, source.port, "--prefix", "user:")
        tap.is_((code, said), (DONE, summary(100, 1, 2)), "keys of a prefix", err)
        tap.is_(item(t, b"user:7")[:2], (b"new", 2), "what was written to the target stays")
        tap.is_(item(t, b"user:8")[:2], (b"old", 1), "the rest is there")
        tap.is_(c.ask(b"mg user:8 h u\r\n"), b"HD h0\r\n", "the source does not take it for used")
        tap.is_([t.get(b"page:1"), t.get(b"user:stale"), t.get(b"user:fetched")], [None] * 3,
                "no others, nothing stale, no placeholder")


def sources():
    """A memcached and a node of ours as the source."""
    from_each_source(kinds, choices)


def small_target():
    """Items that the target has evicted do not count as copied."""
    with Server() as source, Server("-m", "4") as target, source.conn() as c:
        for i in range(320):
            c.set(b"k%d" % i, os.urandom(50000))
        code, said, err = warm(target, source.port)
        with target.conn() as t:
            kept = int(t.stats()["curr_items"])
        tap.is_((code, said), (FAILED, summary(copied=kept, failed=320 - kept)),
                "a target with too little memory")
        tap.ok("(-m) is too small" in err, "the reason is named", err)


def terminal():
    """On a terminal a line tells how far it is, and is gone in the end."""
    with Server() as source, Server() as target:
        with source.conn() as c:
            for i in range(100):
                c.set(b"t%d" % i, b"x" * 10000)
        ours, its = pty.openpty()
        ctl = subprocess.Popen([CTL, "-s", place(target.port), "warm-from", place(source.port),
                                "--rate", "1m"], stdin=its, stdout=subprocess.PIPE, stderr=its)
        out = ctl.communicate(timeout=60)[0]
        os.close(its)
        shown = b""
        try:
            while True:
                shown += os.read(ours, 65536)
        except OSError:  # the other side is closed
            os.close(ours)
        tap.ok(b"\nvalues       1000000 bytes in " in out, "the summary", out)
        tap.is_(shown, pattern(rb"\r100 keys found\x1b\[K(\r\d+ of 100 keys \(\d+ %\), [^\r\n]+"
                               rb"\x1b\[K)+\r\x1b\[K"), "one line, renewed")


def lister(keys, value=b"EN\r\n", end=b"EN\r\n"):
    """A Fake's answers: a list, and the same to every mg."""
    def answer(line):
        if line.startswith(b"lru_crawler mgdump"):
            return b"OK\r\n" + b"".join(b"mg %s\r\n" % key for key in keys) + end
        return b"MN\r\n" if line == b"mn\r\n" else value
    return answer


def odd_servers(target):
    """Sources that say what they should not: never a crash, never an endless wait."""
    busy = [b"BUSY currently processing crawler request\r\n"]
    for name, answer, want, text in [
            ("keys that are evicted meanwhile", lister([b"a", b"b"]),
             (DONE, summary(gone=2)), ""),
            ("an item about to expire", lister([b"a"], b"VA 1 f0 t2\r\na\r\n"),
             (DONE, summary(gone=1)), ""),
            ("an empty one", lister([]), (DONE, summary()), ""),
            ("one that is busy at first", lambda line: busy.pop() if busy and b"mgdump" in line
             else lister([])(line), (DONE, summary()), ""),
            ("keys that are none", lister([b"", b"k" * 251, b"x" * 249 + b" ", b"fine"]),
             (FAILED, summary(gone=1, failed=3)), "3 lines"),
            ("a line without an end", lister([b"a" * 70000]),
             (FAILED, summary(failed=1)), "1 lines"),
            ("an endless line", lister([b"a" * 200000]), (FAILED, {}), "unterminated"),
            ("an error for each key", lister([b"a", b"b"], b"SERVER_ERROR out of it\r\n"),
             (FAILED, summary(failed=2)), "out of it"),
            ("thousands of errors", lister([b"%d" % i for i in range(5000)], b"SERVER_ERROR\r\n"),
             (FAILED, None), "answers: SERVER_ERROR"),
            ("no meta commands", lambda line: b"ERROR\r\n" if line == b"mn\r\n"
             else lister([b"a"])(line), (FAILED, summary()), "support meta commands"),
            ("nonsense", lambda line: b"HTTP/1.1 400 Bad Request\r\n", (FAILED, {}), "400 Bad"),
            ("a size that is none", lister([b"a"], b"VA -1 f0 t-1\r\n"),
             (FAILED, summary()), "VA -1"),
            ("a size beyond all", lister([b"a"], b"VA 4000000000 f0 t-1\r\n"),
             (FAILED, summary()), "VA 4000000000"),
            ("a value without its end", lister([b"a"], b"VA 1 f0 t-1\r\nabcdef\r\n"),
             (FAILED, summary()), "unterminated value"),
            ("flags of 33 bits", lister([b"a"], b"VA 9 f4294967296 t-1\r\nflush_all\r\n"),
             (FAILED, summary(failed=1)), "CLIENT_ERROR"),
            ("an item without flags", lister([b"bare"], b"VA 1\r\na\r\n"), (DONE, summary(1)), "")]:
        with Fake(answer) as source:
            code, said, err = warm(target, source.port)
        tap.ok(code == want[0] and want[1] in (said, None) and text in err and (text or not err),
               "a source with " + name, (code, said, err))
    with target.conn() as t:
        tap.is_(t.stats()["curr_items"], "1", "and nothing came of it but the one item")


def refusals(target):
    """What cannot be done is said in plain words."""
    for name, options, text in [("dumps are forbidden", ("-X",), "not allowed"),
                                ("no crawler", ("-o", "no_lru_crawler"), "crawler disabled")]:
        with Server(*options) as source:
            code, said, err = warm(target, source.port)
        tap.ok((code, said) == (FAILED, {}) and text in err, name, (code, said, err))
    code, said, err = warm(target, *free_ports(1))
    tap.ok((code, said) == (FAILED, {}) and "refused" in err, "no source", (code, said, err))
    for options in (("--rate", "x"), ("--rate", "5"), ("--rate", ""), ("--rate", "9999999999g"),
                    ("--ttl", "5"), ("more",)):
        tap.is_(warm(target, target.port, *options)[0], USAGE, "warm-from " + " ".join(options))
    ctl = subprocess.run([CTL, "-s", place(target.port), "warm-from", place(target.port)],
                         env={"TMPDIR": "/nonexistent"}, stdout=subprocess.PIPE,
                         stderr=subprocess.PIPE, timeout=60, check=False)
    tap.ok(ctl.returncode == FAILED and b"TMPDIR" in ctl.stderr, "no room for the list", ctl)


def main():
    """Every function of this file."""
    program_exists()
    sources()
    for function in (small_target, terminal):
        tap.guarded(function)
    for function in (odd_servers, refusals):
        with Server() as target:
            tap.guarded(function, target)
    tap.done()


main()
