#!/usr/bin/python3
"""Tests the traps of a re-implementation, for commands and items. Each was once a real bug.

Each function is one trap; its docstring says what would break. traps_server.py has those of
connections, memory and the process.
"""

import base64
import os
import struct
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from packets import (INVALID, MISS, NON_NUMERIC, OK, TOO_LARGE, UNKNOWN,  # noqa: E402
                     answers, count, packet, read, store)
from server import NEW, OURS, REFERENCE, Server, pattern, program_exists, rows  # noqa: E402

END = b"END\r\n"
FORMAT = b"CLIENT_ERROR bad command line format\r\n"
LARGE = b"SERVER_ERROR object too large for cache\r\n"
NO_MEMORY = b"SERVER_ERROR out of memory storing object\r\n"
NOOP = packet("noop", opaque=0xffff)


def statuses(s, *packets):
    """The statuses of the answers to packets, up to the server's close."""
    return [a.status for a in answers(s.once(b"".join(packets)))]


def plain_stats_keeps_memcacheds_count_of_keys():
    """Exporters and memcached's own tests count the rows of stats: one more breaks them."""
    less = 1 if REFERENCE else 0
    for args, want in (((), 93 - less), (("-o", "no_lru_crawler,no_lru_maintainer"), 84 - less)):
        with Server(*args) as s, s.conn() as c:
            tap.is_(len(c.stats()), want, "stats has %d keys %s" % (want, " ".join(args)))


def decr_pads_with_blanks_in_place():
    """A number that gets shorter keeps its length, with blanks; clients strip what they read."""
    with Server() as s:
        rows(s, [
            ("decr 10 by 1", b"set n 3 0 2\r\n10\r\ndecr n 1\r\nget n\r\n",
             b"STORED\r\n9\r\nVALUE n 3 2\r\n9 \r\n" + END),
            ("ma does the same", b"set m 0 0 3\r\n100\r\nma m MD D99 v\r\nget m\r\n",
             b"STORED\r\nVA 1\r\n1\r\nVALUE m 0 3\r\n1  \r\n" + END),
            ("and the blanks do not stop the next one", b"incr n 991\r\nget n\r\n",
             b"1000\r\nVALUE n 3 4\r\n1000\r\n" + END),
        ])
        tap.is_([a.value for a in answers(s.once(
            store("set", b"b", b"100") + count("decr", b"b", 50) + packet("get", b"b")))],
                [b"", struct.pack(">Q", 50), b"50 "], "the binary protocol pads too")


def a_refused_set_removes_the_old_value():
    """A set that fails must not leave stale data behind that its client believes replaced."""
    body = b"v" * 1049600
    with Server() as s:
        rows(s, [
            ("too large", b"set a 0 0 3\r\nold\r\nset a 0 0 1049600\r\n" + body + b"\r\nget a\r\n",
             b"STORED\r\n" + LARGE + END),
            ("too large, noreply", b"set a 0 0 3\r\nold\r\nset a 0 0 1049600 noreply\r\n" + body
             + b"\r\nget a\r\n", b"STORED\r\n" + END),
            ("too large, ms", b"set a 0 0 3\r\nold\r\nms a 1049600\r\n" + body + b"\r\nget a\r\n",
             b"STORED\r\n" + LARGE + END),
            ("too large, ms add", b"set a 0 0 3\r\nold\r\nms a 1049600 ME\r\n" + body
             + b"\r\nget a\r\n", b"STORED\r\n" + LARGE + END),
            ("too large, add: nothing was to be replaced",
             b"set a 0 0 3\r\nold\r\nadd a 0 0 1049600\r\n" + body + b"\r\nget a\r\n",
             b"STORED\r\n" + LARGE + b"VALUE a 0 3\r\nold\r\n" + END),
        ])
        tap.is_(statuses(s, store("set", b"b", b"old"), store("set", b"b", body),
                         packet("get", b"b")), [OK, TOO_LARGE, MISS], "too large, binary")
    with Server("-M", "-m", "8", env={"MAGPIE_COMPRESSION": "no"}) as s, s.conn() as c:
        value = b"x" * 200000
        c.set(b"text", b"old"), c.set(b"meta", b"old"), c.set(b"bin", b"old")
        c.set(b"added", b"old")
        filled = 0
        while c.set(b"fill%d" % filled, value) == b"STORED\r\n" and filled < 1000:
            filled += 1
        tap.ok(10 < filled < 60, "memory is full", filled)
        tap.is_(c.set(b"text", value), NO_MEMORY, "no memory for a set")
        tap.is_(c.get(b"text"), None, "its old value is gone")
        tap.is_(c.ask(b"ms meta %d\r\n%s\r\n" % (len(value), value)), NO_MEMORY,
                "no memory for an ms")
        tap.is_(c.get(b"meta"), None, "its old value is gone")
        tap.is_(c.ask(b"add added 0 0 %d\r\n%s\r\n" % (len(value), value)), NO_MEMORY,
                "no memory for an add")
        tap.is_(c.get(b"added"), b"old", "which had nothing to replace")
        got = statuses(s, store("set", b"bin", value), packet("get", b"bin"))
        tap.is_(got, [0x82, MISS], "no memory, binary")


