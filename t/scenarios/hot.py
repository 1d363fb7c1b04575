#!/usr/bin/python3
"""Short of memory, what is read all the time outlives the node that answers it.

Some keys are read, three times what fits is written, and a node is killed.
"""

import os
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import run  # noqa: E402

HOT = [b"hot-%d" % i for i in range(300)]
VALUE = b"v" * 1000
ROUNDS = 400  # of reads, which take at least 4 s; the replicas are told once a second
COLD = 30000  # keys, of which the three nodes can hold some 10,000


def found(conn):
    """How many of the hot keys are answered."""
    return conn.ask(b"get " + b" ".join(HOT) + b"\r\n", b"END\r\n").count(VALUE)


def replicas_of_hot_keys_are_not_evicted(c):
    """Everything is written and read through one node, other nodes' keys too."""
    with c.conn() as conn:
        for key in HOT:
            conn.send(b"set %s 0 0 %d noreply\r\n%s\r\n" % (key, len(VALUE), VALUE))
        tap.is_(found(conn), len(HOT), "the keys are there")
        for _ in range(ROUNDS):
            found(conn)
            time.sleep(0.01)
        for i in range(COLD):
            conn.send(b"set cold-%d 0 0 %d noreply\r\n%s\r\n" % (i, len(VALUE), VALUE))
            if i % 300 == 0:
                found(conn)
        tap.is_(found(conn), len(HOT), "what is read stays where it is executed")
        tap.ok(int(conn.stats()["evictions"]) > COLD / 4, "though much was evicted")
    held = [node.held() for node in c.running()]
    twice = sum(sum(key in keys for keys in held) == 2 for key in HOT)
    tap.ok(twice >= 0.9 * len(HOT), "and where its copy is", "%d of %d" % (twice, len(HOT)))


def hot_keys_hit_after_failover(c):
    """The node that executed a third of those reads is gone."""
    c.kill(1)
    c.agree()
    with c.conn() as conn:
        here = found(conn)
    tap.ok(here >= 0.9 * len(HOT), "its keys are hits", "%d of %d" % (here, len(HOT)))


if __name__ == "__main__":
    run([replicas_of_hot_keys_are_not_evicted, hot_keys_hit_after_failover], memory_limit="8m")
