"""Hit ratios of magpied and memcached, with as much memory, on traces.c and situations.py.

Traces of twenty minutes are replayed in one. Both servers use a clock that runs twenty times as
fast (libfaketime), for TTLs and for their periodic work. Situations run in real time.
"""

import glob
import json
import os
import subprocess
import sys
import tempfile

import situations
import speed

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import server  # noqa: E402

NAME = "hit ratio"
MIB = 64
SECONDS = 60
SPEED = 20
LATE = 1.05  # a server that is asked later has lost more by then
MARGIN = 0.5  # points that Magpie may be below memcached and below BEFORE

# Hits in per cent of "replay store", linked with the store of commit 7fc4999.
BEFORE = {
    "short-ttl": 83.7, "reads-stop": 52.4, "no-reads": 52.4, "read-later": 74.8, "large": 64.9,
    "sizes-three": 32.2, "sizes-down": 0.9, "sizes-up-classic": 9.6, "sizes-up": 1.1,
    "deleted": 17.6, "flushed": 17.6, "scan": 99.0, "bulk-load": 99.9, "long-loop": 44.2,
    "loop": 78.3, "working-set": 63.0, "daily": 60.3, "twice": 86.6, "hot-class": 66.6,
    "counters": 69.2, "recent": 63.4, "zipf": 86.8, "scans": 62.0, "drift": 80.5, "ttl": 77.2,
    "shift": 79.0, "limit-lowered": 3.0,
}

TRACES = [
    ("zipf", "popularity that stays"),
    ("scans", "the same, and a quarter of the requests for keys that come once"),
    ("drift", "popularity that moves"),
    ("ttl", "times to live of 20 s to 20 min"),
    ("shift", "values of 50 to 200 bytes, then of 1 to 2 KB, then small again"),
]


def clock():
    """Returns the environment for a server with a fast clock."""
    found = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    if not found:
        raise speed.Failed("libfaketime is missing (Debian: faketime)")
    return {"LD_PRELOAD": found[0], "FAKETIME": "+0 x%d" % SPEED, "FAKETIME_DONT_RESET": "1"}


def replay(settings, path, started):
    """A process of magpie-bench that replays the trace on this server."""
    return subprocess.Popen(
        [settings.bench, "-s", "127.0.0.1:%d" % started.port, "--trace", path, "--trace-speed", "1",
         "--connections", "8", "--output", "json"],
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True)


def ratio(load, kind):
    """Hits in per cent, behind the first 30 % of the trace."""
    said = json.loads(load.communicate()[0])
    if load.returncode != 0:
        raise speed.Failed("magpie-bench ended with %d" % load.returncode)
    if kind == "ttl" and said["seconds"] > SECONDS * LATE:
        raise speed.Failed("the trace of times to live took %.0f s instead of %d, in which more of "
                           "them ended: try again when the machine is idle" % (
                               said["seconds"], SECONDS))
    return 100 * said["late_hits"] / said["late_gets"]


def measure(settings, kind, path):
    """Hits of both on one trace, in per cent."""
    program = os.path.abspath(os.environ.get("TRACES", "t/bench/traces"))
    with open(path, "w") as out:
        subprocess.run([program, kind, "--seconds", str(SECONDS)], stdout=out, check=True)
    args, env = ("-t", "1", "-m", str(MIB)), {**clock(), **speed.UNCOMPRESSED}
    with server.Server(*args, program=settings.ours, env=env) as ours, \
            server.Server(*args, program=settings.theirs, env=env) as theirs:
        loads = [replay(settings, path, each) for each in (ours, theirs)]
        return [ratio(load, kind) for load in loads]


def measure_situation(settings, situation, path):
    """Hits of both in one situation, in per cent."""
    program = os.path.abspath(os.environ.get("REPLAY", "t/bench/replay"))
    with open(path, "w") as out:
        situation.write(out)
    args = ["-t", "1", "-m", str(situation.mib)]
    args += ["-f", str(situation.factor)] if situation.factor else []
    with server.Server(*args, program=settings.ours, env=speed.UNCOMPRESSED) as ours, \
            server.Server(*args, program=settings.theirs) as theirs:
        loads = []
        for each in (ours, theirs):
            with open(path) as trace:
                loads.append(subprocess.Popen([program, "server", str(each.port)], stdin=trace,
                                              stdout=subprocess.PIPE, text=True))
        said = [load.communicate()[0] for load in loads]
    if any(load.returncode != 0 for load in loads):
        raise speed.Failed("the replay of %s failed" % situation.name)
    return [float(text) for text in said]


def row(name, what, ours, theirs):
    """One line of the table."""
    met = ours >= max(theirs, BEFORE[name]) - MARGIN
    return "| %s, %s: %s | %.1f | %.1f | %.1f | %s |" % (
        NAME, name, what, ours, theirs, BEFORE[name], "met" if met else "**not met**")


def tables(settings):
    """The table of hit ratios, if it was chosen."""
    rows = []
    with tempfile.TemporaryDirectory(prefix="magpie-bench-") as folder:
        path = os.path.join(folder, "trace.csv")
        for kind, what in TRACES:
            if settings.only in "%s, %s" % (NAME, kind):
                rows.append(row(kind, what, *measure(settings, kind, path)))
        for s in situations.ALL:
            if settings.only in "%s, %s" % (NAME, s.name):
                rows.append(row(s.name, s.what, *measure_situation(settings, s, path)))
    if not rows:
        return {}
    return {"hits": ["| load | magpied, % | memcached, % | magpied at 7fc4999, % | |",
                     "|---|---|---|---|---|"] + rows}