def a_set_in_the_second_of_a_flush_survives():
    """Times are in seconds, but a value stored after a flush must be found."""
    with Server() as s, s.conn() as c:
        if REFERENCE:
            tap.skip("what was stored before the flush is gone", OURS)
        else:
            lost = sum(s.once(b"set f 0 0 1\r\nx\r\nflush_all\r\nget f\r\n")
                       != b"STORED\r\nOK\r\n" + END for _ in range(200))
            tap.is_(lost, 0, "what was stored before the flush is gone, 200 times in some seconds")
        c.wait_seconds(1)  # 1.6.18 wants a second to itself for what comes
        c.ask(b"flush_all\r\n")
        c.set(b"g", b"new")
        tap.is_(c.get(b"g"), b"new", "what was stored behind it in the same second is there")
        c.wait_seconds(1)
        tap.is_(c.get(b"g"), b"new", "and stays")
        tap.is_(c.ask(b"flush_all 2\r\nmg g\r\nflush_all 1000\r\nmn\r\n", b"MN\r\n"),
                b"OK\r\nHD\r\nOK\r\nMN\r\n", "a delayed flush touches nothing now")
        c.wait_seconds(3)
        tap.is_(c.get(b"g"), b"new", "and is forgotten when another one is asked for")


def past_exptimes_are_stored_and_gone():
    """A time in the past is no error: libraries delete by it."""
    now = int(time.time())
    with Server() as s:
        for exptime in (-1, -2147483648, now - 100, 2592001):
            rows(s, [
                ("set with exptime %d" % exptime, b"set e 0 %d 1\r\nx\r\nget e\r\n" % exptime,
                 b"STORED\r\n" + END),
                ("touch with exptime %d" % exptime,
                 b"set e 0 0 1\r\nx\r\ntouch e %d\r\nget e\r\n" % exptime,
                 b"STORED\r\nTOUCHED\r\n" + END),
                ("ms with T%d" % exptime, b"ms e 1 T%d\r\nx\r\nmg e v\r\n" % exptime,
                 b"HD\r\nEN\r\n"),
            ])
        rows(s, [
            ("30 days are relative", b"set e 0 2592000 1\r\nx\r\nmg e t\r\n",
             pattern(rb"STORED\r\nHD t(2592000|25919\d\d)\r\n")),
            ("an absolute time", b"set e 0 %d 1\r\nx\r\nmg e t\r\n" % (now + 2592100),
             pattern(rb"STORED\r\nHD t259(20|21)\d\d\r\n")),
            ("cachedump does not show what is over",
             b"flush_all\r\nset over 0 -1 1\r\nx\r\nstats cachedump 1 0\r\n",
             pattern(rb"OK\r\nSTORED\r\n(ITEM (?!over )[^\n]*\n)*END\r\n")),
        ])
        with s.conn() as c:
            c.ask(b"set over 0 -1 1\r\nx\r\n")
            c.ask(b"set here 0 0 1\r\nx\r\n")
            got = c.ask(b"lru_crawler metadump hash\r\n", END)
            tap.ok(b"key=over " not in got and b"key=here " in got,
                   "metadump does not show what is over", got)


