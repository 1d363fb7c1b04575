#!/usr/bin/python3
"""magpie-bench with traces of all forms, with wrong input, and on a server that lies or fails."""

import json
import os
import re
import signal
import socket
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from benching import BENCH, QUICK, USAGE, Liar, Trace, bench, figures, start  # noqa: E402
from server import DEADLINE, Server, pattern, program_exists, wait_until  # noqa: E402

LIAR = ("--keys", "20", "--requests", "400", "--connections", "2", "--verify", "--flags")


def lies():
    """A flaw of the server is found, named, and only where there is one."""
    with Liar() as liar:
        for words in (("--gets", "100"), ("--mix", "get=1,set=1,incr=1", "--counters", "2"),
                      ("--multi", "5", "--depth", "3")):
            code, out, err = bench(liar.port, *words, *LIAR)
            tap.ok(code == 0 and not err, "an honest server, %s" % " ".join(words), (out, err))
    for flaw in ("wrong bytes", "wrong length", "wrong flags", "a key that was not requested",
                 "no line end after a value"):
        for multi in ("1", "5"):
            with Liar(flaw) as liar:
                code, out, err = bench(liar.port, "--gets", "100", "--multi", multi, *LIAR)
                tap.ok(code == 1 and re.search(r"TROUBLE: 0 errors, \d+ wrong values; the first: "
                                               + flaw, out), "%s, %s keys" % (flaw, multi),
                       (code, out, err))
    with Liar("value of another key") as liar:
        code, out, err = bench(liar.port, "--gets", "100", *LIAR)
        tap.ok(code == 1 and "TROUBLE: 0 errors, " in out, "the value of another key",
               (code, out, err))
    for flaw, words in (("loses increments", "an increment was lost"),
                        ("increments twice", "an increment was applied twice")):
        with Liar(flaw) as liar:
            code, out, err = bench(liar.port, "--mix", "incr=1", "--counters", "1", *LIAR)
            tap.ok(code == 1 and words + ': "c-' in out, flaw, (code, out, err))
    with Liar("unexpected answer") as liar:
        code, out, err = bench(liar.port, "--gets", "100", *LIAR)
        tap.ok(code == 1 and "unexpected answer: " in err and "STORED" in err,
               "an answer that fits no request", (code, out, err))


def failures():
    """What a server cannot help."""
    with Liar("closes") as liar:
        code, out, err = bench(liar.port, *LIAR)
        tap.ok(code == 1 and "closed a connection" in err and " operations/s: " in out,
               "a server that closes: what was measured until then is printed", (code, out, err))
    with Liar("takes no connection") as liar:
        for words in ((), ("--no-prefill",)):
            code, _, err = bench(liar.port, *words, *LIAR)
            # It may be there before anything was asked: then it is an unexpected answer.
            tap.ok(code == 1 and ": \"ERROR Too many open connections" in err,
                   "a server that takes no connection: its words", (code, err))
    with Liar("hangs up") as liar:
        code, _, err = bench(liar.port, "--no-prefill", *LIAR)
        tap.ok(code == 1 and "check that it allows 2 connections" in err,
               "a server that hangs up: what it may be", (code, err))
    with Liar("is full") as liar:
        code, out, err = bench(liar.port, "--gets", "100", *LIAR)
        tap.ok(code == 0 and re.search(r"1\d? of 20 keys were not stored: .*out of memory", err) and
               " operations/s: " in out, "a server that has no room for all keys", (code, out, err))
        code, out, err = bench(liar.port, "--gets", "0", "--no-prefill", *LIAR)
        tap.ok(code == 1 and "TROUBLE: 200 errors, 0 wrong values; the first: an error: "
               '"SERVER_ERROR out of memory storing object"' in out, "errors are counted",
               (code, out, err))


