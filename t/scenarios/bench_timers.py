#!/usr/bin/python3
"""Runs of magpie-bench that last for a time: rates, progress, and servers that pause."""

import concurrent.futures
import os
import re
import signal
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from benching import Liar, bench, figures, start  # noqa: E402
from server import DEADLINE, Server, program_exists  # noqa: E402


def rates(s):
    """As many requests are due as the rate says, no more and no less."""
    for words in ((), ("--threads", "2"), ("--depth", "8", "--connections", "1")):
        got = figures(s.port, "--rate", "2000", "--seconds", "0.5", "--warmup", "0", "--keys",
                      "100", "--gets", "100", *words)
        # Threads begin and end at different moments, so fewer may be due with two.
        least = 1 if "--threads" in words else 2000 * got["seconds"] - 2
        tap.between(got["requests"] + got["unanswered"], least, 2000 * got["seconds"] + 2,
                    "--rate 2000 %s" % " ".join(words))
    s.once(b"flush_all\r\n")
    code, out, _ = bench(s.port, "--rate", "1000", "--keys", "100000", "--no-prefill",
                         "--set-on-miss", "--gets", "100", "--seconds", "0.5", "--warmup", "0")
    rate = re.search(r"^(\d+) requests/s of 1000 wanted", out, re.M)
    tap.ok(int(rate[1]) <= 1010, "what is stored on a miss is not among what was due", out)


def interrupts(s):
    """Ctrl-C ends a run, and what was measured is printed."""
    for name, words in (("closed", ()), ("open", ("--rate", "100")), ("2 threads",
                                                                      ("--threads", "2"))):
        tool = start(s.port, "--keys", "100", "--seconds", str(2 * DEADLINE), "--warmup", "0",
                     "--progress", *words)
        line = re.compile(rb"measured +\d+ s +\d+ operations/s +100.00 % hits +p99 \d+ us\n")
        tap.ok(any(map(line.match, tool.stderr)), "progress, " + name)
        tool.send_signal(signal.SIGINT)
        try:
            out, _ = tool.communicate(timeout=DEADLINE)
        except subprocess.TimeoutExpired:
            tool.kill()
            out, _ = tool.communicate()
        tap.ok(tool.returncode == 0 and b" operations/s: " in out, "Ctrl-C, " + name,
               (tool.returncode, out))


def pauses():
    """Suspends the server for half a second, and compares what an open and a closed loop measure.

    100 requests are due in that time, and the first of 300.  The closed loop asks one of them.
    """
    words = ("--requests", "300", "--connections", "1", "--gets", "100", "--no-prefill")
    with Liar("pauses") as liar:
        got = figures(liar.port, "--rate", "200", "--depth", "64", *words)
        tap.ok(got["latency_max_us"] >= 500000 and got["latency_p90_us"] >= 250000,
               "an open loop counts all that were kept waiting", got)
    with Liar("pauses") as liar:
        got = figures(liar.port, *words)
        tap.ok(got["latency_max_us"] >= 500000 and
               got["latency_mean_us"] * 300 <= got["seconds"] * 1.01e6,
               "a closed one counts the pause once: its latencies add up to its time at most", got)


def late_answers():
    """A run waits some seconds for its first answer."""
    with Liar("is silent") as liar, concurrent.futures.ThreadPoolExecutor() as pool:
        runs = {words: pool.submit(bench, liar.port, "--no-prefill", *words, "--seconds", "1",
                                   "--warmup", "0.05", "--connections", "5")
                for words in (("--depth", "3"), ("--rate", "100"))}
        for words, run in runs.items():
            code, out, err = run.result()
            tap.ok(code == 1 and "no answer to any of " in err and " operations/s" not in out,
                   "a server that is silent, %s" % " ".join(words), (code, out, err))
    with Liar("begins late") as liar:
        got = figures(liar.port, "--no-prefill", "--seconds", "0.01", "--warmup", "0")
        tap.ok(got["requests"] > 0 and got["seconds"] > 0.4,
               "a run that is shorter than a round trip lasts until the first answer", got)


if __name__ == "__main__":
    program_exists()
    with Server() as node:
        tap.guarded(rates, node)
        tap.guarded(interrupts, node)
    tap.run([pauses, late_answers])
