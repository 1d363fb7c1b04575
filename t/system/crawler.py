#!/usr/bin/python3
"""lru_crawler: expired items are swept on request, and the keys can be listed."""

import base64
import os
import re
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from dumps import STILL, complete, fill  # noqa: E402
from server import NEW, REFERENCE, Server, pattern, program_exists, rows, wait_until  # noqa: E402

FORMAT = b"CLIENT_ERROR bad command line format\r\n"
BAD_CLASS = b"BADCLASS invalid class id\r\n"
MISSING = pattern(rb"(CLIENT_ERROR bad command line format|ERROR)\r\n")
STARTED = b"" if REFERENCE else b"OK\r\n"  # what stands before the first line since 1.6.43
LINE = re.compile(r"key=(?P<key>\S+) exp=(?P<exp>-1|\d+) la=(?P<la>\d+) cas=(?P<cas>\d+) "
                  r"fetch=(?P<fetch>yes|no) cls=(?P<cls>\d+) size=(?P<size>\d+)"
                  + (r"\n" if REFERENCE else r" flags=(?P<flags>\d+) \n"))
MANY = 5000


def answers(s):
    """What each sub-command says."""
    rows(s, [
        ("bare lru_crawler", b"lru_crawler\r\n", MISSING),
        ("an unknown word", b"lru_crawler nonsense\r\nlru_crawler nonsense 1\r\nmn\r\n",
         pattern(rb"((CLIENT_ERROR [a-z ]+|ERROR)\r\n){2}MN\r\n")),
        ("enable although it is on", b"lru_crawler enable\r\n",
         b"ERROR failed to start lru crawler thread\r\n"),
        ("crawl without a class", b"lru_crawler crawl\r\n", MISSING),
        ("crawl of class 0", b"lru_crawler crawl 0\r\n", BAD_CLASS),
        ("crawl of class 64", b"lru_crawler crawl 64\r\n", BAD_CLASS),
        ("crawl of a word", b"lru_crawler crawl abc\r\n", BAD_CLASS),
        ("crawl of a good class and a bad one", b"lru_crawler crawl 1,99\r\n", BAD_CLASS),
        ("sleep without a number", b"lru_crawler sleep\r\n", MISSING),
        ("sleep of a word", b"lru_crawler sleep abc\r\n", FORMAT),
        ("negative sleep", b"lru_crawler sleep -1\r\n", FORMAT),
        ("sleep over a second", b"lru_crawler sleep 1000001\r\n",
         b"CLIENT_ERROR sleep must be one second or less\r\n"),
        ("sleep", b"lru_crawler sleep 1000\r\n", b"OK\r\n"),
        ("tocrawl without a number", b"lru_crawler tocrawl\r\n", MISSING),
        ("tocrawl of a word", b"lru_crawler tocrawl abc\r\n", FORMAT),
        ("tocrawl", b"lru_crawler tocrawl 77\r\n", b"OK\r\n"),
        ("metadump without a class", b"lru_crawler metadump\r\n", MISSING),
        ("metadump of class 0", b"lru_crawler metadump 0\r\n", BAD_CLASS),
        ("metadump of class 99", b"lru_crawler metadump 99\r\n", BAD_CLASS),
        ("metadump of a word", b"lru_crawler metadump abc\r\n", BAD_CLASS),
        ("mgdump of class 99", b"lru_crawler mgdump 99\r\n", BAD_CLASS, NEW),
        ("an empty cache", b"lru_crawler metadump hash\r\n", STARTED + b"END\r\n"),
        ("an empty cache, mgdump", b"lru_crawler mgdump hash\r\n", b"OK\r\nEN\r\n", NEW),
    ])
    with s.conn() as c:
        shown = c.stats(b"settings")
        tap.is_((shown["lru_crawler_sleep"], shown["lru_crawler_tocrawl"]), ("1000", "77"),
                "stats settings shows sleep and tocrawl")
    s.once(b"lru_crawler sleep 0\r\nlru_crawler tocrawl 0\r\n")


def pipelines(s):
    """A dump hands the connection over: nothing may stand before it, much may follow."""
    refused = rb"ERROR cannot pipeline other commands before (metadump|mgdump)\r\n"
    with s.conn() as c:
        c.set(b"pipe", b"x")
    rows(s, [
        ("metadump behind version", b"version\r\nlru_crawler metadump all\r\nmn\r\n",
         pattern(rb"VERSION [^\r]+\r\n" + refused + rb"MN\r\n")),
        ("metadump behind a set", b"set p 0 0 1\r\nx\r\nlru_crawler metadump all\r\nmn\r\n",
         pattern(rb"STORED\r\n" + refused + rb"MN\r\n")),
        ("mgdump behind a set", b"set p 0 0 1\r\nx\r\nlru_crawler mgdump all\r\nmn\r\n",
         pattern(rb"STORED\r\n" + refused + rb"MN\r\n"), NEW),
        ("what is pipelined behind a dump is answered behind it",
         b"lru_crawler metadump hash\r\nget pipe\r\nmn\r\n",
         pattern(STARTED + rb"(key=[^\n]+\n)+END\r\nVALUE pipe 0 1\r\nx\r\nEND\r\nMN\r\n")),
        ("what is pipelined behind an mgdump", b"lru_crawler mgdump hash\r\nget pipe\r\nmn\r\n",
         pattern(rb"OK\r\n(mg \S+\r\n)+EN\r\nVALUE pipe 0 1\r\nx\r\nEND\r\nMN\r\n"), NEW),
    ])
    with s.conn() as c:
        for _ in range(3):
            got = c.ask(b"lru_crawler metadump all\r\n", b"END\r\n")
            tap.ok(got.endswith(b"END\r\n") and b"key=pipe " in got, "one dump after another", got)
        tap.is_(c.get(b"pipe"), b"x", "and the connection goes on")


