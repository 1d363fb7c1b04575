#!/usr/bin/python3
"""Nodes with data directories end, all at once or one after the other, and are started again.

No client may see an old or deleted value. After a full stop or a power cut all data is still there.
SOAK_SECONDS is as for copies.py; its clients check the rest.
"""

import os
import shutil
import signal
import sys
import tempfile
import time

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "lib"), os.path.join(HERE, "..", "soak"), HERE]

import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from copies import POINT, SECONDS, SMOOTH, Trial  # noqa: E402
from server import SANITIZED, program_exists, wait_until  # noqa: E402

KEYS = 3000
# A moment in which all others may say that they end, too, and one in which all hear of it; then
# the last snapshot is written.
STOP = 4 if not SANITIZED else 20  # s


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


def written(cluster):
    """Waits until the disks have what was written: a process that is killed loses the last tenth of
    a second."""
    def journals():
        rows = []
        for node in cluster.nodes:
            with node.conn() as c:
                rows.append(c.stats(b"persist")["journal_bytes"])
        return rows

    before = [None]

    def rests():
        last, before[0] = before[0], journals()
        time.sleep(0.5)
        return last == before[0]

    if not wait_until(rests, 60):
        raise ValueError("the write-ahead logs grow without any write")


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
    wait_until(lambda: all(node.proc.poll() is not None for node in cluster.nodes), 10 * STOP)
    took = time.monotonic() - began
    codes = [cluster.leave(index) for index in range(3)]
    tap.is_(codes, [0, 0, 0], "all that are stopped end with 0")
    return took


def simultaneous_stop_keeps_all_data():
    """Whatever ends all nodes: nothing is old, and nothing is missing."""
    with Directories() as path, Cluster(3, "-v", data_dir=path, gossip_profile=None) as c:
        wanted = write(c, 0)
        written(c)
        c.power_off()
        took = start_all(c)
        compare(c, wanted, "killed")
        tap.note("killed: one cluster again after %.2f s" % took)
        for era, apart in enumerate((0, 0.1, 0.5), 1):
            name = "stopped %g ms apart" % (1000 * apart)
            wanted = write(c, era)
            ended = stop_all(c, apart)
            took = start_all(c)
            compare(c, wanted, name)
            tap.between(ended, 0, STOP, name + ": soon over")
            tap.note("%s: ended after %.2f s, one cluster again after %.2f s" % (
                name, ended, took))


def nearly_empty_cluster_keeps_its_key():
    """A node that held nothing counts as well: without it the others take theirs for old."""
    with Directories() as path, Cluster(3, "-v", data_dir=path, gossip_profile=None) as c:
        with c.conn(0) as conn:
            conn.set(b"one", b"1")
        written(c)
        stop_all(c, 0)
        start_all(c)
        with c.conn(1) as conn:
            tap.is_(conn.get(b"one"), b"1", "the only key of a cluster is there again")


def ended_one_after_the_other():
    """The last node was primary of all keys, so the others' records are outdated."""
    with Directories() as path, Cluster(3, "-v", data_dir=path, gossip_profile=None) as c:
        wanted = write(c, 0)
        for index in range(3):
            began = time.monotonic()
            tap.is_(c.leave(index), 0, "node %d ends with 0" % index)
            tap.between(time.monotonic() - began, 0, STOP, "... soon")
            if index == 2:
                break
            time.sleep(1)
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


def rolling_restart_causes_no_errors():
    """A rolling restart costs a moment more for each node, and nothing else."""
    with Directories() as path:
        with Trial("rolling restart", data_dir=path, **SMOOTH) as t:
            t.go_on()
            for index in range(3):
                t.blow("leave %d" % index)
                tap.is_(t.cluster.leave(index), 0, "node %d ends with 0" % index)
                t.blow("left")
                t.go_on(SECONDS / 2)
                t.restart(index)
                t.go_on(SECONDS / 2)
        t.is_smooth("nothing fails in a rolling restart", 3)
        tap.between(t.worst(), 1 - POINT, 1, "nor are there more misses")


if __name__ == "__main__":
    program_exists()
    tap.run([simultaneous_stop_keeps_all_data, nearly_empty_cluster_keeps_its_key,
             ended_one_after_the_other, rolling_restart_causes_no_errors])
