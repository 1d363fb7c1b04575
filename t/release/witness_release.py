#!/usr/bin/python3
"""A witness joins the nodes of each release before 0.4.0, and is upgraded before those of 0.4.0."""

import os
import pathlib
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import keyrings  # noqa: E402
import releases  # noqa: E402
import tap  # noqa: E402
from cluster import CTL, poll  # noqa: E402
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


def passes(ctl, node, user):
    """True if sync-status succeeds at the node."""
    words = [ctl, "-s", f"127.0.0.1:{node.port}", *user, "sync-status", "--wait=20"]
    env = dict(os.environ, CACHE_PASSWORD="secret")
    return subprocess.run(words, env=env, stdout=subprocess.DEVNULL, check=False).returncode == 0


def upgrade_witness_first(users):
    old = releases.magpied(releases.RELEASES["0.4.0"])
    tools = {"old": os.path.join(os.path.dirname(old), "magpiectl"), "new": CTL}
    login, user = b"set auth 0 0 10\r\nops secret\r\n", ["--user=ops"] if users else []
    shut = b"SERVER_ERROR this witness has no auth_file"
    with Sites("ab", program=old, auth_file=users, login=users and login) as c:
        c.more["login"] = None
        c.add(zone="w", auth_file=None)
        tap.ok(passes(CTL, c.node(0), user), "0.4.0 is in sync")  # the old tool stores its login
        c.more["program"] = PROGRAM
        c.leave(2)
        witness = c.restart(2, zone="w", auth_file=None)
        for upgraded, places in ((None, (0, 2)), (0, (0, 1, 2))):
            if upgraded is not None:
                c.leave(upgraded)
                c.restart(upgraded)
            failed = [
                (t, i) for t in tools for i in places if not passes(tools[t], c.node(i), user)
            ]
            tap.is_(failed, [], f"sync-status passes, after the witness and node {upgraded}")
            for request in (b"get k", b"flush_all", b"scan_keys", b"set k 0 0 1\r\nx") * len(user):
                said = witness.once(login + request + b"\r\n")
                tap.ok(said.startswith(b"STORED\r\n" + shut), f"{request} is refused", said)
        c.leave(1)
        c.restart(1)
        tap.ok(passes(CTL, c.node(1), user), "and after the last node")
        if users:
            tap.ok(poll(lambda: witness.once(login).startswith(shut)), "the witness then closes")
            said = c.node(0).once(login + b"get auth k\r\n")
            tap.is_(said, b"STORED\r\nEND\r\n", "it has stored nothing")


def witness_without_users_is_upgraded_first_beside_logins():
    pathlib.Path(users := keyrings.path("users")).write_text("ops:secret\n")
    upgrade_witness_first(users)


def witness_is_upgraded_first_without_logins():
    upgrade_witness_first(None)


tap.run(
    [
        witness_votes_after_the_upgrade,
        witness_without_users_is_upgraded_first_beside_logins,
        witness_is_upgraded_first_without_logins,
    ]
)
