#!/usr/bin/python3
"""A node that returns to a full cluster keeps its keys, except for those that were changed.

Arguments name the scenarios to run.
"""

import os
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from machines import Machines, read, records, run, store, write  # noqa: E402

AWAY = 2  # the node that leaves
OLD, NEW = b"o" * 2000, b"n" * 2000
# For about 3,900 such values. On a busy machine, the writes of an absence take over a minute.
SMALL = {"memory_limit": "8m", "compression": "no", "rereplicate_after": "9m"}


def keys_of(c: Machines, keys, indices) -> list:
    """Returns the keys whose first owner is one of these nodes."""
    ports, found = [b"%d" % c.client_ports[i] for i in indices], []
    with c.conn(0) as conn:
        for key in keys:
            rows = conn.ask(b"cluster where %s\r\n" % key, b"END\r\n").split(b"\r\n")
            first = next(row for row in rows if row.startswith(b"STAT holder "))
            found += [key] if first.split()[3].rpartition(b":")[2] in ports else []
    return found


def write_all(c: Machines, keys, value, ttl=0) -> None:
    """Writes through node 0, in batches."""
    keys = list(keys)
    for at in range(0, len(keys), 500):
        batch = dict.fromkeys(keys[at:at + 500], value)
        c.until(lambda b=batch: len(write(c.node(0), b, ttl)) == len(b), "writes are acknowledged")


def present(c: Machines, keys) -> dict:
    """Returns {key: value} of the hits."""
    keys = list(keys)
    return {key: value for at in range(0, len(keys), 500)
            for key, value in read(c.node(0), keys[at:at + 500]).items() if value}


def away_and_back(c: Machines, leave, come_back) -> None:
    """Fills the cluster, and changes some keys of a node during its absence."""
    c.synced()
    write_all(c, records(b"key", 15000), OLD)
    its = list(present(c, keys_of(c, records(b"key", 15000), [AWAY])))
    foreign = keys_of(c, records(b"other", 15000), [0, 1])
    tap.ok(len(its) > 1500, "the node is full of its own keys", len(its))
    evicted, overwritten, deleted, untouched = its[:200], its[200:300], its[300:400], its[400:]
    c.synced()  # else no node stands in for it
    leave()
    c.agree(nodes=[c.node(0), c.node(1)])
    write_all(c, evicted, NEW)
    write_all(c, foreign, NEW)
    write_all(c, foreign, None)  # their removals push the earlier ones into filters
    write_all(c, records(b"gone", 20000), None)
    write_all(c, foreign, NEW)
    tap.ok(len(present(c, evicted)) < 100, "most of the first new values are evicted")
    write_all(c, overwritten, NEW)
    write_all(c, deleted, None)
    come_back()
    c.synced()
    changed = present(c, evicted + overwritten + deleted)
    tap.is_([key for key, value in changed.items() if value != NEW or key in deleted], [],
            "no old value is back")
    kept = len(present(c, untouched))
    tap.ok(kept >= 0.9 * len(untouched), "the untouched keys stay", (kept, len(untouched)))
    tap.ok(c.total("offers_unchanged") > 0, "some of them against a doubt")


def pause() -> None:
    """The process is suspended."""
    with Machines(3, **SMALL) as c:
        away_and_back(c, lambda: c.pause(AWAY), lambda: c.resume(AWAY))


def cut() -> None:
    """The node serves as a minority meanwhile."""
    def leave():
        c.cut([0, 1], [AWAY])
        c.until(lambda: c.node(AWAY).cluster()["acting"] == "1", "it skips the others")

    with Machines(3, **SMALL) as c:
        away_and_back(c, leave, c.heal)


def restart_with_data_dir() -> None:
    """The stop is clean, so the log is complete."""
    with Machines(3, disks=True, **SMALL) as c:
        away_and_back(c, lambda: c.leave(AWAY), lambda: c.restart(AWAY))


def restart_with_memory_file() -> None:
    """The other nodes keep running."""
    with tempfile.TemporaryDirectory() as folder, \
            Machines(3, memory_file=os.path.join(folder, "items-%d"), **SMALL) as c:
        away_and_back(c, lambda: c.leave(AWAY), lambda: c.restart(AWAY))


def memory_file_after_all_nodes_were_down() -> None:
    """No node is left that knows of the later writes."""
    with tempfile.TemporaryDirectory() as folder, \
            Machines(3, memory_file=os.path.join(folder, "items-%d"), **SMALL) as c:
        c.synced()
        values = store(c.node(0), records(b"key"))
        c.leave(AWAY)
        store(c.node(0), records(b"key", value=b"second"))
        c.power_off()
        for index in range(3):
            c.restart(index)
        c.synced()
        c.expect(dict.fromkeys(values), "all keys miss")
        tap.ok("discarding the items of the memory file" in c.node(AWAY).stderr(), "it says so")


def crash_keeps(c: Machines, index: int, values: dict) -> None:
    """The node has the only copy of some of the values."""
    c.synced()
    last = store(c.node(index), records(b"last", 50))  # with fsync=always, the log is then written
    c.kill(index)
    c.restart(index)
    c.until(lambda: all(read(node, last) == last for node in c.running()), "the node serves again")
    c.expect(values, "no key misses after a crash")


def keys_that_had_moved_away() -> None:
    """The log has their removal, and then the same versions again."""
    def snapshots():
        with c.conn(0) as conn:
            return int(conn.stats(b"persist")["snapshots"])

    with Machines(1, disks=True, replicas=1, fsync="always") as c:
        c.synced()
        values, before = store(c.node(0), records(b"key")), snapshots()
        c.add()
        c.synced()
        c.until(lambda: snapshots() > before, "a snapshot follows the handoff")
        c.leave(1)
        crash_keeps(c, 0, values)


def keys_that_were_touched_before_they_arrived() -> None:
    """A joining node gets a touch without its value."""
    def touches_until_joined():
        with c.conn(0) as conn:
            conn.send(b"".join(b"touch %s 900\r\n" % key for key in values))
            replies = {conn.line() for _ in values}
        return replies == {b"TOUCHED\r\n"} and c.agreed(c.running(), 2)

    with Machines(1, disks=True, replicas=1, fsync="always", resync_rate="64k") as c:
        c.synced()
        values = store(c.node(0), records(b"key", value=b"v" * 500))
        c.add()
        c.until(touches_until_joined, "the node joins")
        crash_keeps(c, 1, values)


if __name__ == "__main__":
    run([pause, cut, restart_with_data_dir, restart_with_memory_file,
         memory_file_after_all_nodes_were_down, keys_that_had_moved_away,
         keys_that_were_touched_before_they_arrived], sys.argv[1:])
