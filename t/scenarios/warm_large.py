#!/usr/bin/python3
"""magpiectl warm-from: many items, large ones, a cluster, and connections that are lost."""

import os
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from fake_servers import Fake  # noqa: E402
from server import Server, program_exists  # noqa: E402
from warming import DONE, FAILED, from_each_source, item, summary, warm  # noqa: E402

MANY = 50000


def many(source, target):
    """50,000 small items."""
    with source.conn() as c:
        c.ask(b"".join(b"set many:%d %d 0 10 noreply\r\n%010d\r\n" % (i, i, i) for i in range(MANY))
              + b"mn\r\n")
    tap.is_(warm(target, source.port, "--rate", "0"), (DONE, summary(MANY), ""), "%d items" % MANY)
    with target.conn() as t:
        tap.is_([item(t, b"many:%d" % i)[:2] for i in range(0, MANY, 997)],
                [(b"%010d" % i, i) for i in range(0, MANY, 997)], "each with its value")


def many_from_each_source():
    from_each_source(many)


def bounds():
    """The rate is kept, and memory does not grow with a value."""
    with Server("-I", "64m", "-m", "256") as source, Server("-I", "64m", "-m", "256") as target:
        with source.conn() as c:
            for i in range(300):
                c.set(b"r%d" % i, b"x" * 10000)
        begin = time.monotonic()
        code, said, _ = warm(target, source.port, "--rate", "2m")
        tap.is_((code, said), (DONE, summary(300)), "3 MB at 2 MiB/s")
        tap.ok(time.monotonic() - begin >= 1.2, "take more than a second")
        with source.conn() as c:
            c.set(b"huge", b"x" * 50000000)
        tap.is_(warm(target, source.port, "--rate", "0")[:2], (DONE, summary(1, 300)),
                "an item of 50 MB, by a process of 8")
        with Server() as small:
            code, said, err = warm(small, source.port)
            tap.is_((code, said), (FAILED, summary(300, 0, 0, 1)), "an item that is too large")
            tap.ok("too large" in err, "and it says why", err)


def through_a_node():
    """Through one node all are filled."""
    with Server() as source, Cluster(3) as c:
        with source.conn() as s:
            for i in range(3000):
                s.set(b"n%d" % i, b"%d" % i, i)
        tap.is_(warm(c.node(0), source.port), (DONE, summary(3000), ""), "a cluster of three")
        with c.conn(1) as ours:
            tap.is_([i for i in range(3000) if item(ours, b"n%d" % i)[:2] != (b"%d" % i, i)], [],
                    "another node has all of it")
        tap.ok(all(len(c.node(i).held()) > 500 for i in range(3)), "and each holds its share")


def cuts():
    """A connection that is lost is made anew, and the copy goes on where it was."""
    with Server() as source, Server() as target:
        with source.conn() as c:
            for i in range(3000):
                c.set(b"c%d" % i, b"%d" % i * 200)
        # The list twice, then values: in a head, in a value, at once.
        with Fake(behind=source, cuts=(0, 5000, None, 100001, 300000, 0)) as between:
            code, said, err = warm(target, between.port)
        tap.is_((code, said["failed"], said["gone"], said["copied"] + said["present"]),
                (DONE, 0, 0, 3000), "the source's connection is lost, five times")
        tap.is_(err.count("trying again"), 5, "each time is told", err)
        with target.conn() as t:
            tap.is_([i for i in range(3000) if t.get(b"c%d" % i) != b"%d" % i * 200], [],
                    "every value is whole")
            t.ask(b"flush_all\r\n")
            t.wait_seconds(1)
        with Fake(behind=target, cuts=(None, 3, 9, 9)) as between:
            code, said, err = warm(between, source.port)
        tap.is_((code, said["failed"], said["copied"] + said["present"]), (DONE, 0, 3000),
                "the target's connection is lost")
        with target.conn() as t:
            tap.is_([i for i in range(3000) if t.get(b"c%d" % i) != b"%d" % i * 200], [],
                    "every value is whole")


if __name__ == "__main__":
    program_exists()
    tap.run((many_from_each_source, bounds, through_a_node, cuts))
