"""Measures how long clients wait when a zone is lost, in a small cache and in a large one.

Six nodes run in three zones, and both nodes of one zone are frozen. For each level, a client of
each other zone stores and reads 200 keys in turn. "outage" is the time from the fault to the last
reply that was an error, a miss or slower than 0.2 s.
"""

import contextlib
import os
import statistics
import time

import harness
import page
from cluster import Cluster
from machines import Load

LEVELS = ("one", "all", "quorum")  # also the prefixes of their keys
KEYS = 200
SLOW = 0.2  # s
QUIET = 3  # s without a bad reply end a round
PAGE = 10000  # bytes
SIZES = (100, 1000)  # MB of values; each is on three nodes


class Zones(Cluster):
    """Gives each two nodes a zone."""

    def start(self, index, **settings):
        return super().start(index, zone="abc"[index // 2], **settings)


class Client(Load):
    """Records (end, failed) of each bad reply."""

    def __init__(self, node, level):
        super().__init__(self.ask)
        self.conn, self.level, self.bad = node.conn(), level, []

    def ask(self, number):
        """Stores a key, or reads the one that it has just stored."""
        key, began = b"%s:%d" % (self.level.encode(), number // 2 % KEYS), time.monotonic()
        good = self.conn.get(key) == key if number % 2 else self.conn.set(key, key) == b"STORED\r\n"
        if not good or time.monotonic() - began > SLOW:
            self.bad.append((time.monotonic(), not good))


def fill(c, megabytes):
    """Stores pages at level one, and waits for their copies."""
    value = os.urandom(PAGE)
    with c.conn() as conn:
        for first in range(0, megabytes * 10**6 // PAGE, 100):
            conn.send(b"".join(b"set page:%d 0 0 %d\r\n%s\r\n" % (first + n, PAGE, value)
                               for n in range(100)))
            if {conn.line() for _ in range(100)} != {b"STORED\r\n"}:
                raise harness.Failed("the cache cannot be filled")
    c.rest()


def measure(megabytes):
    """Returns the outage in seconds and the failed requests of each level."""
    c = Zones(6, "-t", "2", "-m", "%d" % (64 + megabytes), gossip_profile=None, peer_timeout=None,
              replicas=3, write_levels="all:=all,quorum:=quorum")
    try:
        c.rest()
        fill(c, megabytes)
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(Client(c.node(index), level))
                       for index in (2, 4) for level in LEVELS]
            time.sleep(0.5)
            began = time.monotonic()
            c.pause(0)
            c.pause(1)
            last = began
            while time.monotonic() < last + QUIET:
                time.sleep(0.1)
                last = max([last] + [k.bad[-1][0] for k in clients if k.bad])
        bad = {level: [one for k in clients for one in k.bad if k.level == level and one[0] > began]
               for level in LEVELS}
        return {level: (max([began] + [at for at, _ in some]) - began, sum(f for _, f in some))
                for level, some in bad.items()}
    finally:
        for index in range(6):
            c.kill(index)


def tables(settings):
    """The table of outages."""
    rows = []
    for megabytes in (10,) if settings.is_short else SIZES:
        name = "{:,} MB".format(megabytes)
        if settings.only not in name:
            continue
        rounds = [measure(megabytes) for _ in range(settings.rounds)]
        for levels in LEVELS[:2], LEVELS[2:]:
            outages, failed = zip(*(one[level] for one in rounds for level in levels))
            rows.append([name, ", ".join("`%s`" % level for level in levels),
                         round(1000 * statistics.median(outages)), round(1000 * max(outages)),
                         sum(failed)])
            harness.progress(page.row(rows[-1]))
    return {"zone": page.table(["a zone is frozen; the cache has", "level", "outage, ms: median",
                                "longest", "failed requests"], rows)}