def disabled():
    """The crawler can be turned off and on."""
    with Server("-o", "no_lru_crawler") as s, s.conn() as c:
        off = b"CLIENT_ERROR lru crawler disabled\r\n"
        tap.is_(c.ask(b"lru_crawler crawl all\r\n"), off, "crawl while it is off")
        tap.is_(c.ask(b"lru_crawler metadump all\r\n"), off, "metadump while it is off")
        if REFERENCE:
            tap.skip("mgdump while it is off", NEW)
        else:
            tap.is_(c.ask(b"lru_crawler mgdump all\r\n"), off, "mgdump while it is off")
        tap.is_(c.stats(b"settings")["lru_crawler"], "no", "stats settings says so")
        tap.is_(c.ask(b"lru_crawler enable\r\n"), b"OK\r\n", "enable")
        tap.is_(c.stats(b"settings")["lru_crawler"], "yes", "stats settings follows")
        tap.is_(c.ask(b"lru_crawler enable\r\n"), b"ERROR failed to start lru crawler thread\r\n",
                "enable twice")
        c.set(b"a", b"x")
        tap.is_(c.ask(b"lru_crawler crawl all\r\n"), b"OK\r\n", "now it crawls")
        tap.is_(c.ask(b"lru_crawler disable\r\n"), b"OK\r\n", "disable")
        tap.is_(c.ask(b"lru_crawler disable\r\n"),
                pattern(rb"(OK|ERROR failed to stop lru crawler thread)\r\n"), "disable twice")
        if REFERENCE:  # its thread may not have heard yet
            off = pattern(rb"(CLIENT_ERROR lru crawler disabled|ERROR an unknown error happened)"
                          rb"\r\n")
        tap.is_(c.ask(b"lru_crawler crawl all\r\n"), off, "and it is off again")


def forbidden():
    """-X."""
    with Server("-X") as s:
        rows(s, [
            ("-X metadump", b"lru_crawler metadump all\r\nmn\r\n",
             b"ERROR metadump not allowed\r\nMN\r\n"),
            ("-X mgdump", b"lru_crawler mgdump all\r\nmn\r\n",
             b"ERROR key dump not allowed\r\nMN\r\n", NEW),
            ("-X crawl is allowed", b"lru_crawler crawl all\r\n",
             pattern(rb"(OK|NOTSTARTED no items to crawl)\r\n")),
        ])


def crawls():
    """crawl removes expired items that are never requested."""
    with Server(*STILL) as s, s.conn() as c:
        for i in range(1000):
            c.send(b"set over%d 0 2 10 noreply\r\n0123456789\r\n" % i)
        for i in range(10):
            c.send(b"set here%d 0 5000 10 noreply\r\n0123456789\r\n" % i)
        c.wait_seconds(2)
        starts = int(c.stats()["lru_crawler_starts"])
        said = set()

        def swept():  # asked again, since one pass may come in the second they expire in
            said.add(c.ask(b"lru_crawler crawl all\r\n"))
            return c.stats()["curr_items"] == "10"
        tap.ok(wait_until(swept), "crawl all: expired items are gone", c.stats()["curr_items"])
        tap.ok(b"OK\r\n" in said
               and said <= {b"OK\r\n", b"BUSY currently processing crawler request\r\n"},
               "and it says OK", said)
        stats = c.stats()
        tap.is_(stats["crawler_reclaimed"], "1000", "crawler_reclaimed counts them")
        tap.ok(int(stats["crawler_items_checked"]) >= 1000, "crawler_items_checked",
               stats["crawler_items_checked"])
        # The node's own sweep may have freed them before the requested pass begins.
        tap.ok(wait_until(lambda: int(c.stats()["lru_crawler_starts"]) > starts),
               "lru_crawler_starts", starts)
        tap.is_(stats["expired_unfetched"], "1000", "expired_unfetched: they were never requested")
        cls = re.search(rb" cls=(\d+) ", c.ask(b"me here0\r\n")).group(1)
        tap.is_(c.ask(b"lru_crawler crawl %s\r\n" % cls), pattern(rb"(OK|BUSY [a-z ]+)\r\n"),
                "crawl of one class")


