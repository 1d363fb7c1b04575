#!/usr/bin/python3
"""A node that was away loses only the keys that were changed, while other keys expire.

Arguments name the scenarios to run.
"""

import glob
import os
import signal
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from machines import Machines, expire_many, read, records, run, store, write  # noqa: E402

# Seconds until a replica trusts that it has a write, with this peer_timeout: quorum_had_write()
SURELY_HAD, TIMEOUT = 9, "5s"


def lose_two_owners(c: Machines) -> dict:
    """Nodes 0 and 1 have the only copies of some keys, and are killed."""
    values = store(c.node(4), {**records(b"lock", 1500), **records(b"page", 1500)})
    c.synced()
    c.kill(0)
    c.kill(1)
    c.agree(nodes=[c.node(i) for i in (2, 3, 4)])
    return values


def owners_return() -> None:
    """Other nodes stand in for both owners of some keys, which return with their disks."""
    with Machines(5, disks=True, fsync="always", write_level="all",
                  write_levels="lock=quorum") as c:
        c.synced()
        c.quorum_is("served")
        values = lose_two_owners(c)
        changed = records(b"page", 500, b"second")
        c.until(lambda: len(write(c.node(4), changed, ttl=1)) == len(changed), "pages are written")
        values.update(dict.fromkeys(changed))
        expire_many(c.node(4))
        c.until(lambda: not any(read(c.node(4), changed).values()), "the new values expire")
        c.restart(0)
        c.restart(1)
        c.synced()
        c.quorum_is("served")
        c.expect(values, "untouched keys are there, and no changed one is back")


def isolated_node_returns() -> None:
    """It takes short-lived keys while the majority grants locks."""
    with Machines(3, write_levels="lock=quorum", replicas=3) as c:
        c.synced()
        c.quorum_is("served")
        values = store(c.node(0), records(b"page"))
        c.synced()
        c.cut([0, 1], [2])
        c.until(lambda: c.node(2).cluster()["acting"] == "1", "it skips the others")
        c.apart([0, 1], [2])
        locks = records(b"lock", 1000)
        c.until(lambda: len(write(c.node(0), locks)) == len(locks), "the majority grants locks")
        changed = records(b"page", 100, b"second")
        store(c.node(2), changed, ttl=1)
        expire_many(c.node(2))
        c.until(lambda: not any(read(c.node(2), changed).values()), "the new values expire")
        c.heal()
        c.synced()
        c.quorum_is("served")
        c.expect({**values, **locks, **dict.fromkeys(changed)}, "only the changed keys are gone")


def absent_node_starts_first() -> None:
    """It has values that were deleted or replaced, and the new records have expired."""
    with Machines(3, disks=True, fsync="always", write_level="all", tombstone_life="1s") as c:
        c.synced()
        values = store(c.node(0), records(b"key", 900))
        c.kill(2)
        c.agree(nodes=[c.node(0), c.node(1)])
        changed = records(b"key", 600, b"second")
        store(c.node(0), changed, ttl=1)
        store(c.node(0), records(b"key", 300, None))
        values.update(dict.fromkeys(changed))
        c.until(lambda: not any(read(c.node(0), changed).values()), "the new values expire")
        c.power_off()
        c.restart(2)
        c.until(lambda: write(c.node(2), records(b"new", 1)), "the node serves alone")
        c.expect(dict.fromkeys(values), "it hides its values, since the others may have served on")
        c.restart(0)
        c.restart(1)
        c.synced()
        c.expect(values, "no old value is back, and no other key is lost")


def early_node_writes_alone() -> None:
    """The others start later, and must not serve their older values until they have compared."""
    with Machines(3, disks=True, fsync="always", gossip_profile="lan", resync_rate="64k") as c:
        c.synced()
        values = store(c.node(0), records(b"key", 3000))
        c.synced()
        c.power_off()
        c.restart(2)
        changed = records(b"key", 2000, b"second")
        c.until(lambda: write(c.node(2), changed) == changed, "the node serves alone")
        stale = set()

        def has_all() -> bool:
            got = read(c.node(1), changed)
            stale.update(key for key, value in got.items() if value == b"first")
            return got == changed

        c.restart(0)
        c.restart(1)
        c.until(has_all, "the new values arrive")
        tap.is_(len(stale), 0, "no read has found an older value")
        c.synced()
        c.expect({**values, **changed}, "no key is lost")


