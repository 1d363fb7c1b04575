#!/usr/bin/python3
"""A join loses no acknowledged incr, also where it moves keys between the older nodes.

With placement=ketama-weighted and unequal weights, a join changes the points of every node.
"""

import collections
import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from machines import Load, Machines, records, run, store  # noqa: E402

WEIGHTS = [1, 7, 3, 2, 20, 5]  # three nodes at first; the others join one by one


def weighted_join_keeps_counters():
    """Each answer is the count of the acknowledged ones so far."""
    with Machines(0, wait=False, placement="ketama-weighted") as c:
        for weight in WEIGHTS[:3]:
            c.add(weight=weight)
        c.synced()
        keys = list(store(c.node(0), records(b"counter", 2000, b"0")))
        count, wrong = collections.Counter(), []

        def increment(number):
            part = keys[number % 4::4]
            with c.conn(number % 3) as conn:
                conn.send(b"".join(b"incr %s 1\r\n" % key for key in part))
                for key in part:
                    count[key] += 1
                    answer = conn.line()
                    if answer != b"%d\r\n" % count[key]:
                        wrong.append((key, count[key], answer))

        with Load(increment):
            for weight in WEIGHTS[3:]:
                c.add(weight=weight)
                c.synced()
        tap.ok(not wrong, "%d increments count once each" % sum(count.values()),
               (len({key for key, _, _ in wrong}), wrong[:5]))
        c.expect({key: b"%d" % count[key] for key in keys}, "all nodes have the sums")


if __name__ == "__main__":
    run([weighted_join_keeps_counters], sys.argv[1:])
