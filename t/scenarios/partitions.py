#!/usr/bin/python3
"""A cluster loses no record that one of its nodes still has, and brings back no deleted one.

Arguments name the scenarios to run; "all" adds the slow ones to those that run by default.
"""

import concurrent.futures
import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from machines import Load, Machines, read, records, run, store, write  # noqa: E402

QUICK = ["halves", "lone_node", "two_clusters", "quorum", "late_network", "peaceful_stop",
         "stopped_together", "newcomers", "lone_writes_expire"]
FORGET = 2  # seconds
SHORT = {"replace_after": "1s", "auto_forget": "%ds" % FORGET, "write_level": "all"}


def outlast(c, *groups):
    """Cuts the network until some node of the first group has held all others dead for longer than
    auto_forget."""
    others = [c.node(i).cluster()["self"] for group in groups[1:] for i in group]

    def is_over(rows):
        return all(rows.get(other + ":state", "dead") == "dead" and
                   int(rows.get(other + ":since", FORGET + 1)) > FORGET for other in others)

    c.cut(*groups)
    c.apart(*groups)
    c.until(lambda: any(is_over(c.node(i).cluster()) for i in groups[0]), "auto_forget is over")


def healed(c, values):
    """Ends the cut.  Checks all values, and that each has its copies."""
    c.heal()
    c.synced()
    if c.expect(values, "every node answers with the last acknowledged write"):
        live = [key for key, value in values.items() if value is not None]
        c.until(lambda: not c.astray(live), "each key is on as many nodes as replicas says")


def changes(prefix):
    """Overwrites and deletes some of records(prefix), and adds new keys."""
    return {**records(prefix, 300, b"second"), **records(prefix, 150, None),
            **records(prefix + b"-new")}


def attempt(node, values, wanted):
    """Writes where refusals are allowed.  A refused write may have taken effect or not, so its key
    leaves values.  Returns the acknowledged part."""
    done = write(node, wanted)
    for key in wanted:
        values.pop(key, None)
    values.update(done)
    return done


def halves():
    """No client writes during a cut of 2:2."""
    with Machines(4, **SHORT) as c:
        values = store(c.node(0), records(b"key", 2000))
        outlast(c, [0, 1], [2, 3])
        healed(c, values)


def lone_node():
    """One node is cut off beyond auto_forget.  Both sides write, overwrite and delete."""
    with Machines(3, write_levels="lone=one", **SHORT) as c:
        values = store(c.node(0), {**records(b"lone"), **records(b"rest"), **records(b"idle")})
        c.until(lambda: not c.astray(values), "all copies are made")
        outlast(c, [0, 1], [2])
        c.synced([0, 1])
        values.update(store(c.node(0), changes(b"rest")))
        done = attempt(c.node(2), values, changes(b"lone"))
        tap.is_(set(done.values()), {b"first", b"second", None}, "the lone node serves its keys")
        healed(c, values)


def lone_writes_expire():
    """A node that is cut off overwrites keys that it stores.  The new values expire there."""
    with Machines(3) as c:
        values = store(c.node(0), {**records(b"lone"), **records(b"idle")})
        c.until(lambda: not c.astray(values), "all copies are made")
        own = [key for key in c.node(2).held() if key.startswith(b"lone")]
        c.cut([0, 1], [2])
        c.until(lambda: c.node(2).cluster()["acting"] == "1", "it skips the others")
        c.apart([0, 1], [2])
        store(c.node(2), dict.fromkeys(own, b"second"), ttl=1)
        values.update(dict.fromkeys(own))
        c.until(lambda: not any(read(c.node(2), own).values()), "they expire")
        healed(c, values)


def one_of_four():
    """A node that suspects all others serves its replicas too."""
    with Machines(4, write_level="all") as c:
        values = store(c.node(0), records(b"key"))
        held = {key: values[key] for key in c.node(3).held()}
        c.cut([0, 1, 2], [3])
        c.until(lambda: c.node(3).cluster()["acting"] == "1", "it skips the others")
        tap.is_(read(c.node(3), held), held, "it serves all that it holds")
        healed(c, values)


def moving_cuts():
    """The majority consists of other nodes each time, and the network is never whole between."""
    with Machines(5, **SHORT) as c:
        values = store(c.node(0), {**records(b"a"), **records(b"b"), **records(b"c")})
        for prefix, most, rest in ((b"a", [0, 1, 2], [3, 4]), (b"b", [2, 3, 4], [0, 1]),
                                   (b"c", [0, 1, 4], [2, 3])):
            outlast(c, most, rest)
            done = attempt(c.node(most[0]), values, changes(prefix))
            tap.note("%d writes acknowledged by %s" % (len(done), most))
        healed(c, values)