def one_bad_key_withdraws_the_values_before_it():
    """A client reads one answer to one get: values and then an error would be two."""
    bad = b"k" * 251
    with Server() as s:
        s.once(b"set a 0 0 1\r\nx\r\nset b 0 0 900000\r\n" + b"v" * 900000 + b"\r\n")
        rows(s, [
            ("get", b"get a a %s a\r\nmn\r\n" % bad, FORMAT + b"MN\r\n"),
            ("gets", b"gets a %s\r\nmn\r\n" % bad, FORMAT + b"MN\r\n"),
            ("gat", b"gat 0 a %s\r\nmn\r\n" % bad, FORMAT + b"MN\r\n"),
            ("large values before it", b"get b b %s\r\nmn\r\n" % bad, FORMAT + b"MN\r\n"),
            ("far behind in a long line", b"get " + b"a " * 50000 + bad + b"\r\nmn\r\n",
             FORMAT + b"MN\r\n", OURS),
        ])


def get_lines_of_128_kib_work_and_no_others():
    """Multigets of thousands of keys are one line; all other endless lines are an attack."""
    line = b" ".join(b"%s%d" % (b"m" * 120, i) for i in range(1100))
    with Server() as s, s.conn() as c:
        c.set(line.split()[-1], b"last")
        tap.ok(len(line) > 131072, "a line of %d bytes" % len(line))
        for word in (b"get", b"gets"):
            tap.ok(c.ask(b"%s %s\r\n" % (word, line), END).endswith(b"\r\nlast\r\n" + END),
                   "%s of it finds the last key" % word.decode())
        for name, request in (("an unknown word", b"x" * 3000), ("blanks", b" " * 3000),
                              ("a set line", b"set " + b"x" * 3000),
                              ("a get behind 200 blanks", b" " * 200 + b"get " + b"x " * 1500),
                              ("an mg line", b"mg " + b"x" * 3000),
                              ("a delete line", b"delete " + b"x" * 3000)):
            with s.conn() as other:
                other.send(request)
                try:
                    got = other.finish()
                except TimeoutError:
                    got = b"still open"
            tap.ok(got == b"" or got.startswith((b"ERROR Too large", b"CLIENT_ERROR line")),
                   "%s without an end closes" % name, got)
        tap.is_(c.ask(b"mn\r\n"), b"MN\r\n", "the server lives")


def noreply_stays_silent():
    """An unexpected reply would be taken for that of the next command."""
    large = b"x" * 1049600
    with Server() as s:
        rows(s, [
            ("set too large", b"set a 0 0 1049600 noreply\r\n" + large + b"\r\nmn\r\n", b"MN\r\n"),
            ("add too large", b"add a 0 0 1049600 noreply\r\n" + large + b"\r\nmn\r\n", b"MN\r\n"),
            ("delete with a time", b"set a 0 0 1\r\nx\r\ndelete a 10 noreply\r\nmn\r\n",
             b"STORED\r\nMN\r\n", OURS),
            ("delete with time 0", b"set a 0 0 1\r\nx\r\ndelete a 0 noreply\r\nget a\r\n",
             b"STORED\r\n" + END),
            ("incr of a word", b"set a 0 0 1\r\nx\r\nincr a 1 noreply\r\nmn\r\n",
             b"STORED\r\nMN\r\n"),
            ("touch and delete of nothing", b"touch no 0 noreply\r\ndelete no noreply\r\nmn\r\n",
             b"MN\r\n"),
            ("flush_all and verbosity", b"flush_all noreply\r\nverbosity 0 noreply\r\nmn\r\n",
             b"MN\r\n"),
        ])
    with Server("-F") as s:
        rows(s, [("flush_all that is refused", b"flush_all noreply\r\nmn\r\n", b"MN\r\n")])


