"""Deletes keys by prefix while a node is away, and checks that they stay deleted."""


from cluster import Node
from machines import Machines, records, store, write

AWAY = 2  # the node that leaves
LEVELS = {"write_levels": "app:all:=all,app:quorum:=quorum", "rereplicate_after": "9m"}
GONE = {**records(b"app:one:", 200), **records(b"app:all:", 200)}
KEPT = records(b"application", 200)


def delete(c: Machines, node: Node) -> None:
    """Deletes the prefix. A busy machine may make a node seem silent for too long."""
    c.until(lambda: node.ctl("delete", "--prefix", "app:")[0] == 0, "the deletion succeeds")


def away_and_back(c: Machines, values: dict, leave, come_back) -> None:
    """Deletes the prefix during the absence of a node."""
    c.synced()
    c.until(lambda: len(write(c.node(0), values)) == len(values), "writes are acknowledged")
    store(c.node(0), KEPT)
    c.synced()
    leave()
    c.agree(nodes=[c.node(0), c.node(1)])
    delete(c, c.node(0))
    later = store(c.node(1), records(b"app:later", 50))
    come_back()
    c.synced()
    c.expect({**dict.fromkeys(values), **KEPT, **later}, "only the earlier keys are gone")
