#!/usr/bin/python3
"""Nodes with data directories end, all at once or one after the other, and are started again.

No client may see an old or deleted value. After a full stop or a power cut all data is still there.
"""

import os
import pathlib
import shutil
import signal
import sys
import tempfile
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import AGREE, Cluster  # noqa: E402
from server import program_exists, wait_until  # noqa: E402

KEYS = 3000


class Directories:
    """A data directory for each node."""

    def __enter__(self):
        self.path = tempfile.mkdtemp(prefix="magpie-t-data-")
        return os.path.join(self.path, "%d")

    def __exit__(self, *_):
        shutil.rmtree(self.path, ignore_errors=True)


def write(cluster, era):
    """Sets all keys, then every third again, and deletes every fifth; what is to be found."""
    wanted = {}
    with cluster.conn(era % 3) as c:
        for turn in range(2):
            for i in range(0, KEYS, 1 + 2 * turn):
                wanted[b"k%d" % i] = b"%d of %d, era %d" % (turn, i, era)
                c.send(b"set k%d 0 0 %d\r\n%s\r\n" % (
                    i, len(wanted[b"k%d" % i]), wanted[b"k%d" % i]))
            for i in range(0, KEYS, 1 + 2 * turn):
                if c.line() != b"STORED\r\n":
                    raise ValueError("k%d is not stored" % i)
    with cluster.conn((era + 1) % 3) as c:
        for i in range(0, KEYS, 5):
            wanted[b"k%d" % i] = None
            if c.ask(b"delete k%d\r\n" % i) != b"DELETED\r\n":
                raise ValueError("k%d is not deleted" % i)
    return wanted


def read(node):
    """All keys that are found through a node."""
    found = {}
    with node.conn() as c:
        for first in range(0, KEYS, 100):
            keys = [b"k%d" % i for i in range(first, first + 100)]
            lines = c.ask(b"get " + b" ".join(keys) + b"\r\n", b"END\r\n").split(b"\r\n")
            for head, value in zip(lines[:-2:2], lines[1:-2:2]):
                found[head.split()[1]] = value
    return found


def compare(cluster, wanted, name, lost=False):
    """Reads all through each node; lost: something may be missing."""
    for node in cluster.running():
        found = read(node)
        wrong = [(key, value, wanted[key]) for key, value in found.items() if value != wanted[key]]
        missing = [key for key, value in wanted.items() if value is not None and key not in found]
        tap.is_(wrong[:5], [], "%s: nothing old through node %d" % (name, node.index),
                "%d are wrong" % len(wrong))
        if lost:
            tap.note("%s: %d of %d are missing through node %d" % (
                name, len(missing), KEYS, node.index))
        else:
            tap.is_(missing[:5], [], "%s: nothing missing through node %d" % (name, node.index),
                    "%d are missing\n%s" % (len(missing), node.stderr()[-3000:]))


def start_all(cluster):
    """All nodes anew; how long it takes until they are one cluster."""
    began = time.monotonic()
    for index in range(3):
        cluster.restart(index)
    cluster.agree()
    return time.monotonic() - began


def stop_all(cluster, apart):
    """SIGTERM to all; how long the last one takes to end, from its signal on."""
    for index, node in enumerate(cluster.nodes):
        time.sleep(apart if index else 0)
        node.proc.send_signal(signal.SIGTERM)
    began = time.monotonic()
    wait_until(lambda: all(node.proc.poll() is not None for node in cluster.nodes), AGREE)
    took = time.monotonic() - began
    codes = [cluster.leave(index) for index in range(3)]
    tap.is_(codes, [0, 0, 0], "all that are stopped end with 0")
    return took


def staggered_stop_keeps_all_data():
    """The signals are a moment apart.  Nothing is old, and nothing is missing."""
    with Directories() as path, Cluster(3, "-v", data_dir=path) as c:
        for era, apart in enumerate((0.1, 0.5)):
            name = "stopped %g ms apart" % (1000 * apart)
            wanted = write(c, era)
            ended = stop_all(c, apart)
            took = start_all(c)
            compare(c, wanted, name)
            tap.note("%s: ended after %.2f s, one cluster again after %.2f s" % (
                name, ended, took))


def has_logged(node, text):
    """True if a file of the node's data directory has the text."""
    with node.conn() as c:
        folder = pathlib.Path(c.stats(b"persist")["data_dir"])
    return any(text in file.read_bytes() for file in folder.iterdir() if file.is_file())


def kill_of_all_keeps_what_is_logged():
    """With the default fsync, a reply does not wait for the log.  One worker logs in order."""
    with Directories() as path, Cluster(3, "-v", "-t", 1, data_dir=path) as c:
        wanted = write(c, 0)
        c.owners(b"the-end-%d" % i for i in range(60))
        for node in c.running():
            last = [key for key in node.held() if key.startswith(b"the-end-")]
            tap.ok(wait_until(lambda n=node, keys=last: all(has_logged(n, key) for key in keys)),
                   "node %d has logged the last writes" % node.index)
        c.power_off()
        start_all(c)
        compare(c, wanted, "killed")


def nearly_empty_cluster_keeps_its_key():
    """A node that held nothing counts as well: without it the others take theirs for old."""
    with Directories() as path, Cluster(3, "-v", data_dir=path) as c:
        with c.conn(0) as conn:
            conn.set(b"one", b"1")
        stop_all(c, 0)
        start_all(c)
        with c.conn(1) as conn:
            tap.is_(conn.get(b"one"), b"1", "the only key of a cluster is there again")


def ended_one_after_the_other():
    """The last node was primary of all keys, so the others' records are outdated."""
    with Directories() as path, Cluster(3, "-v", data_dir=path) as c:
        wanted = write(c, 0)
        for index in range(3):
            tap.is_(c.leave(index), 0, "node %d ends with 0" % index)
            if index == 2:
                break
            c.agree()
            with c.conn(2) as conn:  # some of it is changed meanwhile
                for i in range(index, KEYS, 7):
                    text = b"without %d" % index
                    if conn.ask(b"set k%d 0 0 %d\r\n%s\r\n" % (
                            i, len(text), text)) != b"STORED\r\n":
                        raise ValueError("k%d is not stored" % i)
                    wanted[b"k%d" % i] = text
        took = start_all(c)
        compare(c, wanted, "stopped one after the other", lost=True)
        tap.note("one cluster again after %.2f s" % took)


if __name__ == "__main__":
    program_exists()
    tap.run([staggered_stop_keeps_all_data, kill_of_all_keeps_what_is_logged,
             nearly_empty_cluster_keeps_its_key, ended_one_after_the_other])
