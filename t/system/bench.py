#!/usr/bin/python3
"""magpie-bench on a real server: loads, traces and reports."""

import csv
import io
import json
import os
import re
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from benching import BENCH, QUICK, USAGE, Trace, bench, figures  # noqa: E402
from server import Server, pattern, program_exists, wait_until  # noqa: E402


def counted(s, name):
    """Returns a server counter, once no other client is connected."""
    with s.conn() as c:
        wait_until(lambda: c.stats()["curr_connections"] == "1")
        return int(c.stats()[name])


def loads(s):
    """Every protocol with everything that can be asked, verified."""
    for protocol in ("text", "meta", "binary"):
        for multi in ("1", "10"):
            got = figures(s.port, "--protocol", protocol, "--multi", multi, "--threads", "2",
                          "--keys", "500", "--counters", "3", "--value-size", "0-3000",
                          "--key-size", "5-60", "--depth", "4", "--mix",
                          "get=60,set=20,delete=10,incr=10", "--set-on-miss", "--ttl", "0-1",
                          "--flags", "--zipf", "0.9", "--verify", "--pid", str(s.pid), *QUICK)
            name = "%s, %s keys a get: " % (protocol, multi)
            tap.ok(all(got[kind] > 0 for kind in
                       ("gets", "sets", "deletes", "incrs", "filled", "get_hits", "delete_hits")),
                   name + "all kinds of requests", got)
            tap.is_(got["incr_hits"], got["incrs"], name + "every counter is there")
            tap.is_((got["errors"], got["wrong"]), (0, 0), name + "nothing is wrong")
            tap.ok(got["server_cpu_us_per_operation"] is not None, name + "server CPU is counted")
        got = figures(s.port, "--protocol", protocol, "--keys", "20", "--mix", "set=10,delete=90",
                      *QUICK)
        tap.ok(0 < got["delete_hits"] < got["deletes"], protocol + ": some deletes miss", got)
    for keys, words in ((777, ("--gets", "100", "--zipf", "1")),
                        (778, ("--gets", "100", "--threads", "3")),
                        (1, ("--gets", "100", "--threads", "2"))):
        s.once(b"flush_all\r\n")
        before = counted(s, "cmd_set")
        got = figures(s.port, "--keys", str(keys), *words, *QUICK)
        tap.is_(counted(s, "cmd_set") - before, keys, "prefill stores every key once")
        tap.is_(got["hit_ratio"], 1, "and all are found")
    for mix, stored in (("incr=1", 7), ("incr=1,delete=1", 107)):
        before = counted(s, "cmd_set")
        got = figures(s.port, "--keys", "100", "--counters", "7", "--mix", mix, *QUICK)
        tap.is_(counted(s, "cmd_set") - before, stored, "prefill for %s" % mix)
        tap.is_(got["incr_hits"], got["incrs"], "and every counter is there")


def text_report(s):
    """What a person reads."""
    code, out, err = bench(s.port, "--keys", "100", "--pid", str(s.pid), *QUICK)
    tap.ok(code == 0 and not err and re.search(
        r"^text, 5 connections, depth 1, 90 % get, 10 % set, 100 keys .*\n"
        r"\d+ operations/s: \d+ keys fetched, 100.00 % of them hits, and \d+ stored in \d+\.\d\d s\n"
        r"latency of a request, us: mean [\d.]+, p50 [\d.]+, .*p99.99 [\d.]+, max [\d.]+\n"
        r"  get: .*\n  set: .*\nserver CPU: .*\nclient CPU: .*\n$", out), "the report",
           (code, out, err))
    code, out, _ = bench(s.port, "--gets", "0", "--keys", "100", *QUICK)
    tap.ok(code == 0 and re.search(r"operations/s: 0 keys fetched and \d+ stored in ", out),
           "the report of sets alone", out)
    tap.ok("-k: no such option" in bench(s.port, "-keys")[2], "an error names its own option")
    code, _, err = bench(s.port, "--keys", "1000", "--key-size", "4")
    tap.ok(code == USAGE and "this many keys need at least 5 bytes" in err, "keys that are too short",
           err)
    code, out, _ = bench(s.port, "--help")
    tap.ok(code == 0 and "--trace-speed X" in out and "compare only:" in out, "the help", out)


