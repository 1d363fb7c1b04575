#!/usr/bin/python3
"""Tests those promises of doc/guarantees.md that compare the write levels in one failure.

A key's prefix selects its level. Arguments name the scenarios to run.
"""

import os
import sys
from urllib.parse import unquote_to_bytes

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from levels import (  # noqa: E402
    LEVELS, REFUSED, SMALL, STORED, A, B, C, answers, at, each_level, fill, holds, isolate, put,
    ready)
from machines import Machines, read, run, write  # noqa: E402


def both_sides_of_a_partition_write_except_at_quorum() -> None:
    """The page's example, in a full cache. C is the minority."""
    with Machines(3, replicas=3, **LEVELS, **SMALL) as c:
        ready(c)
        fill(c)
        put(c, A, {**each_level(b"early"), **each_level(b"late"), **each_level(b"gone"),
                   **each_level(b"hits", b"10")})
        c.synced()
        isolate(c)
        loose = (b"one:", b"all:")

        put(c, C, at(each_level(b"early", b"blue"), *loose))
        green = put(c, A, each_level(b"early", b"green"))
        put(c, A, each_level(b"late", b"green"))
        blue = put(c, C, at(each_level(b"late", b"blue"), *loose))
        c.expect(at(each_level(b"early", b"blue"), *loose), "C returns its own values", [C])
        c.expect(at(each_level(b"late", b"green"), *loose), "and A and B theirs", [A, B])
        strict = at(each_level(b"late", b"green"), b"quorum:")
        tap.is_(set(answers(c.node(C), b"get %s\r\n", strict).values()), {b"END\r\n"},
                "at quorum, C answers a get with a miss")
        c.expect(dict.fromkeys(strict, REFUSED), "and an mg with an error", [C])
        tap.is_(set(answers(c.node(C), b"set %s 0 0 4\r\nblue\r\n", strict).values()), {REFUSED},
                "and refuses writes")

        locks = at(each_level(b"lock"), *loose)
        for index in A, C:
            tap.is_(set(answers(c.node(index), b"add %s 0 0 1\r\nx\r\n", locks).values()), {STORED},
                    "node %d grants the same locks below quorum" % index)
        counters = at(each_level(b"hits", b"11"), b"all:")
        for index, step in (A, 5), (C, 1):
            tap.is_(set(answers(c.node(index), b"incr %%s %d\r\n" % step, counters).values()),
                    {b"%d\r\n" % (10 + step)}, "node %d counts on its own" % index)
        gone = put(c, C, at(each_level(b"gone", None), *loose))

        c.heal()
        c.synced()
        holds(c, {**at(green, b"all:", b"quorum:"), **at(blue, b"all:"), **strict, **counters,
                  **gone}, "the later write wins, a deletion too, and counters are not added up")
        cold = at({**green, **blue}, b"one:")
        got = read(c.node(A), cold)
        tap.is_([key for key in cold if got[key] not in (cold[key], None)], [],
                "likewise at level one, where a full cache may have evicted it")
        tap.ok(any(got.values()), "some of those keys hit")


def keys_without_any_replica_miss_or_are_refused() -> None:
    """Two of five nodes die together, and with them both copies of some keys. Their data
    directories may still have these."""
    with Machines(5, disks=True, **LEVELS) as c:
        ready(c)
        values = put(c, A, each_level(b"key", count=200))
        c.synced()
        safe = {unquote_to_bytes(key) for index in (A, B, C) for key in c.node(index).held()}
        lost = dict.fromkeys(values.keys() - safe, b"second")
        names = ["127.0.0.1:%d" % c.client_ports[index] for index in (3, 4)]
        for end in c.pause, c.kill:
            end(3)
            end(4)
        c.agree()
        loose, locks = at(lost, b"one:", b"all:"), at(lost, b"quorum:")
        tap.ok(loose and locks, "only the dead nodes had some keys")
        c.expect(dict.fromkeys(loose), "they miss below quorum")
        c.expect(put(c, A, loose), "and can be written again")
        c.until(lambda: write(c.node(A), at(each_level(b"other"), b"quorum:")), "A has a lease")
        add = b"add %s 0 0 1\r\nx\r\n"
        tap.is_(set(answers(c.node(A), add, locks).values()), {REFUSED}, "no lock is granted twice")
        for name in names:
            c.until(lambda name=name: c.node(A).ctl("forget", name)[0] == 0, "a node is forgotten")
        c.quorum_is("served")
        holds(c, put(c, A, locks), "after forget, the quorum keys can be written again")


def power_cut_loses_no_acknowledged_write() -> None:
    """All nodes are killed right after the last reply, with fsync=always."""
    with Machines(3, disks=True, fsync="always", replicas=3, **LEVELS) as c:
        ready(c)
        values = put(c, A, {**each_level(b"key"), **each_level(b"gone"), **each_level(b"brief")})
        brief = put(c, A, each_level(b"brief", b"second"), ttl=1)
        c.until(lambda: not any(read(c.node(A), brief).values()), "the new values expire")
        values.update(dict.fromkeys(brief))
        values.update(put(c, B, {**each_level(b"key", b"second"), **each_level(b"gone", None)}))
        c.power_off()
        for index in A, B, C:
            c.restart(index)
        c.synced()
        holds(c, values, "every key has its last value, and no removed one is back")


if __name__ == "__main__":
    run([both_sides_of_a_partition_write_except_at_quorum,
         keys_without_any_replica_miss_or_are_refused,
         power_cut_loses_no_acknowledged_write], sys.argv[1:])
