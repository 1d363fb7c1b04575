#!/usr/bin/python3
"""The cluster adopts new settings when its nodes restart with them, or are replaced."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from changes import copies, have, roll, sync  # noqa: E402
from machines import Machines, records, run, store  # noqa: E402


def last_restart_brings_the_change():
    with Machines(3) as c:
        values = store(c.node(0), records(b"k", 200))
        roll(c, [0, 1], replicas=3, write_level="all")
        have(c.running(), "restarted nodes keep the values", replicas="2", write_level="one")
        roll(c, [2], replicas=3, write_level="all")
        have(c.running(), "until all ask for others", replicas="3", write_level="all")
        tap.is_(copies(c, values), {3}, "each key is on three nodes")


def last_replacement_brings_the_change():
    """As in the rollout of a Deployment."""
    with Machines(2, replicas=1, leave_on_stop="yes") as c:
        values = store(c.node(0), records(b"k", 200))
        for index in 0, 1:
            c.add(replicas=2)
            c.synced()
            c.leave(index)
        c.agree()
        sync(c)
        have(c.running(), "nodes that have left do not count", replicas="2")
        tap.is_(copies(c, values), {2}, "each key is on two nodes")


def start_from_disks_follows_the_configuration():
    wanted = {"replicas": "3", "placement": "ketama-oat", "write_levels": "k=all"}
    with Machines(3, disks=True, fsync="always", write_level="all") as c:
        values = store(c.node(0), records(b"k", 100))
        for name, told in ("all ask for new values", [0, 1, 2]), ("one asks for the old", [1, 2]):
            c.power_off()
            for index in range(3):
                c.restart(index, **(wanted if index in told else {}))
            c.agree()
            sync(c)
            have(c.running(), name, **wanted)
            c.expect(values, "no key is lost")


if __name__ == "__main__":
    run(
        [
            last_restart_brings_the_change,
            last_replacement_brings_the_change,
            start_from_disks_follows_the_configuration,
        ],
        sys.argv[1:],
    )
