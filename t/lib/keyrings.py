"""Starts clusters with key files, and asks their nodes about their keys."""

import os
import random
import shutil
import subprocess
import tempfile

import sealed
import tap
from cluster import AGREE, CTL, Cluster
from server import wait_until

DONE, NO, USAGE, FAILED = range(4)
SCRATCH = tempfile.TemporaryDirectory(prefix="magpie-keys.")


def path(name):
    """A file of this test."""
    return os.path.join(SCRATCH.name, str(name))


def ctl(*words, node=None):
    """Exit code and what it prints, of both kinds."""
    place = ["-s", "127.0.0.1:%d" % node.port] if node else []
    done = subprocess.run([CTL, *place, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          timeout=4 * AGREE)
    return done.returncode, done.stdout.decode()


def ring(node):
    """The ids that a node says, the one that seals first."""
    with node.conn() as c:
        rows = c.ask(b"cluster keys list\r\n", b"END\r\n").decode().split("\r\n")
    return [row.split()[2] for row in rows if row.startswith("STAT key ")]


def new_cluster(count=3, **settings):
    """Returns a cluster in which each node has a file with the same key."""
    first = path(random.getrandbits(32))
    assert ctl("keys", "new", first) == (DONE, "")
    for index in range(count + 1):
        shutil.copy(first, path(index))
    return Cluster(count, cluster_keys=path("%d"), **settings)


def new_key(name):
    """Creates a key file.  Returns its IDs, as ring() does."""
    assert ctl("keys", "new", path(name)) == (DONE, "")
    return [f"{sealed.key_id(key):016x}" for key in sealed.keys_in(path(name))]


def deliver(name, index):
    """Replaces a key file atomically."""
    shutil.copy(path(name), path("next"))
    os.replace(path("next"), path(index))


def expect(name, nodes, *choices):
    """Waits until all nodes have the same one of these key rings."""
    wanted = [[keys] * len(nodes) for keys in choices]
    found = wait_until(lambda: [ring(node) for node in nodes] in wanted, AGREE)
    tap.ok(found, name, [(ring(node), node.stderr()) for node in nodes])


def figures(c, index=0):
    """What a node has counted of packets that it refused."""
    stats = c.node(index).cluster()
    return {name: int(stats["gossip_" + name])
            for name in ("plain", "no_key", "forged", "replayed", "bad", "strangers")}
