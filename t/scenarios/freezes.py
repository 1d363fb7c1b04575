#!/usr/bin/python3
"""Tests nodes that are suspended under load.  t/sim/cluster/failover_times.c checks the waits."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import AGREE, Cluster  # noqa: E402
from loads import Loads, first_part, go_on  # noqa: E402
from server import program_exists, wait_until  # noqa: E402


def frozen_node_fails_no_request():
    """SIGSTOP of one of three, with a peer_timeout that outlasts the failover."""
    with Cluster(3, write_level="all") as c:
        c.rest()
        with Loads(c, (0, 1)) as loads:
            stopped = go_on(loads, 20)
            c.pause(2)
            c.agree(2)
            go_on(loads, 100)
        failed = set(loads.kinds((0, 1, 2), stopped)) - {"hit", "stored"}
        tap.is_(failed, set(), "requests wait for the replica of a frozen node", loads.told())
        tap.is_(loads.wrong(), [], "no answer was a wrong one")
        c.kill(2)


def suspended_node_delays_only_its_keys():
    """SIGSTOP of one under load, and SIGCONT.  Requests time out before it counts as dead."""
    with Cluster(3, peer_error="miss", replicas=1, peer_timeout="3s") as c:
        with Loads(c, (0, 1)) as loads:
            first_part(c, loads)
            c.pause(2)
            stopped = loads.mark()
            wait_until(lambda: loads.kinds((2,), stopped)["miss"] > 20
                       and loads.kinds((2,), stopped)["unstored"] > 5, AGREE)
            others, its = loads.kinds((0, 1), stopped), loads.kinds((2,), stopped)
            tap.is_({k: n for k, n in others.items() if k not in ("hit", "stored")}, {},
                    "the other nodes' keys are served while one is suspended")
            tap.is_(set(its), {"miss", "unstored"}, "its keys are misses and errors")
            c.agree(2)
            c.resume(2)
            went = loads.mark()
            c.agree(3)
            tap.ok(wait_until(lambda: loads.kinds((2,), went)["hit"] > 10, AGREE),
                   "it is asked again", loads.kinds((2,), went))
            c.serves()
            since = go_on(loads)
            kinds = loads.kinds((0, 1, 2), since)
            tap.is_(kinds["error"] + kinds["unstored"], 0, "and nothing fails any more")
        tap.is_(loads.wrong(), [], "no answer is a stale one, or another request's")
        with c.conn(0) as conn:
            late = [k for load in loads.loads for k in load.keys
                    if not fresh(conn.get(k), load, k)]
        tap.is_(late, [], "nor later")


def fresh(value, load, key):
    """True if the value is none, or not older than what was stored last."""
    return value is None or load.acked[key] <= int(value.split(b"=")[1]) <= load.tried[key]


def removed_node_returns_no_stale_values():
    """Paused until the others forget it; they write its keys meanwhile; it comes back."""
    keys = [b"back-%d" % i for i in range(300)]
    with Cluster(3, auto_forget="2s") as c:
        its = [key for key, index in c.owners(keys).items() if index == 2]  # stores them, too
        tap.ok(len(its) > 50, "it owns a third", len(its))
        c.pause(2)
        with c.conn(0) as conn:
            tap.ok(wait_until(lambda: all(conn.set(key, b"new") == b"STORED\r\n" for key in its),
                              AGREE),
                   "the others take its keys over")
        c.resume(2)
        tap.ok(wait_until(lambda: c.node(2).figure("strays") >= len(its), AGREE),
               "it throws away what it held")
        c.agree(3)
        for index in range(3):
            with c.conn(index) as conn:
                tap.is_({conn.get(key) for key in its} - {b"new", None}, set(),
                        "through node %d: nothing that was overwritten" % index)


if __name__ == "__main__":
    program_exists()
    tap.run([frozen_node_fails_no_request, suspended_node_delays_only_its_keys,
             removed_node_returns_no_stale_values])