def data_is_swallowed_if_its_length_is_known():
    """The data behind a refused line must not be run as commands, nor commands be swallowed."""
    over = b"k" * 251
    with Server() as s:
        rows(s, [
            ("long key", b"set %s 0 0 9\r\nflush_all\r\nmn\r\n" % over, FORMAT + b"MN\r\n", NEW),
            ("bad flags", b"set a -1 0 9\r\nflush_all\r\nmn\r\n",
             pattern(rb"CLIENT_ERROR bad [a-z ]+\r\nMN\r\n"), NEW),
            ("bad exptime", b"set a 0 x 9\r\nflush_all\r\nmn\r\n", FORMAT + b"MN\r\n", NEW),
            ("bad cas number", b"cas a 0 0 9 x\r\nflush_all\r\nmn\r\n", FORMAT + b"MN\r\n", NEW),
            ("bad meta flag", b"ms a 9 !\r\nflush_all\r\nmn\r\n",
             b"CLIENT_ERROR invalid flag\r\nMN\r\n", NEW),
            ("too large", b"set a 0 0 1049600\r\n" + b"mn\r\n" * 262400 + b"\r\nmn\r\n",
             LARGE + b"MN\r\n"),
            ("length -1: it closes", b"set a 0 0 -1\r\nmn\r\n", FORMAT, OURS),
            ("length 2^31-1: it closes", b"set a 0 0 2147483647\r\nmn\r\n", FORMAT, OURS),
            ("length 2^32-1: it closes", b"set a 0 0 4294967295\r\nmn\r\n", FORMAT, OURS),
            ("a word for a length: it closes", b"set a 0 0 x\r\nmn\r\n", FORMAT, OURS),
            ("data that is longer: the rest is commands", b"set a 0 0 2\r\nxxxxmn\r\n",
             b"CLIENT_ERROR bad data chunk\r\nMN\r\n"),
        ])


def q_hides_the_nominal_answer_alone():
    """Pipelines of quiet commands learn of what went wrong, and of nothing else."""
    with Server() as s:
        rows(s, [
            ("mg q: EN is hidden", b"mg no q v\r\nmn\r\n", b"MN\r\n"),
            ("mg q: a hit is not", b"set a 0 0 1\r\nx\r\nmg a q v\r\nmg a q\r\nmn\r\n",
             b"STORED\r\nVA 1\r\nx\r\nHD\r\nMN\r\n"),
            ("mg q: vivify answers", b"mg viv q v N30\r\nmn\r\n", b"VA 0 W\r\n\r\nMN\r\n"),
            ("ms q: HD is hidden", b"ms a 1 q\r\nx\r\nmn\r\n", b"MN\r\n"),
            ("ms q: NS, NF and EX are not",
             b"ms a 1 q ME\r\nx\r\nms no 1 q C5\r\nx\r\nms a 1 q C1\r\nx\r\nmn\r\n",
             b"NS\r\nNF\r\nEX\r\nMN\r\n"),
            ("md q: HD is hidden", b"md a q\r\nmn\r\n", b"MN\r\n"),
            ("md q: NF and EX are not", b"md a q\r\nms a 1\r\nx\r\nmd a q C1\r\nmn\r\n",
             b"NF\r\nHD\r\nEX\r\nMN\r\n", NEW),
            ("ma q: HD and VA are hidden", b"set n 0 0 1\r\n1\r\nma n q\r\nma n q v\r\nmn\r\n",
             b"STORED\r\nMN\r\n"),
            ("ma q: NF is not", b"ma no q\r\nmn\r\n", b"NF\r\nMN\r\n"),
            ("errors are answered", b"mg a q !\r\nmg a q q\r\nmn\r\n",
             pattern(rb"(CLIENT_ERROR (invalid|duplicate) flag\r\n){2}MN\r\n")),
        ])


