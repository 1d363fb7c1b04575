#!/usr/bin/python3
"""Nodes without disks are restarted and stopped as an orchestrator does it, and nothing is lost.

Each node keeps its node_id and gets a new address at each start.  KEYS sets the number of keys.
Arguments name the scenarios to run, or are "all"; without any, those in QUICK run.
"""

import itertools
import os
import signal
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import AGREE, WAIT  # noqa: E402
from machines import Load, Machines, read, records, run, store, write  # noqa: E402
from web import ask  # noqa: E402

QUICK = ["rolling_update", "scale_down", "quorum_of_two"]
KEYS = int(os.environ.get("KEYS", "1500"))
POD = {"node_id": "pod-%d", "leave_on_stop": "no", "http": "127.0.0.1:0"}
SLOW = {"resync_rate": "256k"}  # a copy takes seconds, long enough to be seen
_hosts = ("127.0.0.%d" % n for n in itertools.count(2))


def health(node):
    """Status and state of /health."""
    status, _, body = ask(node, "GET", "/health")
    return status, body["state"]


def fill(c, count=KEYS):
    """Stores the keys, and waits for their replicas."""
    values = {}
    for part in range(0, count, 500):
        values.update(write(c.node(0), records(b"key-%d" % part, 500, b"x" * 1000)))
    c.until(lambda: c.stat("curr_items") == c.copies() * len(values), "all replicas are stored")
    return values


class Traffic(Load):
    """Reads the values and counts through the node that node() names; notes each wrong answer."""

    def __init__(self, node, values):
        super().__init__(self.ask)
        self.node, self.values, self.keys, self.wrong = node, values, list(values), []
        self.counters = list(store(node(), records(b"counter", 50, b"0")))

    def ask(self, number):
        node = self.node()
        keys = self.keys[number % (KEYS // 100)::KEYS // 100]
        self.wrong += [row for row in read(node, keys).items() if row[1] != self.values[row[0]]]
        with node.conn() as conn:
            conn.send(b"".join(b"incr %s 1\r\n" % key for key in self.counters))
            answers = [(key, conn.line()) for key in self.counters]
        self.wrong += [row for row in answers if row[1] != b"%d\r\n" % (number + 1)]

    def check(self):
        tap.ok(not self.wrong, "no miss, error or lost increment under load",
               "%d in %d rounds: %r" % (len(self.wrong), self.rounds, self.wrong[:3]))


def rolling_update():
    """The next node is stopped as soon as /health of the last one is 200, while that one copies."""
    with Machines(3, **POD, **SLOW) as c:
        c.synced()
        values, through, first, others = fill(c), [0], [], set()

        def is_ready(index):
            others.update(health(node)[0] for node in c.running() if node.index != index)
            return health(c.node(index))[0] == 200

        with Traffic(lambda: c.node(through[0]), values) as traffic:
            for index in (2, 1, 0):
                through[0], rounds = (index + 1) % 3, traffic.rounds
                c.until(lambda: traffic.rounds > rounds + 1, "the clients have left the node")
                tap.is_(c.leave(index), 0, "node %d exits" % index)
                c.hosts[index] = next(_hosts)
                c.restart(index)
                c.until(lambda: is_ready(index), "the new process is ready")
                first.append(health(c.node(index))[1])
            c.synced()
        traffic.check()
        tap.is_(others, {200}, "the other nodes stay ready")
        tap.ok("copying" in first, "a node that is back in its place is ready while it copies", first)
        tap.ok(all("removed by" not in n.stderr() for n in c.running()), "all kept their places")
        c.expect(values, "all values are left", [0])


def scale_down(count=5, left=2, first=0, **settings):
    """All nodes but `left` get SIGTERM at once, after `first` of them have exited one by one."""
    with Machines(count, **POD, **settings) as c:
        c.synced()
        values = fill(c)
        with Traffic(lambda: c.node(0), values) as traffic:
            for index in range(left, left + first):
                c.leave(index)
            going = c.running()[left:]
            for node in going:
                node.proc.send_signal(signal.SIGTERM)
            for node in going:
                tap.is_(node.wait(), 0, "node %d exits" % node.index)
                c.kill(node.index)
            c.synced()
        traffic.check()
        c.expect(values, "all values are left", [0])
        tap.is_({(n.cluster()["majority"], n.figure("members"),
                  n.ctl("sync-status", "--wait", WAIT)[0])
                 for n in c.running()}, {("yes", left, 0)}, "the rest is a healthy cluster")
        tap.is_(c.astray(list(values)), [], "each key has all its replicas")


def scale_down_after_one_stop():
    """The first node has kept its place when the others follow."""
    scale_down(first=1)


def scale_down_to_a_minority():
    """Each key has a replica on the remaining nodes, but these are two of five."""
    scale_down(replicas=4, first=2)


def scale_down_of_full_nodes():
    """Two nodes have room for half of the keys.  Further replicas must not evict those they have."""
    with Machines(5, **POD, memory_limit="8m") as c:
        c.synced()
        values = fill(c, 15000)
        had = set(c.node(0).held()) | set(c.node(1).held())
        for node in c.running()[2:]:
            node.proc.send_signal(signal.SIGTERM)
        for node in c.running()[2:]:
            node.wait()
            c.kill(node.index)
        c.synced()
        keys = list(values)
        left = sum(value is not None for part in range(0, len(keys), 500)
                   for value in read(c.node(0), keys[part:part + 500]).values())
        tap.ok(c.stat("evictions") > 0, "the keys do not fit")
        tap.between(left, len(had), len(keys), "the handover brings more keys than it evicts")
        tap.note("%d of %d keys are left; the two nodes had %d" % (left, len(keys), len(had)))


def quorum_of_two():
    """A third node takes the place of a stopped or dead replica at once, not after a minute."""
    with Machines(3, **POD, write_level="quorum") as c:
        c.synced()
        values = fill(c)
        with Traffic(lambda: c.node(0), values) as traffic:
            c.leave(2)
            c.restart(2)
            c.synced()
        traffic.check()
        c.kill(1)
        began, later = time.monotonic(), records(b"later", 100)
        c.until(lambda: write(c.node(0), later) == later, "all keys take writes", AGREE)
        tap.note("all keys take writes %.2f s after the crash" % (time.monotonic() - began))
        c.synced()
        c.expect({**values, **later}, "all values are left")


if __name__ == "__main__":
    run([rolling_update, scale_down, scale_down_after_one_stop, scale_down_to_a_minority,
         scale_down_of_full_nodes, quorum_of_two],
        [] if sys.argv[1:] == ["all"] else sys.argv[1:] or QUICK)
