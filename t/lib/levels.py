"""Writes and checks keys at all three write levels.  A key's prefix selects its level."""


import tap
from cluster import Node
from machines import Machines, expire_many, read, records, write

LEVELS = {"write_levels": "all:=all,quorum:=quorum", "rereplicate_after": "9m"}
SMALL = {"memory_limit": "8m", "compression": "no"}  # for about 3,900 values of FILLER
FILLER = b"f" * 2000
STORED, OK = b"STORED\r\n", b"OK\r\n"
REFUSED = b"SERVER_ERROR too few nodes that hold the key can be reached\r\n"
A, B, C = range(3)


def each_level(name: bytes, value: bytes | None = b"first", count: int = 60) -> dict:
    """Returns {key: value} with so many keys at each level."""
    return {key: value for level in (b"one:", b"all:", b"quorum:")
            for key in records(level + name, count)}


def at(values: dict, *levels: bytes) -> dict:
    """Returns the part of the values that has one of these levels."""
    return {key: value for key, value in values.items() if key.startswith(levels)}


def put(c: Machines, index: int, values: dict, ttl: int = 0) -> dict:
    """Writes until the node has acknowledged all values. A busy machine may cost it a lease."""
    c.until(lambda: len(write(c.node(index), values, ttl)) == len(values), "all are acknowledged")
    return dict(values)


def ready(c: Machines) -> None:
    """Waits until the cluster is in sync, all nodes vote, and quorum keys are served."""
    c.synced()
    c.until(lambda: {n.figure("voters") for n in c.running()} == {len(c.running())}, "all vote")
    c.quorum_is("served")


def isolate(c: Machines) -> None:
    """Cuts C off, and waits until both sides have noticed."""
    c.cut([A, B], [C])
    c.until(lambda: c.node(C).cluster()["acting"] == "1", "C serves alone")
    c.apart([A, B], [C])


def fill(c: Machines) -> None:
    """Fills the memory of all nodes, and lets some keys expire."""
    keys = list(records(b"one:filler", 15000))
    for first in range(0, len(keys), 500):
        put(c, A, dict.fromkeys(keys[first:first + 500], FILLER))
    expire_many(c.node(A), 1000)
    tap.ok(c.stat("evictions") > 0, "the cluster is full")


def answers(node: Node, request: bytes, keys) -> dict:
    """Returns {key: the reply line} for a request with one %s."""
    with node.conn() as conn:
        conn.send(b"".join(request % key for key in keys))
        return {key: conn.line() for key in keys}


def holds(c: Machines, values: dict, name: str) -> None:
    """Checks the values through all nodes. It repeats refused reads, but no miss or wrong value."""
    for node in c.running():
        got = dict.fromkeys(values, REFUSED)

        def is_answered(node: Node = node, got: dict = got) -> bool:
            got.update(read(node, [key for key in got if got[key] == REFUSED]))
            return REFUSED not in got.values()

        c.until(is_answered, "quorum keys are served")
        tap.is_([(key, got[key]) for key in values if got[key] != values[key]][:3], [],
                "node %d: %s" % (node.index, name))
