#!/usr/bin/python3
"""Compares the write levels in failures that take long or need a full cache.

Arguments name the scenarios to run.
"""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from levels import (  # noqa: E402
    LEVELS, OK, REFUSED, SMALL, STORED, A, B, C, answers, at, each_level, fill, holds, isolate, put,
    ready)
from machines import Machines, read, records, run, write  # noqa: E402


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
        tap.is_({key: got[key] for key in cold if got[key] not in (cold[key], None)}, {},
                "likewise at level one, where a full cache may have evicted it")
        tap.ok(any(got.values()), "some of those keys hit")


def flush_on_either_side_of_a_partition_holds() -> None:
    """The flush of the majority holds, and the one that the minority refuses has no effect."""
    with Machines(3, replicas=3, **LEVELS) as c:
        for index in A, C:
            ready(c)
            values = put(c, A, each_level(b"key"))
            c.synced()
            isolate(c)
            if index == A:
                c.until(lambda: c.node(A).once(b"flush_all\r\n") == OK, "the majority flushes")
                c.expect(at(values, b"one:", b"all:"), "C still has the old values", [C])
            else:
                tap.is_(c.node(C).once(b"flush_all\r\n"),
                        b"SERVER_ERROR too few nodes can be reached; nothing was flushed\r\n",
                        "the minority refuses it")
                c.expect(at(values, b"one:", b"all:"), "A and B still have the values", [A, B])
            later = put(c, A, each_level(b"later%d" % index))
            c.heal()
            c.synced()
            holds(c, {**(dict.fromkeys(values) if index == A else values), **later},
                  "the earlier keys go by the majority's flush, and stay otherwise")


def crash_in_a_full_cache_loses_only_keys_at_level_one() -> None:
    """No client reads the keys before the crash."""
    with Machines(3, **LEVELS, **SMALL) as c:
        ready(c)
        put(c, A, each_level(b"key", b"o" * 2000))
        fill(c)
        values = put(c, A, each_level(b"key", b"n" * 2000))
        c.synced()
        c.kill(C)
        c.agree()
        holds(c, at(values, b"all:", b"quorum:"), "every key at all and quorum is there")
        got = set(read(c.node(A), at(values, b"one:")).values())
        tap.is_(got, {b"n" * 2000, None}, "cold keys at level one miss, and none is old")


def frozen_node_wakes_without_old_quorum_values() -> None:
    """The reads wait in its socket, and a cut keeps it from learning of the failover."""
    with Machines(3, replicas=3, **LEVELS) as c:
        ready(c)
        keys = list(put(c, A, at(each_level(b"key"), b"quorum:")))
        with c.conn(C) as conn:
            conn.get(keys[0])
            c.pause(C)
            c.agree()
            values = put(c, A, {**each_level(b"key", b"second"), **each_level(b"new")})
            conn.send(b"get %s\r\n" % b" ".join(keys))
            c.cut([A, B], [C])
            c.resume(C)
            tap.is_(conn.until(b"END\r\n").count(b"first"), 0, "it returns no old value")
        c.heal()
        c.synced()
        holds(c, values, "once in sync, every node has the new values at each level")


def write_without_a_route_to_its_replica_fails_at_all() -> None:
    """A and B are alive for each other, but no node relays."""
    with Machines(3, write_level="all", peer_timeout="3s") as c:
        c.synced()
        values = put(c, A, records(b"key", 60))
        shared = dict.fromkeys(values.keys() - c.node(C).held().keys(), b"second")
        c.cut([A], [B], relays=False)
        tap.ok(shared, "only A and B have some keys")
        tap.is_(write(c.node(C), shared), {}, "no write of such a key is acknowledged")
        c.heal()
        c.synced()


if __name__ == "__main__":
    run([both_sides_of_a_partition_write_except_at_quorum,
         flush_on_either_side_of_a_partition_holds,
         crash_in_a_full_cache_loses_only_keys_at_level_one,
         frozen_node_wakes_without_old_quorum_values,
         write_without_a_route_to_its_replica_fails_at_all], sys.argv[1:])