def absent_node_starts_first_at_quorum() -> None:
    """So many keys expire after the releases of its locks that no node knows these exactly."""
    with Machines(3, disks=True, fsync="always", write_levels="lock=quorum", replicas=3,
                  tombstone_life="1s", peer_timeout=TIMEOUT) as c:
        c.synced()
        c.quorum_is("served")
        values = store(c.node(0), records(b"lock", 900))
        surely_had_at = time.monotonic() + SURELY_HAD
        c.kill(2)
        c.agree(nodes=[c.node(0), c.node(1)])
        released = records(b"lock", 450, b"second")
        c.until(lambda: len(write(c.node(0), released, ttl=1)) == len(released), "locks change")
        values.update(dict.fromkeys(released))
        c.until(lambda: not any(read(c.node(0), released).values()), "the new values expire")
        c.until(lambda: time.monotonic() > surely_had_at, "the old values have aged")
        expire_many(c.node(0), 40000)
        for index in 0, 1:
            c.kill(index)
        c.restart(2)
        c.until(lambda: write(c.node(2), records(b"page", 1)), "the node serves alone")
        c.restart(0)
        c.restart(1)
        c.synced()
        c.quorum_is("served")
        c.expect(values, "no released lock is back, and no other is lost")


def damaged_node_returns() -> None:
    """It lacks locks that the others have, and so many keys have expired that it doubts them."""
    with Machines(3, disks=True, write_levels="lock=quorum", replicas=3, memory_limit="32m",
                  peer_timeout=TIMEOUT) as c:
        c.synced()
        c.quorum_is("served")
        values = store(c.node(0), records(b"lock", 2000))
        surely_had_at = time.monotonic() + SURELY_HAD
        c.until(lambda: time.monotonic() > surely_had_at, "the locks have aged")
        expire_many(c.node(0), 150000)
        c.kill(0)
        for path in glob.glob(os.path.join(c.folder, "data-0", "*")):
            if os.path.isfile(path):
                with open(path, "r+b") as file:
                    data = file.read()
                    file.seek(max(data.find(b"lock"), 0))
                    file.write(bytes(data.rfind(b"lock") - data.find(b"lock")))
        c.kill(1)
        c.restart(1)
        c.quorum_is("served")
        c.restart(0)
        c.synced()
        c.expect(values, "no lock is lost")


def minority_writes_foreign_keys(restarts: int = 0) -> None:
    """So many keys expire after them that the isolated node knows none exactly."""
    with Machines(3, disks=restarts > 0) as c:
        c.synced()
        values = store(c.node(0), records(b"page", 900))
        c.synced()
        c.cut([0, 1], [2])
        c.until(lambda: c.node(2).cluster()["acting"] == "1", "it skips the others")
        c.apart([0, 1], [2])
        changed = records(b"page", 300, b"second")
        store(c.node(2), changed, ttl=1)
        c.until(lambda: not any(read(c.node(2), changed).values()), "the new values expire")
        expire_many(c.node(2), 40000)
        for _ in range(restarts):
            c.kill(2)
            c.restart(2)
        c.heal()
        c.synced()
        got = read(c.node(0), values)
        tap.is_([key for key in changed if got[key]], [], "no old value is back")
        lost = [key for key in values.keys() - changed.keys() if not got[key]]
        tap.ok(len(lost) <= 6, "at most 1 % of the other keys are lost", lost)


def minority_writes_foreign_keys_and_restarts() -> None:
    minority_writes_foreign_keys(restarts=2)


def primary_ends_behind_a_cut() -> None:
    """Its replica has missed writes, and takes over after a stop or a crash."""
    for number in signal.SIGTERM, signal.SIGKILL:
        with Machines(3, drain_timeout="2s") as c:
            c.synced()
            owners = c.owners(list(records(b"key", 900)))
            values = store(c.node(2), records(b"key", 900))
            c.until(lambda values=values: not c.astray(values), "all copies are made")
            shared = [key for key in c.node(1).held() if owners[key] == 0]
            changed = dict.fromkeys(shared[::2], b"second")
            c.cut([0], [1], relays=False)
            store(c.node(2), changed)
            values.update(dict.fromkeys(changed))
            if number == signal.SIGKILL:
                c.until(lambda changed=changed: not changed.keys() & set(c.node(1).held()),
                        "the replica is told")
                c.kill(0)
            else:
                c.leave(0)
            c.agree(nodes=[c.node(1), c.node(2)])
            tap.ok(changed, "some keys have changed")
            c.expect(values, "the changed keys miss after %s, and no others" % number.name)


if __name__ == "__main__":
    run([owners_return, isolated_node_returns, absent_node_starts_first,
         early_node_writes_alone, absent_node_starts_first_at_quorum, damaged_node_returns,
         minority_writes_foreign_keys, minority_writes_foreign_keys_and_restarts,
         primary_ends_behind_a_cut], sys.argv[1:])