def w_x_and_z_come_last_in_memcacheds_order():
    """Clients compare the tail as a string: first X W, later Z X."""
    with Server() as s:
        rows(s, [
            ("vivify", b"mg v N30 t v\r\nmg v N30 v\r\n",
             pattern(rb"VA 0 t(30|2\d) W\r\n\r\nVA 0 Z\r\n\r\n")),
            ("stale", b"ms s 1\r\nx\r\nmd s I T30\r\nmg s c\r\nmg s v k Oq\r\n",
             pattern(rb"HD\r\nHD\r\nHD c\d+ X W\r\nVA 1 ks Oq Z X\r\nx\r\n"), OURS),
            ("recache", b"ms r 1 T20\r\nx\r\nmg r R30 t\r\nmg r R30\r\n",
             pattern(rb"HD\r\nHD t(20|1\d) W\r\nHD Z\r\n")),
            ("flags come back in the order they were asked for",
             b"ms o 1 F9\r\nx\r\nmg o Oq s k f t v\r\nmg o t f k s v Oq\r\n",
             b"HD\r\nVA 1 Oq s1 ko f9 t-1\r\nx\r\nVA 1 t-1 f9 ko s1 Oq\r\nx\r\n"),
        ])


def no_blank_follows_the_last_flag():
    """Clients split at blanks: one more is an empty flag."""
    with Server() as s:
        rows(s, [
            ("HD, EN, NF, NS, VA", b"ms a 1\r\nx\r\nmg a\r\nmg no\r\nmd no\r\nms a 1 ME\r\ny\r\n"
             b"mg a v\r\nma no\r\n",
             b"HD\r\nHD\r\nEN\r\nNF\r\nNS\r\nVA 1\r\nx\r\nNF\r\n"),
            ("k and O are echoed on EN", b"mg no k Oabc v\r\n", b"EN kno Oabc\r\n"),
            ("and on the others", b"md no k Oabc\r\nma no Oabc k\r\nms a 1 ME Oabc k\r\ny\r\n",
             b"NF kno Oabc\r\nNF Oabc kno\r\nNS Oabc ka\r\n"),
        ])


def h_and_l_tell_of_before():
    """The h and l flags report earlier accesses, not the request that asks."""
    with Server() as s:
        rows(s, [
            ("h", b"ms a 1\r\nx\r\nmg a h\r\nmg a h\r\n", b"HD\r\nHD h0\r\nHD h1\r\n"),
            ("u is no hit", b"ms b 1\r\nx\r\nmg b u h\r\nmg b u h\r\nmg b h\r\nmg b u h\r\n",
             b"HD\r\nHD h0\r\nHD h0\r\nHD h0\r\nHD h1\r\n"),
            ("a new value is not hit", b"mg a h\r\nms a 1\r\ny\r\nmg a h\r\n",
             b"HD h1\r\nHD\r\nHD h0\r\n"),
            ("me is no hit", b"ms c 1\r\nx\r\nme c\r\nmg c h\r\n",
             pattern(rb"HD\r\nME c [^\r]*fetch=no[^\r]*\r\nHD h0\r\n")),
        ])
        with s.conn() as c:
            began = c.clock()
            c.ask(b"ms l 1\r\nx\r\n")
            c.wait_seconds(2)
            tap.between(c.idle(b"l"), 2, c.clock() - began, "l is the time before")
            looked = c.clock()
            tap.between(c.idle(b"l"), 2, c.clock() - began, "the first hit does not end it")
            if REFERENCE:
                tap.skip("the second does", "memcached notes it later")
            else:
                tap.between(c.idle(b"l"), 0, c.clock() - looked, "the second does")


