"""Clients that store and read keys of their own during a fault, and record each outcome."""

import collections
import itertools
import random
import re
import threading
import time

import tap
from cluster import AGREE
from server import wait_until

Event = collections.namedtuple("Event", "key kind at")
_runs = itertools.count()  # each Loads has new keys


class Load(threading.Thread):
    """One client of one node: stores and reads keys of its own, and keeps a record.

    The value of a key is its name and a growing number. A read must return the value that was
    stored last, or a later one that got an error reply.
    """

    def __init__(self, node, keys, seed):
        super().__init__()
        self.node = node
        self.keys = keys
        self.rng = random.Random(seed)
        self.acked = dict.fromkeys(keys, 0)
        self.tried = dict.fromkeys(keys, 0)
        self.events = []
        self.told = []  # errors, in the server's words
        self.wrong = []
        self.over = threading.Event()

    def set(self, conn, key):
        """stored, error."""
        number = self.tried[key] = self.tried[key] + 1
        answer = conn.set(key, b"%s=%d=" % (key, number) + b"x" * self.rng.choice((0, 50, 3000)))
        if answer == b"STORED\r\n":
            self.acked[key] = number
            return "stored"
        if not answer.startswith(b"SERVER_ERROR "):
            self.wrong.append("set %r: %r" % (key, answer))
        self.told.append((key, answer))
        return "unstored"

    def get(self, conn, key):
        """hit, miss, error."""
        conn.send(b"get %s\r\n" % key)
        head = conn.line()
        if head == b"END\r\n":
            return "miss"
        if head.startswith(b"SERVER_ERROR "):
            self.told.append((key, head))
            return "error"
        m = re.fullmatch(rb"VALUE (\S+) 0 (\d+)\r\n", head)
        if not m or m[1] != key:
            self.wrong.append("get %r: %r" % (key, head))
            raise OSError("out of step")
        value = conn.exact(int(m[2]) + 7)
        found = re.fullmatch(rb"(\S+)=(\d+)=x*\r\nEND\r\n", value)
        if not found or found[1] != key or not (
                self.acked[key] <= int(found[2]) <= self.tried[key]):
            self.wrong.append("get %r: %.60r, and %d was stored, %d tried" % (
                key, value, self.acked[key], self.tried[key]))
        return "hit"

    def run(self):
        conn = self.node.conn()
        while not self.over.is_set():
            key = self.rng.choice(self.keys)
            began = time.monotonic()
            try:
                kind = (self.set if self.rng.random() < 0.3 else self.get)(conn, key)
            except OSError as error:
                if not self.over.is_set():
                    self.wrong.append("the connection to node %d: %r" % (self.node.index, error))
                return
            self.events.append(Event(key, kind, began))
            time.sleep(0.001)
        conn.close()


class Loads:
    """Clients of several nodes.  Use it in a with statement."""

    def __init__(self, c, nodes, count=60):
        self.loads, run = [], next(_runs)
        for node in nodes:
            keys = [b"load-%d-%d-%d" % (run, node, i) for i in range(count)]
            self.loads.append(Load(c.node(node), keys, node))
        self.owner = {}
        for load in self.loads:
            self.owner.update(c.owners(load.keys, through=load.node.index))
            with load.node.conn() as conn:
                for key in load.keys:
                    load.set(conn, key)

    def mark(self):
        """Now, for the times of events."""
        return time.monotonic()

    def kinds(self, owners, since, until=None):
        """How often what came of requests for keys of these owners, begun in that time."""
        until = until or time.monotonic()
        return collections.Counter(
            e.kind for load in self.loads for e in list(load.events)
            if self.owner[e.key] in owners and since <= e.at <= until)

    def told(self):
        """Returns (owner of the key, error) for each error that a client received."""
        return [(self.owner[key], said) for load in self.loads for key, said in load.told]

    def wrong(self):
        """What must never be answered."""
        return [w for load in self.loads for w in load.wrong]

    def __enter__(self):
        for load in self.loads:
            load.start()
        return self

    def __exit__(self, kind, error, trace):
        for load in self.loads:
            load.over.set()
        for load in self.loads:
            load.join()


def go_on(loads, count=150):
    """Waits until every client has had so many more answers; the moment when it began."""
    began = time.monotonic()
    had = [len(load.events) for load in loads.loads]
    if not wait_until(lambda: all(len(load.events) - n >= count or not load.is_alive()
                                  for n, load in zip(had, loads.loads)), AGREE):
        raise TimeoutError("the clients hang: %r" % loads.told()[-3:])
    return began


def first_part(c, loads):
    """Before anything happens everything is found."""
    began = go_on(loads)
    kinds = loads.kinds((0, 1, 2), began)
    tap.is_({k: n for k, n in kinds.items() if k not in ("hit", "stored")}, {},
            "all is well first", [n.cluster() for n in c.running()])


def member_id(c, index):
    """The id by which the cluster knows a node."""
    return c.node(index).cluster()["self"]


def start_again(c, loads, ids):
    """Restarts the dead node under its old name."""
    c.restart(2)
    c.agree(3)
    tap.is_({n.index: member_id(c, n.index) for n in c.running()}, ids,
            "it rejoins under its old id")
    c.serves()
    since = go_on(loads, 300)
    kinds = loads.kinds((0, 1, 2), since)
    tap.is_(kinds["error"] + kinds["unstored"], 0, "and all keys are served again")
    tap.ok(loads.kinds((2,), since)["hit"] > 20, "its own too", loads.kinds((2,), since))
