#!/usr/bin/python3
"""`magpiectl restore` into a cluster: the records of a disk come back through any node, and win only
over what is older."""

import json
import os
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from datadirs import Folder, start  # noqa: E402
from server import program_exists, wait_until  # noqa: E402

CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))
KEYS = [b"k%d" % i for i in range(1500)]
NEWER, DELETED = set(KEYS[::5]), set(KEYS[1::5])


def store(conn, keys, value):
    """Sets all keys to that value."""
    for key in keys:
        conn.send(b"set %s 0 0 %d\r\n%s\r\n" % (key, len(value), value))
    wrong = [key for key in keys if conn.line() != b"STORED\r\n"]
    if wrong:
        raise ValueError("%r are not stored" % wrong[:5])


def restore(node, path):
    """What magpiectl says that it did."""
    done = subprocess.run([CTL, "-s", "127.0.0.1:%d" % node.port, "restore", path, "--json"],
                          check=False, text=True, capture_output=True)
    tap.is_(done.returncode, 0, "magpiectl restore", done.stderr)
    return json.loads(done.stdout)


def wanted(key):
    """What is to be found in the end."""
    return None if key in DELETED else b"newer" if key in NEWER else b"old"


def check(cluster, name):
    """Every node answers what is wanted."""
    for node in cluster.running():
        with node.conn() as c:
            wrong = [(key, got) for key in KEYS if (got := c.get(key)) != wanted(key)]
        tap.is_(wrong[:5], [], "%s, through node %d" % (name, node.index),
                "%d are wrong" % len(wrong))


def restored_disks_keep_the_newest_values():
    """Two disks of a cluster that is gone, the older one last; then a node dies."""
    with Folder() as older, Folder() as old:
        with start(older) as s, s.conn() as c:
            store(c, KEYS, b"oldest")
        with start(old) as s, s.conn() as c:
            store(c, KEYS, b"old")
        with Cluster(3, replicas=2) as cluster:
            cluster.serves()
            with cluster.conn(0) as c:
                store(c, sorted(NEWER | DELETED), b"newer")
                for key in DELETED:
                    c.ask(b"delete %s\r\n" % key)
            done = restore(cluster.node(1), old.path)
            tap.is_((done["copied"], done["present"], done["gone"]), (900, 300, 300),
                    "what is newer stays, and deleted keys are not present")
            check(cluster, "the newest value counts")
            done = restore(cluster.node(2), older.path)
            tap.is_((done["copied"], done["present"]), (0, 1200), "of two disks the newer one wins")
            there = [key for key in KEYS if key not in DELETED]
            tap.ok(wait_until(lambda: not cluster.astray(there)), "each is on two nodes",
                   cluster.astray(there)[:5])
            cluster.kill(0)
            cluster.agree()
            check(cluster, "a node died")


if __name__ == "__main__":
    program_exists()
    tap.run([restored_disks_keep_the_newest_values])