def cas_changes_with_every_change_and_no_touch():
    """A cas that misses a change loses an update; one that changes too often is never stored."""
    with Server() as s, s.conn() as c:
        def number():
            return int(c.ask(b"mg k c u\r\n").split()[1][1:])
        c.set(b"k", b"1")
        seen = [number()]
        for name, request in (
                ("set", b"set k 0 0 1\r\n1\r\n"), ("replace", b"replace k 0 0 1\r\n1\r\n"),
                ("append", b"append k 0 0 1\r\n1\r\n"), ("prepend", b"prepend k 0 0 1\r\n1\r\n"),
                ("incr", b"incr k 1\r\n"), ("decr", b"decr k 1\r\n"), ("ma", b"ma k\r\n"),
                ("ms", b"ms k 1\r\n5\r\n"), ("md I", b"md k I T100\r\n")):
            c.ask(request)
            seen.append(number())
            tap.ok(seen[-1] > seen[-2], "%s raises it" % name, seen[-2:])
        c.set(b"k", b"1")
        was = number()
        for name, request in (("touch", b"touch k 100\r\n"), ("gat", b"gat 100 k\r\n"),
                              ("mg T", b"mg k T100\r\n"), ("get", b"get k\r\n")):
            c.send(request + b"mn\r\n")
            c.until(b"MN\r\n")
            tap.is_(number(), was, "%s keeps it" % name)
        c.ask(b"delete k\r\n")
        c.set(b"k", b"1")
        tap.ok(number() > was, "a new life of the key is above the old one")
        answer = c.ask(b"ma k c\r\n")
        tap.is_(answer, b"HD c%d\r\n" % number(), "ma returns the new one")
        tap.is_(c.ask(b"ms k 1 C0\r\n2\r\n"), b"EX\r\n", "C0 never matches")
        tap.is_(c.ask(b"cas k 0 0 1 0\r\n2\r\n"), b"EXISTS\r\n", "nor does cas 0")
        if REFERENCE:
            tap.skip("E chooses it", NEW)
        else:
            c.ask(b"ms k 1 E5\r\n1\r\n")
            tap.is_(number(), 5, "E chooses it, also lower")
            tap.is_(c.ask(b"cas k 0 0 1 5\r\n2\r\n"), b"STORED\r\n", "and it is compared with")


def a_stale_store_keeps_time_and_token():
    """A late writer must not make an item fresh again that was declared stale."""
    with Server() as s:
        rows(s, [
            ("lower C: stored as stale, old time",
             b"ms a 1 E100 T50\r\na\r\nms a 1 C99 I T900\r\nb\r\nmg a t v\r\n",
             pattern(rb"HD\r\nHD\r\nVA 1 t(50|4\d) X W\r\nb\r\n"), NEW),
            ("the token that was given out stays out",
             b"ms b 1 E100 T50\r\na\r\nmd b I E100\r\nmg b\r\nms b 1 C99 I\r\nb\r\nmg b v\r\n",
             b"HD\r\nHD\r\nHD X W\r\nHD\r\nVA 1 Z X\r\nb\r\n", NEW),
            ("higher C: refused", b"ms c 1 E100\r\na\r\nms c 1 C101 I\r\nb\r\nmg c v\r\n",
             b"HD\r\nEX\r\nVA 1\r\na\r\n", NEW),
        ])


def counters_know_a_cas_from_a_set():
    """Dashboards show hit rates: what counts as what is part of the interface."""
    with Server() as s, s.conn() as c:
        c.set(b"a", b"1")

        def moved(request):
            before = c.stats()
            s.once(request)
            after = c.stats()
            return {k: int(after[k]) - int(before[k]) for k in
                    ("cmd_get", "cmd_set", "cmd_touch", "get_hits", "get_misses", "touch_hits",
                     "touch_misses", "cas_misses", "cas_hits", "cas_badval")
                    if after[k] != before[k]}
        tap.is_(moved(b"cas no 0 0 1 1\r\n1\r\n"), dict(cas_misses=1, cmd_set=1),
                "cas on a miss is a set too")
        tap.is_(moved(b"gat 0 a no\r\n"), dict(cmd_touch=2, touch_hits=1, touch_misses=1),
                "gat is no get")
        tap.is_(moved(b"mg a v T0\r\n"), dict(cmd_touch=1, touch_hits=1), "nor is mg with T")
        tap.is_(moved(b"mg a v\r\n"), dict(cmd_get=1, get_hits=1), "mg is one")
        tap.is_(moved(packet("gat", b"a", extras=b"\0\0\0\0")), dict(cmd_touch=1, touch_hits=1),
                "nor is the binary gat")