def trace_of_many(s):
    """A trace with few keys and many repeats: hits do not depend on depth and threads."""
    lines, seen, hits = [], set(), 0
    for i in range(5000):
        key = i * i % 1009 + i % 7
        hits += key in seen
        seen.add(key)
        lines.append("%d.%d,key-%d,%d,get,0" % (i // 1000, i % 1000 // 100, key, key % 300))
    with Trace(*lines) as path:
        for words in (("--connections", "1"), ("--connections", "2", "--depth", "64"),
                      ("--threads", "2", "--depth", "8"), ("--protocol", "meta", "--depth", "32")):
            s.once(b"flush_all\r\n")
            got = figures(s.port, "--trace", path, "--verify", *words)
            tap.is_((got["gets"], got["get_hits"], got["filled"]), (5000, hits, len(seen)),
                    "5,000 lines, %s" % " ".join(words))


def bad_traces(s):
    """The line is named, and what was measured before is not lost."""
    for name, line, why in (("a field is missing", "1,k,1,get", "expected 5 columns"),
                            ("an unknown op", "1,k,1,touch,0", "column 4 (op): expected get"),
                            ("time runs backwards", "0.5,k,1,get,0", "time runs backwards")):
        with Trace("1,a,1,get,0", line, "2,b,1,get,0") as path:
            code, _, err = bench(s.port, "--trace", path)
            tap.ok(code == 1 and ": line 2: " in err and why in err, "trace: " + name, (code, err))
    tap.is_(bench(s.port, "--trace", "/nonexistent")[0], 1, "trace: no such file")
    for name, lines in (("an empty file", ()), ("nothing but a header", ("time,key,size,op,ttl",))):
        with Trace(*lines) as path:
            code, _, err = bench(s.port, "--trace", path)
            tap.ok(code == 1 and ": contains no request" in err, "trace: " + name, (code, err))
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "fifo")
        os.mkfifo(path)
        code, _, err = bench(s.port, "--trace", path)
        tap.ok(code == 1 and "a trace must be a regular file" in err, "trace: a FIFO", (code, err))


TWITTER = ("0,q:q:1:8WT,9,213,4,get,0", "0,q:q:1:8WT,9,213,4,gets,0", "1,nz:a,6,20,7,add,86400",
           "1,nz:a,6,20,7,append,86400", "2,nz:a,6,20,7,get,0", "3,nz:a,6,0,7,delete,0")
CACHELIB = ("key,op,size,op_count,key_size", "1668120341,GET,82,2,71", "1668120342,SET,1920,1,70",
            "1668120342,SET_LEASE,1920,1,70", "1668120342,GET_LEASE,1920,1,70",
            "1668120342,DELETE,0,1,70")
LATER = ("op_time,key,key_size,op,op_count,size,cache_hits,ttl,usecase,sub_usecase",
         "564726470,1668120341,71,GET,2,82,1,0,8,", "564726470,1668120342,70,SET,2,1920,0,360,9,17",
         "564726471,1668120342,70,GET,1,1920,1,0,9,17",
         "564726471,1668120342,70,DELETE,1,0,0,,9,17")


def tables(s):
    """Public traces, and tables as spreadsheets save them, make the requests that they name."""
    want = {"gets": 3, "get_hits": 2, "sets": 3, "deletes": 1, "delete_hits": 1, "errors": 0}
    spreadsheet = ["OP;Key ;Remarks;Size"] + [
        '%s;"%s";;%d' % row for row in (("GET", "a", 5), ("GET", "a", 5), ("Set", "b", 9),
                                        ("SET", "b", 9), ("get", "b", 9), ("DELETE", "b", 0))]
    for name, lines in (("Twitter's", TWITTER), ("CacheLib's", CACHELIB), ("a later one", LATER),
                        ("a spreadsheet's", spreadsheet),
                        ("with blank lines", ("",) + TWITTER + ("",)),
                        ("with tabs", [line.replace(",", "\t") for line in CACHELIB])):
        with Trace(*lines) as path:
            s.once(b"flush_all\r\n")
            got = figures(s.port, "--trace", path, "--verify")
            tap.is_({key: got[key] for key in want}, want, "a trace: " + name)
    with Trace("0,n,1,2,7,set,0", "0,n,1,2,7,incr,0", "0,n,1,2,7,decr,0") as path:
        got = figures(s.port, "--trace", path)
        tap.is_((got["incrs"], got["incr_hits"], got["errors"]), (2, 2, 0),
                "a value that is counted up")
    with Trace(*CACHELIB) as path:
        code, _, err = bench(s.port, "--trace", path, "--trace-speed", "1")
        tap.ok(code == 1 and 'needs a column "time"' in err, "no speed without times", (code, err))


def odd_traces(s):
    """Times of the day's clock, ends of lines, and speeds at which nothing more will come."""
    s.once(b"flush_all\r\n")
    with Trace("1700000000.25,a,10,get,6000\r", "1700000000.75,a,10,get,6000\r") as path:
        got = figures(s.port, "--trace", path, "--trace-speed", "10")
        tap.is_((got["gets"], got["get_hits"]), (2, 1), "Unix times and CRLF")
        tap.ok(got["seconds"] >= 0.05, "which count from the first line", got)
        s.once(b"flush_all\r\n")
        with start(s.port, "--output", "json", "--trace", path, "--trace-speed", "1e-12") as tool:
            wait_until(lambda: s.once(b"mg a\r\n") == b"HD\r\n")
            tool.send_signal(signal.SIGINT)
            got = json.loads(tool.communicate(timeout=DEADLINE)[0])
        tap.is_(got["gets"], 1, "a trace that stands almost still")
        tap.is_(s.once(b"mg a t\r\n"), pattern(rb"HD t3153(60000|599\d\d)\r\n"),
                "keeps its values for ten years")


def notices(s):
    """A server that holds something else, and words that make no sense."""
    bench(s.port, "--keys", "50", *QUICK)
    for protocol in ("text", "meta", "binary"):
        for name, options in [("wrong bytes", ("--seed", "2")), ("wrong flags", ("--flags",)),
                              ("wrong length", ("--value-size", "101"))]:
            code, out, _ = bench(s.port, "--keys", "50", "--no-prefill", "--verify",
                                 "--protocol", protocol, "--gets", "100", *options, *QUICK)
            tap.ok(code == 1 and name + ": " in out, "%s: %s" % (protocol, name), (code, out))
    code, _, err = bench(s.port, "--keys", "5", "--value-size", "2000000", *QUICK)
    tap.ok(code == 1 and "too large" in err, "values that are refused", (code, err))
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        tap.is_(bench(closed.getsockname()[1], *QUICK)[0], 1, "no server listens")
    code, out, err = bench(s.port, "--pid", "99999999", *QUICK)
    tap.ok(code == 1 and "process 99999999: No such process" in err and not out,
           "no such process: said before anything is done", (code, out, err))
    with Server("-c", "20") as small:
        code, _, err = bench(small.port, "--idle", "30", *QUICK)
        tap.ok(code == 1 and "Too many open connections" in err, "more connections than -c",
               (code, err))
    with Liar("closes idle connections") as liar:
        code, _, err = bench(liar.port, "--idle", "3", "--requests", "10", "--no-prefill",
                             "--connections", "1")
        tap.ok(code == 1 and "closed an idle connection" in err, "idle connections that end",
               (code, err))
    with_few = ["sh", "-c", "ulimit -n 100; exec \"$@\"", "sh", BENCH, "-s",
                "127.0.0.1:%d" % s.port, "--keys", "10", "--connections", "200"]
    done = subprocess.run(with_few, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, timeout=60, check=False)
    tap.ok(done.returncode == 1 and b"200 connections need " in done.stderr and
           b"is 100 (ulimit -n)" in done.stderr, "more connections than open files", done)
    for words in (("--multi", "0"), ("--frob",), ("--seed",), ("word",), ("--protocol", "x"),
                  ("--seconds", "0"), ("--value-size", "9-1"), ("--gets", "5", "--mix", "get=1"),
                  ("--rounds", "3"), ("--row", "x")):
        code, _, err = bench(s.port, *words)
        tap.ok(code == USAGE and "--help" in err, "usage of %s" % " ".join(words), (code, err))


def unwritten(s):
    """Output that cannot be written is an error, in every format."""
    few = ("-s", "127.0.0.1:%d" % s.port, "--requests", "10", "--keys", "10")
    for words in (("--help",), few, few + ("--output", "json"), few + ("--output", "csv")):
        with open("/dev/full", "w") as full:
            done = subprocess.run((BENCH,) + words, stdin=subprocess.DEVNULL, stdout=full,
                                  stderr=subprocess.PIPE, timeout=60, check=False)
        tap.ok(done.returncode == 1 and b"cannot write the output" in done.stderr,
               "a full disk, %s" % " ".join(words[2:] or words), done)


if __name__ == "__main__":
    program_exists()
    with Server() as node:
        for function in (trace_of_many, bad_traces, tables, odd_traces, notices, unwritten):
            tap.guarded(function, node)
    tap.run([lies, failures])
