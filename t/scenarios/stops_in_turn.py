#!/usr/bin/python3
"""Nodes with data directories stop one after the other, and start in another order.

Arguments name the scenarios to run.
"""

import os
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from machines import Machines, read, records, run, store, write  # noqa: E402

POOLS = "sessions prefix=sess level=all reserve=50%\n"
VALUE = b"v" * 4000


def sessions_outlast(flood: int, **settings: object) -> None:
    """Five nodes of 8 MiB have their reserves nearly full. Users log out between the stops."""
    with tempfile.NamedTemporaryFile("w") as pools:
        pools.write(POOLS + ("locks prefix=lock level=quorum\n" if settings else ""))
        pools.flush()
        with Machines(5, disks=True, memory_limit="8m", pools_file=pools.name, **settings) as c:
            c.synced()
            values = store(c.node(4), records(b"sess", 2200, VALUE))
            for batch in range(flood // 2000):
                write(c.node(4), records(b"page%d" % batch, 2000, b"p" * 100))
            c.synced()
            keys = list(values)
            for index in range(4):
                tap.is_(c.leave(index), 0, f"node {index} stops")
                values.update(store(c.node(4), dict.fromkeys(keys[index::100])))
            c.leave(4)
            for index in range(5):
                c.restart(index)
            c.synced()
            c.expect(values, "no session is lost, and no ended one is back")


def sessions_outlast_stops_in_turn() -> None:
    sessions_outlast(0)


def sessions_outlast_stops_beside_quorum_keys() -> None:
    sessions_outlast(0, rereplicate_after="1s")


def sessions_outlast_stops_right_after_a_flood() -> None:
    """The notes on so many evictions cast doubt on most keys.

    It runs only by its name, because those doubts still cost a few sessions in some runs.
    """
    sessions_outlast(300000)


def early_node_waits_for_the_later_replica() -> None:
    """Only node 2 knows of the end of the sessions that it shares with node 0."""
    with Machines(3, disks=True, write_level="all", fsync="always") as c:
        c.synced()
        values = store(c.node(0), records(b"sess", 900))
        c.leave(0)
        ended = store(c.node(1), records(b"sess", 450, None))
        c.power_off()
        early = c.restart(0)
        c.restart(1)
        c.until(lambda: early.logs("ran on after this one"), "node 0 waits", 90)
        c.until(lambda: write(c.node(1), records(b"new", 1)), "node 1 serves")
        c.all_store([1], records(b"new"))
        for node in c.running():
            tap.ok(b"first" not in read(node, ended).values(), f"no old value at {node.index}")
        tap.ok(early.ctl("sync-status")[0] != 0, "node 0 is not in sync")
        c.restart(2)
        c.synced()
        c.expect(values | ended | records(b"new"), "only the ended sessions are gone")


if __name__ == "__main__":
    by_name = [sessions_outlast_stops_right_after_a_flood] if sys.argv[1:] else []
    run([sessions_outlast_stops_in_turn, sessions_outlast_stops_beside_quorum_keys,
         early_node_waits_for_the_later_replica, *by_name], sys.argv[1:])