def exact_numbers(s):
    """So many requests as were wanted, in every form of output."""
    before = counted(s, "cmd_get"), counted(s, "cmd_set")
    got = figures(s.port, "--requests", "1234", "--threads", "3", "--keys", "100")
    after = counted(s, "cmd_get"), counted(s, "cmd_set")
    tap.is_(got["requests"], 1234, "--requests")
    tap.is_((after[0] - before[0], after[1] - before[1]), (got["gets"], got["sets"] + 100),
            "the server counts the same")
    got = figures(s.port, "--requests", "500", "--warmup", "0.1", "--depth", "8", "--keys", "100")
    tap.is_(got["requests"], 500, "--requests behind a warm-up")
    code, out, _ = bench(s.port, "--requests", "50", "--output", "csv", "--keys", "100")
    rows = list(csv.DictReader(io.StringIO(out)))
    tap.ok(code == 0 and len(rows) == 1 and list(rows[0]) == list(got), "CSV has the same names",
           out)
    tap.is_((rows[0]["requests"], rows[0]["protocol"], rows[0]["delete_p99_us"]),
            ("50", "text", ""), "and its values")
    before = counted(s, "total_connections")
    figures(s.port, "--requests", "10", "--idle", "40", "--connections", "2", "--no-prefill")
    tap.is_(counted(s, "total_connections") - before - 1, 42, "--idle connections")


def keys_and_values(s):
    """What is stored is what was ordered."""
    bench(s.port, "--keys", "5", "--key-size", "10", "--value-size", "17", "--requests", "1",
          "--ttl", "1000")
    tap.is_(s.once(b"mg k-00000003 s t\r\nmg k-00000005 v\r\n"),
            pattern(rb"HD s17 t(1000|9\d\d)\r\nEN\r\n"), "name, size and time to live of a key")
    bench(s.port, "--keys", "5", "--key-size", "10", "--mix", "incr=1", "--counters", "2",
          "--requests", "7", "--connections", "1")
    with s.conn() as c:
        c.send(b"get c-00000000 c-00000001\r\nquit\r\n")
        sums = re.findall(rb"\r\n(\d+)\r\n", c.finish())
    tap.ok(len(sums) == 2 and sum(map(int, sums)) == 7, "two counters count to seven", sums)
    s.once(b"flush_all\r\n")
    got = figures(s.port, "--keys", "50", "--no-prefill", "--set-on-miss", "--gets", "100",
                  "--multi", "7", "--depth", "3", "--connections", "5", "--requests", "300")
    tap.is_((got["gets"] - got["get_hits"], got["requests"]), (got["sets"], 300 + got["sets"]),
            "every miss is followed by a set")
    tap.ok(50 <= got["filled"] == got["sets"], "which stores all keys", got)
    tap.is_(figures(s.port, "--keys", "50", "--no-prefill", "--gets", "100", "--verify",
                    *QUICK)["hit_ratio"], 1, "then all are there")


def unix_socket():
    """A server at a path, also of this folder."""
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "socket")
        with Server("-s", path, tcp=False, unix=path):
            for place in (path, "./socket"):
                done = subprocess.run((BENCH, "-s", place, "--keys", "10", "--requests", "100"),
                                      stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                      stderr=subprocess.PIPE, timeout=60, cwd=folder, check=False)
                tap.ok(done.returncode == 0 and b" operations/s: " in done.stdout,
                       "a Unix socket", (place, done))