def two_clusters():
    """Two clusters of one name that never met become one.  Of two writes the later one wins."""
    with Machines(0, wait=False, **SHORT) as c:
        values = {}
        for prefix in b"left", b"right":
            first = c.add(join=None)
            second = c.add(join="127.0.0.1:%d" % c.cluster_ports[first])
            c.synced([first, second])
            values.update(store(c.node(first), {**records(prefix), **records(b"both", 100, prefix)}))
        tap.is_(c.node(0).ctl("join", "127.0.0.1:%d" % c.cluster_ports[2])[0], 0, "join")
        healed(c, values)


def newcomer_joins(c, flushed):
    """Adds a node that has been a cluster of its own."""
    new = c.add(join=None)
    c.synced([new])
    if flushed:
        with c.conn(new) as conn:
            tap.is_(conn.ask(b"flush_all\r\n"), b"OK\r\n", "it is flushed")
    tap.is_(c.node(new).ctl("join", "127.0.0.1:%d" % c.cluster_ports[0])[0], 0, "it joins")
    c.synced()


def newcomers():
    """Neither recent expiries nor a new node's earlier flush_all make the cluster drop its keys."""
    with Machines(2, write_level="all") as c:
        values = store(c.node(0), records(b"key", 1000))
        with c.conn(0) as conn:
            conn.send(b"".join(b"set brief%d 0 -1 1 noreply\r\nx\r\n" % i for i in range(5000)))
            conn.get(b"brief4999")
        newcomer_joins(c, False)
        c.expect(values, "expired items cost no other keys")
        newcomer_joins(c, True)
        left = sum(value is not None for value in read(c.node(0), values).values())
        tap.between(left, 600, 1000, "the flush costs the new node's share at most")


def quorum():
    """In a cut of 3:2 the larger side takes over all keys, and the smaller one refuses."""
    with Machines(5, **dict(SHORT, replicas=3, write_level="quorum")) as c:
        values = store(c.node(0), {**records(b"key"), **records(b"idle")})
        outlast(c, [0, 1, 2], [3, 4])
        c.synced([0, 1, 2])
        done = write(c.node(3), records(b"key", value=b"minority"))
        tap.is_(len(done), 0, "the minority acknowledges nothing")
        values.update(store(c.node(0), records(b"key", value=b"majority")))
        healed(c, values)


def late_network():
    """A node restarts, and its network comes only when it serves alone."""
    with Machines(3, write_level="all") as c:
        values = store(c.node(0), records(b"key", 2000))
        c.kill(2)
        c.agree()
        c.cut([0, 1], [2])
        tap.ok(c.restart(2).logs("serving alone"), "it finds no other node")
        healed(c, values)


def power_cut():
    """All machines lose power.  One returns only after the others have served and changed keys."""
    with Machines(3, disks=True, fsync="always", **SHORT) as c:
        c.synced()
        values = store(c.node(0), records(b"key", 1000))
        c.power_off()
        c.restart(0)
        c.restart(1)
        c.synced()
        c.expect(values, "two machines serve all keys")
        tap.is_([n.figure("dead") for n in c.running()], [1, 1], "and count the third as dead")
        values.update(store(c.node(0), changes(b"key")))
        c.restart(2)
        healed(c, values)


def peaceful_stop():
    """Node 3 is stopped while nodes 0 and 1 cannot talk.  Requests do not wait for that pair."""
    with Machines(4, write_level="all") as c:
        c.synced()
        values = store(c.node(0), records(b"key", 200))
        answers = set()
        c.cut([0], [1])
        with Load(lambda _: answers.update(read(c.node(2), values).values())):
            tap.is_(c.leave(3), 0, "the node stops")
        tap.is_(answers, {b"first"}, "no read misses")
        tap.is_(c.total("disagreed"), 0, "no ring barrier times out")
        c.heal()


def stopped_together():
    """Two of four nodes stop at once, and hand over the keys that only they have."""
    with Machines(4, write_level="all") as c:
        values = store(c.node(0), records(b"key", 2000))
        with concurrent.futures.ThreadPoolExecutor() as pool:
            tap.is_(list(pool.map(c.leave, [2, 3])), [0, 0], "both stop")
        c.until(lambda: read(c.node(0), values) == values, "all keys are there")
        c.expect(values, "the nodes that stay have all keys")


if __name__ == "__main__":
    run([halves, lone_node, one_of_four, moving_cuts, two_clusters, quorum, late_network, power_cut,
         peaceful_stop, stopped_together, newcomers, lone_writes_expire],
        [] if sys.argv[1:] == ["all"] else sys.argv[1:] or QUICK)
