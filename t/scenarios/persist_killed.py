#!/usr/bin/python3
"""A node that is killed under load comes back with every write that it had to keep.

PERSIST_KILLS: how often it is killed and started again (5; `make soak-persist` sets 100).
t/sim/disk checks in virtual time that no write older than the fsync interval is lost.
"""

import math
import os
import random
import sys
import threading
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from datadirs import Folder, crash, figure, start  # noqa: E402
from server import program_exists, wait_until  # noqa: E402

KILLS = int(os.environ.get("PERSIST_KILLS", "5"))
WRITERS = 8
STORED, DELETED = b"STORED\r\n", b"DELETED\r\n"


class Writer(threading.Thread):
    """Writes its own keys, and knows what each was answered."""

    def __init__(self, s, number, known):
        super().__init__()
        self.server, self.number, self.known = s, number, known
        self.under_way = None  # (key, value) that was not answered
        self.count = 0

    def run(self):
        rng = random.Random(self.count + self.number)
        try:
            with self.server.conn() as c:
                while True:
                    self.step(c, rng)
        except (OSError, ValueError, IndexError):
            pass  # it was killed

    def step(self, c, rng):
        """One write; a value of None is a deletion."""
        key = b"w%d-%d" % (self.number, rng.randrange(200))
        value = None if rng.random() < 0.2 else b"%d" % time.monotonic_ns() + b"." * rng.choice(
            [0, 10, 100, 1000, 9000])
        self.under_way = (key, value)
        if value is None:
            answer = c.ask(b"delete %s\r\n" % key)
            done = answer in (DELETED, b"NOT_FOUND\r\n")
        else:
            answer = c.set(key, value)
            done = answer == STORED
        if not done:
            raise ValueError(answer)
        self.known.setdefault(key, []).append((time.monotonic(), value))
        self.under_way = None
        self.count += 1


def wrong(writer, c, synced):
    """Returns the keys with a value other than the last acknowledged one, the one that was under
    way, or one that was replaced after the moment synced."""
    bad = []
    for key, history in writer.known.items():
        got = c.get(key)
        legal = {history[-1][1]}
        if writer.under_way and writer.under_way[0] == key:
            legal.add(writer.under_way[1])
        for i, (_, value) in enumerate(history[:-1]):
            if history[i + 1][0] > synced:
                legal.add(value)
        if history[0][0] > synced:
            legal.add(None)
        if got not in legal:
            bad.append((key, got and got[:24], [v and v[:24] for v in legal]))
        writer.known[key] = [(0, got)]
    return bad


def await_writes(writers, count):
    """Returns when so many more writes are acknowledged."""
    due = sum(w.count for w in writers) + count
    if not wait_until(lambda: sum(w.count for w in writers) >= due):
        raise AssertionError("the writers stand still")


def await_sync(s):
    """Returns a moment before which all writes are on disk.  The first fsync after that moment may
    have begun before it, so this waits for two."""
    moment = time.monotonic()
    due = figure(s, "journal_syncs") + 2
    if not wait_until(lambda: figure(s, "journal_syncs") >= due):
        raise AssertionError("the log is not synced")
    return moment


def killed(fsync):
    """Kills a node under load, again and again."""
    rng = random.Random(1)
    with Folder() as folder:
        known = [{} for _ in range(WRITERS)]
        bad, writes, kills = [], 0, 0
        while kills < KILLS and not bad:
            kills += 1
            s = start(folder, "--snapshot-after", "1m", fsync=fsync)
            writers = [Writer(s, i, known[i]) for i in range(WRITERS)]
            for w in writers:
                w.start()
            await_writes(writers, rng.randrange(200, 2000))
            synced = math.inf if fsync == "always" else await_sync(s)
            await_writes(writers, rng.randrange(200))
            s.proc.kill()
            for w in writers:
                w.join()
            crash(s)
            s = start(folder, "--snapshot-after", "1m", fsync=fsync)
            with s.conn() as c:
                for w in writers:
                    bad += wrong(w, c, synced)
                    writes += w.count
            crash(s)
        tap.ok(not bad and writes > 100 * KILLS,
               "%d kills under load, fsync %s: no acknowledged write is missing" % (KILLS, fsync),
               "%d writes; kill %d: %r" % (writes, kills, bad[:5]))
        tap.note("%d writes, %d kills" % (writes, KILLS))


def killed_always():
    """fsync=always: nothing at all may be missing."""
    killed("always")


def killed_interval():
    """fsync=interval: nothing from before the last fsync."""
    killed("interval=200")


if __name__ == "__main__":
    program_exists()
    tap.run((killed_always, killed_interval))
