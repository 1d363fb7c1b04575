#!/usr/bin/python3
"""Keys that are deleted by prefix stay deleted, also after a crash of a node.

Arguments name the scenarios to run.
"""

import json
import os
import shutil
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import flashing  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from cluster import Node  # noqa: E402
from machines import Machines, read, records, run, write  # noqa: E402
from prefix_deletion import AWAY, GONE, KEPT, LEVELS, away_and_back  # noqa: E402
from server import wait_until  # noqa: E402


def tools() -> None:
    """magpiectl and HTTP, through a node and a gateway."""
    with Machines(3, http="127.0.0.1:0") as c, c.gateway() as gateway:
        c.synced()
        c.until(lambda: len(write(gateway, {**GONE, **KEPT})) == 600, "the gateway stores")
        c.synced()
        tap.is_(gateway.ctl("delete", "--prefix", "app:", "--dry-run"),
                (0, "would delete 400 keys\n"), "a dry run counts each key once")
        tap.is_(gateway.ctl("keys", "app:", "--limit", "0")[1].count("\n"), 400, "and deletes none")
        tap.is_(json.loads(gateway.ctl("delete", "--prefix", "app:one:", "--json")[1]),
                {"dry_run": False, "keys": 200}, "a deletion as JSON")
        for query, want in (("prefix=app%3A&dry_run=true", {"dry_run": True, "keys": 200}),
                            ("prefix=app%3A", {"dry_run": False, "keys": 200})):
            tap.is_(web.ask(c.node(1), "DELETE", "/keys?" + query)[::2], (200, want), query)
        for query in "", "prefix=", "prefix=a&dry_run", "prefix=a&dry_run=maybe":
            tap.is_(web.status(c.node(1), "DELETE", "/keys?" + query), 400, "refused: " + query)
        for words in ["--prefix", ""], [], ["a", "--prefix", "a"], ["a", "--dry-run"]:
            tap.is_(c.node(0).ctl("delete", *words)[0], 2, f"refused: {words}")
        c.expect({**dict.fromkeys(GONE), **KEPT}, "the other keys stay")
        tap.is_(c.stat("curr_items"), 2 * len(KEPT), "the memory is free")
    with Node(0, "-F", "--http=127.0.0.1:0") as alone:
        code, text = alone.ctl("delete", "--prefix", "a")
        tap.ok(code == 3 and "flush_enabled" in text, "-F refuses", text)
        tap.is_(web.status(alone, "DELETE", "/keys?prefix=a"), 403, "also over HTTP")


def absent_node_has_a_data_directory() -> None:
    """All levels. Afterwards every node recovers from its log."""
    values = {**GONE, **records(b"app:quorum:", 200)}
    with Machines(3, disks=True, replicas=3, fsync="always", **LEVELS) as c:
        away_and_back(c, values, lambda: c.kill(AWAY), lambda: c.restart(AWAY))
        c.power_off()
        for index in range(3):
            c.restart(index)
        c.synced()
        c.until(lambda: read(c.node(0), values) == dict.fromkeys(values), "quorum keys are served")
        c.expect({**dict.fromkeys(values), **KEPT}, "they stay gone after a crash of all nodes")


def standalone_node_crashes() -> None:
    """Its log or its flash file has the old values."""
    with tempfile.TemporaryDirectory() as folder:
        for options in (["--data-dir=" + folder, "--fsync=always"],
                        ["-m", 8, "-o", f"ext_path={folder}/flash:64m"]):
            node = Node(0, *options)
            try:
                with node.conn() as conn:
                    keys = (flashing.fill if "-m" in options else flashing.store)(conn, 200)
                prefix = keys[100][:-1]
                tap.is_(node.ctl("delete", "--prefix", prefix)[0], 0, "the deletion succeeds")
            finally:
                node.kill()
                shutil.rmtree(node.dir, ignore_errors=True)
            with Node(0, *options) as node:
                tap.ok(wait_until(lambda n=node: n.ctl("keys", "flash:")[0] == 0), "others return")
                tap.is_(node.ctl("keys", prefix)[0], 1, "the deleted ones do not")


if __name__ == "__main__":
    run([tools, absent_node_has_a_data_directory, standalone_node_crashes], sys.argv[1:])
