#!/usr/bin/python3
"""Nodes follow the wall clock when it is set, and a wrong clock costs no replica permanently.

The first two scenarios run by default.  Arguments name others; "all" runs each.
"""

import os
import re
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import WAIT  # noqa: E402
from machines import Machines, records, run, store, write  # noqa: E402
from server import wait_until  # noqa: E402

HOUR = 3600


def set_clock(c, index, ahead):
    """Sets a clock, and waits until the node follows."""
    c.set_clock(index, ahead)
    with c.conn(index) as conn:
        c.until(lambda: abs(int(conn.stats()["time"]) - time.time() - ahead) < 3, "it follows")


def meta(node, key, flag):
    """The number that mg returns for one flag: t, the time to live, or c, the version."""
    with node.conn() as conn:
        return int(conn.ask(b"mg %s %s\r\n" % (key, flag)).split()[1][1:])


def survive(c, victim, values):
    """Kills a node; its keys are served from copies, with their time to live of 1000 s."""
    c.kill(victim)
    c.agree()
    if c.expect(values, "no key is lost with node %d" % victim):
        left = [meta(c.running()[0], key, b"t") for key in values]
        tap.ok(800 < min(left) and max(left) <= 1001, "times to live", (min(left), max(left)))


def step_keeps_ttl_and_versions():
    """A single node."""
    with Machines(1) as c:
        node = c.node(0)
        store(node, {b"ttl": b"1"}, 1000)
        version = meta(node, b"ttl", b"c")
        for ahead in HOUR, -HOUR:
            set_clock(c, 0, ahead)
            tap.between(meta(node, b"ttl", b"t"), 900, 1000, "a relative time to live stays")
            key = b"date%d" % ahead
            store(node, {key: b"1"}, int(time.time()) + ahead + 500)
            tap.between(meta(node, key, b"t"), 400, 501, "a date is read by the new clock")
            before, version = version, meta(node, key, b"c")
            tap.ok(version > before, "versions rise")
        tap.ok(wait_until(lambda: "set back by 7200.0 s" in node.stderr()), "logged", node.stderr())


def wrong_clock(ahead, victim):
    """Node 2 has a wrong clock while clients write."""
    with Machines(3, clocks={2: ahead}, write_levels="all:=all") as c:
        c.synced()
        values = store(c.node(0), records(b"during", 100), 1000)
        strict = records(b"all:", 100)
        tap.ok(len(write(c.node(0), strict)) < len(strict), "a refused copy fails level all")
        c.until(lambda: all(n.cluster()["in_sync"] == "no" for n in c.running()), "not in sync")
        c.until(lambda: all(re.search(r"clock of .* is 3[56]\d\d s", n.stderr())
                            for n in c.running()), "both sides log the difference")
        code, text = c.node(0).ctl("sync-status")
        tap.ok(code == 1 and re.search(r":%d has a clock 3[56]\d\d s %s" % (
            c.client_ports[2], "ahead" if ahead > 0 else "behind"), text), "sync-status", text)
        set_clock(c, 2, 0)
        c.synced()
        values.update(store(c.node(0), strict, 1000))
        tap.is_(c.node(0).ctl("sync-status", "--wait", WAIT)[0], 0, "in sync with the clock right")
        survive(c, victim, values)


def fast_clock_is_made_up_for():
    """The other nodes refuse its copies."""
    wrong_clock(HOUR, 2)


def slow_clock_is_made_up_for():
    """It refuses the other nodes' copies."""
    wrong_clock(-HOUR, 0)


def rolling_restart_after_fast_clock():
    """Versions, ring entries and the incarnation of the earlier run are an hour ahead."""
    with Machines(3, clocks={2: HOUR}, write_level="all") as c:
        c.synced()
        set_clock(c, 2, 0)
        values = store(c.node(0), records(b"key", 100), 1000)
        for index in 2, 0, 1:
            c.leave(index)
            c.restart(index)
            c.synced()
            values.update(store(c.node(index), records(b"after%d" % index, 100), 1000))
        survive(c, 2, values)


def join_with_slow_clock():
    """A node must not become the primary of a key after refusing its record."""
    with Machines(2, clocks={2: -HOUR}, write_level="all") as c:
        values = store(c.node(0), records(b"key"), 1000)
        c.add()
        c.synced()
        c.expect(values, "all keys are there")


def disk_has_ttl_by_new_clock():
    """Files hold dates of expiry, which a step outdates."""
    with Machines(1, clocks={0: -HOUR}, disks=True, fsync="always") as c, c.conn() as conn:
        store(c.node(0), {b"ttl": b"1"}, 1000)
        before = conn.stats(b"persist")["snapshots"]
        set_clock(c, 0, 0)
        c.until(lambda: conn.stats(b"persist")["snapshots"] != before, "a new snapshot")
        c.kill(0)
        c.restart(0)
        c.synced()
        tap.between(meta(c.node(0), b"ttl", b"t"), 900, 1000, "the time to live after a restart")


SCENARIOS = [step_keeps_ttl_and_versions, fast_clock_is_made_up_for, slow_clock_is_made_up_for,
             rolling_restart_after_fast_clock, join_with_slow_clock, disk_has_ttl_by_new_clock]

if __name__ == "__main__":
    run(SCENARIOS if sys.argv[1:] else SCENARIOS[:2], [a for a in sys.argv[1:] if a != "all"])