def binary_and_text_share_items():
    """Mixed fleets: what one protocol stores, the other reads, with no line end too many."""
    sizes = [0, 1, 2, 3, 4000, 4096, 8191, 8192, 8193, 65535, 65536, 131072, 200000, 524287,
             524288, 524289, 1000000]
    with Server() as s, s.conn() as c, s.conn() as b:
        wrong = []
        for size in sizes:
            value = bytes(i * 7 & 255 for i in range(256)) * (size // 256 + 1)
            value = value[:size]
            c.set(b"t", value)
            b.send(packet("get", b"t"))
            if read(b).value != value:
                wrong.append(("stored as text", size))
            b.send(store("set", b"b", value))
            read(b)
            if c.get(b"b") != value:
                wrong.append(("stored as binary", size))
            b.send(packet("append", b"t", b"\r\n") + packet("prepend", b"b", b"\r\n"))
            read(b), read(b)
            if c.get(b"t") != value + b"\r\n" or c.get(b"b") != b"\r\n" + value:
                wrong.append(("appended to", size))
        tap.is_(wrong, [], "values of %d sizes are the same in both protocols" % len(sizes))
        b.send(packet("getkq", b"no") + packet("getkq", b"t", opaque=1)
               + store("setq", b"q", b"x"))
        b.send(packet("get", b"q", opaque=2))
        tap.is_([read(b).opaque, read(b).opaque], [1, 2], "quiet answers leave with a loud one")
        b.send(packet("getkq", b"q", opaque=3) + NOOP)
        tap.is_([read(b).opaque, read(b).opaque], [3, 0xffff], "a noop sends them off")


def lengths_of_packets_are_unsigned_and_checked():
    """CVE-2016-8704, -8705, -8706: a length that wraps writes beyond the item."""
    with Server() as s:
        for op, key, extras in (("append", b"k", b""), ("prependq", b"k", b""),
                                ("set", b"k", b"x" * 8), ("setq", b"k", b"x" * 8),
                                ("add", b"k", b"x" * 8), ("incr", b"k", b"x" * 20),
                                ("sasl_auth", b"k", b""), ("get", b"k", b"")):
            for bodylen in (0, 1, 0x7fffffff, 0x80000000, 0xffffffff):
                with s.conn() as c:
                    c.send(packet(op, key, b"", extras, bodylen=bodylen) + b"y" * 64)
                    c.finish()
        tap.is_(statuses(s, NOOP), [OK], "the server lives")
        tap.is_(statuses(s, packet("get", b"key", bodylen=2)), [UNKNOWN], "a body below its key")
        got = statuses(s, packet("set", b"k", b"", b"x" * 8, bodylen=0xffffffff))
        tap.ok(got == [INVALID] or (REFERENCE and not got), "a body of 2^32-1 bytes", got)


def numbers_end_where_the_value_ends():
    """Counting must not read what lies behind the value in its chunk."""
    with Server() as s:
        table = []
        for value, want in ((b"18446744073709551614", b"18446744073709551615"),
                            (b"9", b"10"), (b"99999999999999999999", None),
                            (b"1844674407370955161", b"1844674407370955162"), (b"1x", None),
                            (b"1" * 40, None)):
            said = (want + b"\r\n" if want else
                    b"CLIENT_ERROR cannot increment or decrement non-numeric value\r\n")
            table.append(("incr %s" % value.decode(),
                          b"set n 0 0 60\r\n%s\r\ndelete n\r\nset n 0 0 %d\r\n%s\r\nincr n 1\r\n"
                          % (b"7" * 60, len(value), value),
                          b"STORED\r\nDELETED\r\nSTORED\r\n" + said))
        rows(s, table)
        tap.is_(statuses(s, store("set", b"n", b"1x"), count("incr", b"n")), [OK, NON_NUMERIC],
                "the binary protocol agrees")


def stats_words_are_exact():
    """A word that begins like `reset` must not clear the counters of a production server."""
    with Server() as s, s.conn() as c:
        c.set(b"a", b"x")
        for word in (b"r", b"rese", b"resetx", b"set", b"item", b"nonsense"):
            c.send(b"stats " + word + b"\r\nmn\r\n")
            tap.is_(c.until(b"MN\r\n"), pattern(rb"(ERROR|END)\r\nMN\r\n"),
                    "stats %s is unknown" % word.decode())
        tap.is_(c.stats()["cmd_set"], "1", "nothing was reset")


def x_blocks_stats_detail_and_prefixes_have_a_cap():
    """Prefixes are made of keys: dumping them lists keys, and keys are endless."""
    with Server("-X") as s:
        for word in (b"on", b"off", b"dump"):
            rows(s, [("-X: stats detail %s" % word.decode(), b"stats detail %s\r\n" % word,
                      b"CLIENT_ERROR stats detail not allowed\r\n", NEW)])
    with Server() as s, s.conn() as c:
        c.ask(b"stats detail on\r\n")
        c.ask(b"".join(b"delete p%d:x noreply\r\n" % i for i in range(70000)) + b"mn\r\n")
        got = s.once(b"stats detail dump\r\n").count(b"PREFIX ")
        if REFERENCE:
            tap.skip("prefixes have a cap", NEW)
        else:
            tap.between(got, 1, 65536, "of 70000 prefixes are kept")


def bugs_of_1_6_45_are_not_copied():
    """Where the newest memcached is wrong and clients would suffer, we are right."""
    with Server() as s:
        rows(s, [
            ("no line end follows the error for a long key",
             b"get %s\r\nmn\r\n" % (b"k" * 251), FORMAT + b"MN\r\n"),
            ("answers before it are not thrown away",
             b"set a 0 0 1\r\nx\r\nget a\r\nget %s\r\n" % (b"k" * 251),
             b"STORED\r\nVALUE a 0 1\r\nx\r\nEND\r\n" + FORMAT, OURS),
            ("me knows base64", b"set a+b 0 0 1\r\nx\r\nme %s b\r\n" % base64.b64encode(b"a+b"),
             pattern(rb"STORED\r\nME (a\+b|YSti)( b)? exp=-1 [^\r]+\r\n")),
            ("a vivified item that is over has no time of 2^32", b"mg viv N-1 t v\r\n",
             b"VA 0 t0 W\r\n\r\n", OURS),
            ("flags of 2^32 are refused", b"set f 4294967296 0 1\r\nx\r\nget f\r\n",
             pattern(rb"CLIENT_ERROR bad (command line format|data chunk)\r\n(ERROR\r\n)?END\r\n"),
             OURS),
        ])
        if REFERENCE:
            tap.skip("the body of an unknown opcode is swallowed once", OURS)
        else:
            tap.is_(statuses(s, packet(0x92, b"key", b"v" * 100), NOOP), [UNKNOWN, OK],
                    "the body of an unknown opcode is swallowed once")


def the_version_says_1_6():
    """Clients use the meta commands only if the server's version begins with 1.6."""
    with Server() as s, s.conn() as c:
        line = c.ask(b"version\r\n")
        tap.is_(line, pattern(rb"VERSION 1\.6\.\d+\r\n" if not REFERENCE
                              else rb"VERSION 1\.6\.\d+[^\r]*\r\n"), "version")
        tap.is_(b"VERSION " + answers(s.once(packet("version")))[0].value + b"\r\n", line,
                "binary version")
        tap.is_(b"VERSION " + c.stats()["version"].encode() + b"\r\n", line, "stats version")


def main():
    """Every function of this file."""
    program_exists()
    tap.run((
        plain_stats_keeps_memcacheds_count_of_keys, decr_pads_with_blanks_in_place,
        a_refused_set_removes_the_old_value, a_set_in_the_second_of_a_flush_survives,
        past_exptimes_are_stored_and_gone, one_bad_key_withdraws_the_values_before_it,
        get_lines_of_128_kib_work_and_no_others, noreply_stays_silent,
        data_is_swallowed_if_its_length_is_known, q_hides_the_nominal_answer_alone,
        w_x_and_z_come_last_in_memcacheds_order, no_blank_follows_the_last_flag,
        h_and_l_tell_of_before, cas_changes_with_every_change_and_no_touch,
        a_stale_store_keeps_time_and_token, counters_know_a_cas_from_a_set,
        binary_and_text_share_items, lengths_of_packets_are_unsigned_and_checked,
        numbers_end_where_the_value_ends,
        stats_words_are_exact, x_blocks_stats_detail_and_prefixes_have_a_cap,
        bugs_of_1_6_45_are_not_copied, the_version_says_1_6))


main()