def open_loop(s):
    """With a rate and a number of requests."""
    got = figures(s.port, "--rate", "5000", "--poisson", "--requests", "1000", "--keys", "100")
    tap.is_((got["requests"], got["unanswered"]), (1000, 0), "--poisson --requests")
    # 1000 gaps of a mean of 0.2 ms: 0.2 s, with a standard deviation of 0.0063 s.
    tap.ok(got["seconds"] > 0.17, "--poisson is not faster than its rate", got)
    code, out, _ = bench(s.port, "--rate", "1000", "--keys", "100", "--requests", "200")
    tap.ok(code == 0 and "requests/s of 1000 wanted" in out and "since it was due" in out,
           "the report says that the loop is open", out)


TINY = ("time,key,size,op,ttl",
        "0,a,10,get,0", "0,a,10,get,0", "1,b,5,get,0", "2,a,20,set,0", "3,a,1,get,0",
        "4,b,0,delete,0", "5,b,0,delete,0", "5,b,7,get,20000", "6,c,0,set,20000",
        "6,c,0,get,0")


def traces(s):
    """Exact counts, in order, on every protocol and at any depth."""
    want = {"gets": 6, "get_hits": 3, "sets": 5, "filled": 3, "deletes": 2, "delete_hits": 1,
            "requests": 13, "late_gets": 6, "late_hits": 3, "errors": 0, "wrong": 0}
    with Trace(*TINY) as path:
        for words in ((), ("--depth", "16"), ("--connections", "1", "--depth", "16"),
                      ("--threads", "3", "--depth", "2"), ("--protocol", "meta"),
                      ("--protocol", "binary", "--connections", "1", "--depth", "16")):
            s.once(b"flush_all\r\n")
            got = figures(s.port, "--trace", path, "--trace-warmup", "0", "--verify", *words)
            tap.is_({name: got[name] for name in want}, want, "a trace, %s" % " ".join(words))
        tap.is_(s.once(b"mg a s t\r\nmg b s t\r\nmg c s t\r\n"),
                pattern(rb"HD s20 t-1\r\nHD s7 t(20000|199\d\d)\r\nHD s0 t(20000|199\d\d)\r\n"),
                "what the trace has stored")
        s.once(b"flush_all\r\n")
        got = figures(s.port, "--trace", path, "--trace-speed", "20", "--trace-warmup", "0.5")
        tap.ok(got["requests"] == 13 and got["late_gets"] == 2 and got["late_hits"] == 1,
               "the second half of a trace", got)
        tap.ok(got["seconds"] >= 6 / 20, "it keeps to its times", got)
        tap.is_(s.once(b"mg b t\r\n"), pattern(rb"HD t(1000|9\d\d)\r\n"),
                "and times to live are as fast")
    with Trace("0,n,0,incr,0", "0,n,0,incr,0", "0,n,0,incr,0", "0,m,3,set,0") as path:
        s.once(b"flush_all\r\n")
        got = figures(s.port, "--trace", path, "--depth", "8")
        tap.is_((got["incrs"], got["incr_hits"], got["sets"]), (3, 2, 2), "increments of a trace")
        tap.is_(s.once(b"get n\r\n"), b"VALUE n 0 1\r\n2\r\nEND\r\n", "a counter begins at 0")
        code, _, err = bench(s.port, "--trace", path, "--verify")
        tap.ok(code == 1 and "does not support incr" in err, "which cannot be verified", err)


def wrong_values(s):
    """--verify finds the values of another seed."""
    bench(s.port, "--keys", "50", *QUICK)
    code, out, _ = bench(s.port, "--keys", "50", "--no-prefill", "--verify", "--gets", "100",
                         "--seed", "2", "--output", "json", *QUICK)
    tap.ok(code == 1 and json.loads(out)["complaint"].startswith("wrong bytes: "), "in JSON", out)


def main():
    """Every function of this file."""
    program_exists()
    with Server() as s:
        for function in (loads, text_report, exact_numbers, keys_and_values, open_loop, traces,
                         wrong_values):
            tap.guarded(function, s)
    tap.guarded(unix_socket)
    tap.done()


main()
