#!/usr/bin/python3
"""Tests those promises of doc/failures.md that compare the write levels in one failure.

A key's prefix selects its level. Arguments name the scenarios to run.
"""

import os
import sys
from urllib.parse import unquote_to_bytes

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from levels import LEVELS, REFUSED, A, B, C, answers, at, each_level, holds, put, ready  # noqa: E402
from machines import Machines, read, run, write  # noqa: E402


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
    run([keys_without_any_replica_miss_or_are_refused,
         power_cut_loses_no_acknowledged_write], sys.argv[1:])