def dump(c, what, key=b"metadump"):
    """The lines of a dump, without its first and last one."""
    end = b"END\r\n" if key == b"metadump" else b"EN\r\n"
    got = c.ask(b"lru_crawler %s %s\r\n" % (key, what), end)
    begin = STARTED if key == b"metadump" else b"OK\r\n"
    if not got.startswith(begin) or not got.endswith(end):
        raise ValueError("%s %s: %r ... %r" % (key, what, got[:100], got[-100:]))
    return got[len(begin):-len(end)]


def metadump():
    """A line says what the item is."""
    with Server(*STILL) as s, s.conn() as c:
        now = time.time()
        c.send(b"set plain 7 0 3 noreply\r\nabc\r\nset timed 0 1000 5 noreply\r\nabcde\r\n"
               b"set over 0 -1 1 noreply\r\nx\r\nset \x01%\xff\"= 0 0 1 noreply\r\nx\r\n"
               b"ms YSBi 1 b q\r\nx\r\nmn\r\n")
        c.line()
        c.ask(b"get timed\r\n", b"END\r\n")
        cas = c.ask(b"gets plain\r\n", b"END\r\n").split()[4]
        c.send(b"set plain 7 0 3 noreply\r\nabc\r\n")  # so that it was not fetched
        cas = c.ask(b"mg plain c u\r\n").split()[1][1:]
        me = c.ask(b"me plain\r\n").split()
        lines = dump(c, b"hash").decode().splitlines(True)
        items = {m["key"]: m.groupdict() for m in map(LINE.fullmatch, lines) if m}
        tap.is_(len(items), len(lines), "every line has its form")
        tap.is_(sorted(items), sorted(["plain", "timed", "%01%25%FF%22%3D", "a%20b"]),
                "every live key, URI-encoded, and no expired one")
        plain, timed = items["plain"], items["timed"]
        tap.is_((plain["exp"], plain["fetch"], plain["cas"].encode()), ("-1", "no", cas),
                "exp, fetch and cas")
        tap.is_((b"cls=" + plain["cls"].encode(), b"size=" + plain["size"].encode()),
                (me[-2], me[-1]), "cls and size are those of me")
        tap.ok(int(plain["size"]) > 8, "size counts the header too", plain)
        tap.between(int(timed["exp"]), now + 996, time.time() + 1004, "exp is a unix time")
        tap.is_(timed["fetch"], "yes", "a fetched item")
        tap.between(int(plain["la"]), now - 4, time.time() + 4, "la is a unix time")
        if not REFERENCE:
            tap.is_((plain["flags"], timed["flags"]), ("7", "0"), "flags")
        cls = plain["cls"].encode()
        tap.ok(b"key=plain " in dump(c, cls), "one class")
        tap.is_(dump(c, cls + b"," + cls).count(b"key=plain "), 1, "a class that is named twice")
        tap.is_(dump(c, b"63"), b"", "a class without items")
        c.ask(b"flush_all\r\n")
        tap.is_(dump(c, b"hash"), b"", "nothing after a flush")


def mgdump():
    """Lines that can be sent back as commands."""
    if REFERENCE:
        tap.skip("mgdump", NEW)
        return
    with Server() as s, s.conn() as c:
        raw = b"a b\r\n\0"
        c.send(b"set plain 0 0 1\r\nx\r\nset over 0 -1 1\r\nx\r\nms %s 1 b\r\nx\r\n"
               % base64.b64encode(raw))
        for _ in range(3):
            c.line()
        for what in (b"hash", b"all"):
            lines = dump(c, what, b"mgdump").splitlines(True)
            tap.is_(sorted(lines), sorted([b"mg plain\r\n",
                                           b"mg %s b\r\n" % base64.b64encode(raw)]),
                    "mgdump %s: text keys and base64 keys" % what.decode())
        tap.is_(s.once(b"".join(line.replace(b"\r\n", b" v\r\n") for line in lines)),
                b"VA 1\r\nx\r\n" * 2, "its lines are commands")


def many():
    """A large cache: complete, and the others are served meanwhile."""
    with Server("-m", "64", *STILL) as s, s.conn() as c, s.conn() as other:
        fill(c, MANY)
        for what in (b"hash", b"all"):
            complete(dump(c, what), MANY, "metadump " + what.decode())
            if REFERENCE:
                tap.skip("mgdump " + what.decode(), NEW)
            else:
                complete(dump(c, what, b"mgdump"), MANY, "mgdump " + what.decode())
        c.send(b"lru_crawler metadump all\r\n")
        tap.is_({other.set(b"key:%d" % i, b"new") for i in range(200)}, {b"STORED\r\n"},
                "others are served while the dump is not read")
        tap.ok(c.until(b"END\r\n").endswith(b"END\r\n"), "and the dump ends")


def main():
    """Every function of this file."""
    program_exists()
    with Server() as s:
        for function in (answers, pipelines):
            tap.guarded(function, s)
    for function in (disabled, forbidden, crawls, metadump, mgdump, many):
        tap.guarded(function)
    tap.done()


main()
