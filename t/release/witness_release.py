#!/usr/bin/python3
"""A witness joins the nodes of each release before 0.4.0, and votes once they are upgraded."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import releases  # noqa: E402
import tap  # noqa: E402
from server import PROGRAM  # noqa: E402
from two_sites import Sites, lock  # noqa: E402


def witness_votes_after_the_upgrade():
    """Old and new voters would otherwise undo each other's choice without end."""
    for version in ("0.1.0", "0.2.0", "0.3.0"):
        old = releases.magpied(releases.RELEASES[version])
        with Sites("aab", program=old, replicas=3, gossip_profile="lan") as c:
            c.more["program"] = PROGRAM
            witness = c.node(c.add(zone="w"))
            c.synced()
            tap.is_(lock(c.node(0), "x"), (100, 0), f"{version} grants locks beside a witness")
            for i in range(3):
                tap.ok("has no vote" in witness.ctl("status")[1], f"no vote with {i} new nodes")
                c.leave(i)
                c.restart(i)
                c.synced()
            tap.ok(c.says("votes, and holds no keys"), "it votes")
            c.synced()
            tap.is_(lock(c.node(0), "x"), (0, 100), "the locks are still held")


tap.run([witness_votes_after_the_upgrade])
