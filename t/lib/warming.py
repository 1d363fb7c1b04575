"""Runs magpiectl warm-from and reads its summary."""

import os
import re
import resource
import shutil
import subprocess

import tap
from cluster import CTL
from server import DEADLINE, PROGRAM, SANITIZED, Server

DONE, NO, USAGE, FAILED = range(4)
MEMCACHED = shutil.which("memcached") or "/usr/bin/memcached"
LARGE = ("-I", "8m", "-m", "256")
# While memcached moves items between its lists, a list of its keys may lack some.
STILL = ("-o", "no_lru_maintainer")


def place(port):
    """A server as magpiectl is told of it."""
    return "127.0.0.1:%d" % port


def little_memory():
    """8 MB for all that a process allocates: however large a cache is, this must do."""
    resource.setrlimit(resource.RLIMIT_DATA, (8 << 20, 8 << 20))


def warm(target, port, *options):
    """Exit code, the summary {word: number} without bytes, standard error."""
    ctl = subprocess.run([CTL, "--timeout", "%d" % DEADLINE, "-s", place(target.port), "warm-from",
                          place(port), *options],
                         stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                         timeout=2 * DEADLINE, check=False,
                         preexec_fn=None if SANITIZED else little_memory)
    said = re.findall(r"^(to copy|copied|present|gone|failed) +(\d+)", ctl.stdout.decode(), re.M)
    return ctl.returncode, {word: int(number) for word, number in said}, ctl.stderr.decode()


def summary(copied=0, present=0, gone=0, failed=0):
    """What warm() should say."""
    return {"copied": copied, "present": present, "gone": gone, "failed": failed}


def item(conn, key):
    """(value, flags, key as it is stored, time to live) of a key, given as mg wants it; or None."""
    conn.send(b"mg " + key + b" v f k t u\r\n")
    head = conn.line()
    if not head.startswith(b"VA "):
        return None
    size, flags, name, ttl = re.fullmatch(rb"VA (\d+) f(\d+) k(.+) t(-?\d+)\r\n", head).groups()
    return conn.exact(int(size) + 2)[:-2], int(flags), name, int(ttl)


def from_each_source(*tests):
    """Calls each test with a source and a target.  The source is a memcached, then a node."""
    theirs = [("memcached", MEMCACHED, STILL)] if os.access(MEMCACHED, os.X_OK) else []
    if not theirs:
        tap.skip("from memcached", "it is not installed")
    for name, program, options in theirs + [("a node", PROGRAM, ())]:
        for test in tests:
            tap.note("%s, from %s" % (test.__name__, name))
            with Server(*LARGE, *options, program=program) as source, Server(*LARGE) as target:
                tap.guarded(test, source, target)
