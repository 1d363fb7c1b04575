#!/usr/bin/python3
"""Nodes with data directories stop or crash, and return with the right values.

Arguments name the scenarios to run.
"""

import os
import re
import signal
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from machines import Machines, read, records, run, store  # noqa: E402


DURABLE = {"disks": True, "fsync": "always", "write_level": "all"}


def change(c, values):
    """Through node 0, deletes 100 keys, replaces 100, and lets the new values of 100 expire."""
    keys = list(values)
    brief = store(c.node(0), dict.fromkeys(keys[:100], b"brief"), ttl=1)
    values.update(store(c.node(0), dict.fromkeys(keys[100:200], b"second")))
    values.update(store(c.node(0), dict.fromkeys(keys[200:300])))
    values.update(dict.fromkeys(brief))
    c.until(lambda: not any(read(c.node(0), brief).values()), "the new values expire")


def simultaneous_stop_keeps_all_data():
    """The write level and fsync have their defaults."""
    with Machines(3, disks=True) as c:
        values = store(c.node(0), records(b"key", 600))
        change(c, values)
        for node in c.running():
            node.proc.send_signal(signal.SIGTERM)
        tap.is_([node.wait() for node in c.running()], [0, 0, 0], "all nodes end with 0")
        for index in range(3):
            c.kill(index)
            c.restart(index)
        c.synced()
        c.expect(values, "every key has its last value")


def returning_owners_keep_only_unchanged_keys():
    """Nodes 1 and 2 have the only copies of some keys, and node 0 takes writes for them."""
    with Machines(3, **DURABLE) as c:
        c.synced()
        values = store(c.node(0), records(b"key", 600))
        c.kill(2)
        c.kill(1)
        c.until(lambda: c.node(0).cluster()["acting"] == "1", "node 0 serves alone")
        c.agree()
        tap.ok(None in read(c.node(0), list(values)[300:]).values(), "it lacks some keys")
        change(c, values)
        c.restart(1)
        c.restart(2)
        c.synced()
        c.expect(values, "unchanged keys are there, and no old value is back")


def outdated_node_starts_first():
    """Node 2 has missed a flush and later changes.  The others start while it waits for them."""
    with Machines(3, **DURABLE) as c:
        c.synced()
        flushed = store(c.node(0), records(b"key", 900))
        c.kill(2)
        c.agree()
        tap.is_(c.node(0).once(b"flush_all\r\n"), b"OK\r\n", "the other nodes flush")
        values = store(c.node(0), records(b"key", 600, b"later"))
        change(c, values)
        c.power_off()
        early = c.restart(2)
        c.until(lambda: re.search("node waits for|miss until", early.ctl("status")[1]), "it waits")
        c.restart(0)
        c.restart(1)
        c.synced()
        c.expect({**dict.fromkeys(flushed), **values}, "no old value is back, and no key is lost")


def early_node_serves_without_the_later_one():
    """Its own values miss until that node is back."""
    with Machines(2, gossip_profile="lan", **DURABLE) as c:
        c.synced()
        values = store(c.node(0), records(b"key", 300))
        c.leave(0)
        values.update(store(c.node(1), records(b"key", 100, b"second")))
        c.leave(1)
        c.restart(0)
        c.all_store([0], records(b"new", 100))
        c.expect(dict.fromkeys(values), "no value from before the start is served")
        name = "127.0.0.1:%d" % c.client_ports[1]
        c.until(lambda: "miss until %s is back" % name in c.node(0).ctl("status")[1], "status")
        c.restart(1)
        c.synced()
        c.expect(values | records(b"new", 100), "each key has its latest value")


if __name__ == "__main__":
    run([simultaneous_stop_keeps_all_data, returning_owners_keep_only_unchanged_keys,
         outdated_node_starts_first, early_node_serves_without_the_later_one], sys.argv[1:])
