#!/usr/bin/python3
"""What options do to the process.  t/scenarios/option_table.py tries every option's values."""

import os
import re
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from server import REFERENCE, SANITIZED, Server, exits, program_exists, wait_until  # noqa: E402


def limits():
    """-r, -k, -L, -c do to the process what they say."""
    def proc_limit(pid, name):
        with open("/proc/%d/limits" % pid) as lines:
            for line in lines:
                if line.startswith(name):
                    return re.split(r"  +", line.strip())[1:3]
        return None

    with Server("-r") as s:
        soft, hard = proc_limit(s.pid, "Max core file size")
        tap.is_(soft, hard, "-r raises the limit for core files")
    with Server("-c", "300") as s:
        soft = proc_limit(s.pid, "Max open files")[0]
        tap.ok(soft == "unlimited" or int(soft) >= 300, "-c leaves room for descriptors", soft)
    with Server("-k", "-v") as s:
        # A client that connects may have to wait for it.
        wait_until(lambda: REFERENCE or " serves, " in s.stderr())
        locked = s.status("VmLck")
        if "mlockall() failed" in s.stderr() or (REFERENCE and locked == 0):
            tap.ok(locked < 1000, "-k says that it may not lock memory", locked)
        else:
            # A sanitizer's mlockall() only says that it did.
            tap.ok(locked > 1000 or SANITIZED, "-k locks memory", locked)
    with Server("-L", "-m", "64") as s, s.conn() as c:
        tap.ok(s.status("VmRSS") > 60 * 1024 or REFERENCE, "-L takes all memory at start",
               s.status("VmRSS"))
        tap.ok(c.ask(b"cache_memlimit 100\r\n").startswith(b"MEMLIMIT_ADJUST_FAILED"),
               "and cannot take more")


def error_names_the_option_that_was_given():
    for option in ("--replicas", "--flash-write-rate", "--resp_port", "--memory-limit", "-t"):
        said = exits(option, "x")[1]
        tap.ok(f"option {option}: " in said, option, said)


def values_may_end_with_cr():
    """A script or an environment file with CRLF leaves it there."""
    with Server("--default-ttl=1h\r", "-o", "modern\r", env={"MAGPIE_THREADS": "3\r"}) as s:
        tap.ok(b"STAT threads 3\r\n" in s.once(b"stats\r\n"), "options and variables are taken")


def questions():
    """-h, -V and -i answer and end with 0; -h names what is built in, and nothing else."""
    for option in ("-h", "-V", "-i", "--help", "--version", "--license"):
        code, said = exits(option)
        tap.ok(code == 0 and said.strip(), "%s answers" % option, (code, said[:200]))
    helped = exits("-h")[1]
    tap.ok("unix-socket" in helped, "-h names unix-socket, which there is")
    if not REFERENCE:
        start = helped.partition("\nMemory and eviction")[0]
        tap.ok("cache server" in start.splitlines()[0] and start.count("\n  magpied ") == 3 and
               "--gateway" in start, "-h begins with what it is, and three examples", start)
        for args, words in (("--gateway", "needs seeds"),
                            ("--gateway --witness --join=127.0.0.1:1", "cannot be combined")):
            code, said = exits("-l", "127.0.0.1", "-p", "-1", *args.split())
            tap.ok(code and words in said, args + " is refused", said)
        for feature, args in (("enable-ssl", "-Z"), ("enable-sasl", "-S"),
                              ("auth-file", "-Y /dev/null"), ("memory-file", "-e /nonexistent/x")):
            # The pid file ends a start that the feature lets pass.
            said = exits("-l", "127.0.0.1", "-p", "-1", "-P", "/nonexistent/pid", *args.split())[1]
            there = "not built in" not in said
            tap.is_(feature in helped, there, "-h names %s if it is built in" % feature)
        tap.ok("udp-port" in helped, "-h names udp-port")
    tap.ok(re.search(r"1\.6\.\d+", exits("-V")[1]), "-V says which memcached it is")


def napi():
    """-N: connections without a network queue are dealt in turn, and counted."""
    for args, want in (((), "0"), (("-N", "4"), "3"), (("-N", "2"), "3")):
        with Server(*args) as s, s.conn() as c:
            before = int(c.stats()["round_robin_fallback"])
            for _ in range(3):
                with s.conn() as d:
                    d.ask(b"mn\r\n")
            stats = c.stats()
            tap.is_(str(int(stats["round_robin_fallback"]) - before), want,
                    "%s: round_robin_fallback" % (" ".join(args) or "no -N"))
            tap.is_(stats["unexpected_napi_ids"], "0", "and unexpected_napi_ids")


if __name__ == "__main__":
    program_exists()
    tap.run((limits, error_names_the_option_that_was_given, values_may_end_with_cr, questions,
             napi))
