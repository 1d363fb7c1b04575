#!/usr/bin/python3
"""The cluster has one value of its settings in force, and adopts the one that all ask for."""

import os
import pathlib
import signal
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from changes import copies, have, in_force, roll, says, set_all, succeed, sync  # noqa: E402
from cluster import poll  # noqa: E402
from levels import REFUSED, STORED, answers  # noqa: E402
from machines import Machines, Verifier, records, run, store  # noqa: E402

LARGE = b"x" * (3 << 19)  # above the default of item_size_max


def command_moves_the_keys():
    with Machines(3, replicas=1, node_id="n%d") as c:
        node, keys = c.node(0), records(b"k", 200)
        with Verifier(c.node(1), store(node, keys)):
            for replicas in 2, 3:
                set_all(c, f"replicas={replicas}")
                have(c.running(), "in force after sync-status", replicas=str(replicas))
                tap.is_(copies(c, keys), {replicas}, f"each key is on {replicas} nodes")
            set_all(c, "replicas=2", "placement=ketama-oat")
            tap.is_(node.cluster()["placement"], "ketama-oat", "the ring has the placement")
            tap.ok(poll(lambda: copies(c, keys) == {2}), "the third copies are dropped")
        for words in ("status",), ("config", "diff", "--all"):
            says(node, "a restart would undo replicas=2, placement=ketama-oat", *words)


def minority_and_wrong_values_change_nothing():
    with Machines(3, node_id="n%d") as c:
        node = c.node(0)
        for change, reason in (
            ("replicas=0", "replicas"),
            ("placement=random", "ketama-oat"),
            ("write_levels=lock:=most", "write_levels"),
            ("item_size_max=1g", "1/2 of memory"),
        ):
            code, said = node.ctl("config", "set", "--all", "write_level=all", change)
            tap.ok(code != 0 and reason in said, f"{change} is refused", said)
        tap.is_(node.ctl("config", "diff", "--all"), (0, "no differences: 3 nodes\n"), "by all")
        succeed(c.node(1), "config", "set", "replicas=3", "write_level=all")
        for words in ("status",), ("config", "diff", "--all"):
            says(node, "n1 asks for a value that is not in force: replicas=3, write_level", *words)
        tap.is_(node.ctl("config", "diff", "--all")[0], 1, "that is a difference")
        succeed(c.node(2), "config", "set", "replicas=3")
        sync(c)
        have(c.running(), "two of three change nothing", replicas="2", write_level="one")
        succeed(node, "config", "set", "replicas=3")
        sync(c)
        have(c.running(), "each setting counts by itself", replicas="3", write_level="one")


def restart_of_one_of_two_nodes_changes_nothing():
    with Machines(2, replicas=1) as c:
        succeed(c.node(0), "config", "set", "write_level=all")
        roll(c, [1])
        have(c.running(), "the other was alone only for a moment", write_level="one")
        says(c.node(1), "asks for a value that is not in force", "sync-status")


def superseded_node_delays_no_change():
    with Machines(3, rereplicate_after="1s") as c:
        node = c.node(0)
        c.kill(2)
        tap.ok(poll(lambda: node.cluster()["dead"] == "1"), "a node is dead")
        c.add()
        tap.ok(poll(lambda: node.cluster()["superseded"] == "1"), "a new one makes up for it")
        set_all(c, "replicas=3")
        have(c.running(), "its last request no longer counts", replicas="3")
        says(node, "no differences: 3 nodes", "config", "diff", "--all")


def new_node_and_gateways_take_the_values():
    values = {"replicas": "3", "write_levels": "s:=all", "item_size_max": "2m"}
    with Machines(2) as c, c.gateway() as early:
        with early.conn() as conn:
            tap.ok(b"too large" in conn.set(b"large", LARGE), "the old limit holds")
        says(early, "a gateway has the value of its cluster", "config", "set", "replicas=4")
        set_all(c, *map("=".join, values.items()))
        added = c.node(c.add())
        c.synced()
        with c.gateway() as late:
            for name, door in ("gateway", early), ("new gateway", late), ("new node", added):
                tap.ok(poll(lambda door=door: in_force(door, *values) == values), name)
                with door.conn() as conn:
                    tap.is_(conn.set(b"large", LARGE), STORED, "it stores a larger value")
                    tap.ok(conn.get(b"large") == LARGE, "and reads it")


def reload_asks_for_good():
    with tempfile.NamedTemporaryFile() as file, Machines(2, config=file.name) as c:
        set_all(c, "write_level=all")
        says(c.node(0), "a restart would undo write_level=all")
        pathlib.Path(file.name).write_text("write_level = all\nreplicas = 1\n")
        for node in c.running():
            node.proc.send_signal(signal.SIGHUP)
        c.until(lambda: c.node(0).figure("replicas") == 1, "the file's value is adopted")
        sync(c)
        have(c.running(), "on all nodes", replicas="1", write_level="all")
        tap.ok("would undo" not in c.node(0).ctl("status")[1], "a restart would undo nothing")


def first_quorum_prefix_holds_after_sync_status():
    with Machines(3, rereplicate_after="9m") as c:
        node = c.node(0)
        locks = store(node, records(b"lock:", 60))
        set_all(c, "write_levels=lock:=quorum")
        tap.ok("unused" not in {n.cluster()["quorum"] for n in c.running()}, "all use quorum")
        says(node, "magpiectl config set --all replicas=3")
        set_all(c, "replicas=3")
        tap.ok("third replica" not in node.ctl("status")[1], "the advice ends once it is followed")
        c.expect(locks, "the keys have kept their values")
        c.kill(1)
        c.kill(2)
        c.quorum_is("refused")
        replies = answers(node, b"set %s 0 0 1\r\nx\r\n", locks)
        tap.is_(set(replies.values()), {REFUSED}, "a minority grants no lock")


if __name__ == "__main__":
    run(
        [
            command_moves_the_keys,
            minority_and_wrong_values_change_nothing,
            restart_of_one_of_two_nodes_changes_nothing,
            superseded_node_delays_no_change,
            new_node_and_gateways_take_the_values,
            reload_asks_for_good,
            first_quorum_prefix_holds_after_sync_status,
        ],
        sys.argv[1:],
    )
