#!/usr/bin/python3
"""Two sites and a witness, as doc/setup.md tells it. Arguments name the scenarios to run."""

import contextlib
import os
import statistics
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import distance  # noqa: E402
import tap  # noqa: E402
from cluster import poll  # noqa: E402
from machines import run  # noqa: E402
from network import Network  # noqa: E402
from server import SANITIZED  # noqa: E402
from two_sites import Sites, lock  # noqa: E402

DEFAULT_TIMES = {"gossip_profile": None, "peer_timeout": None}
GRANTED, HELD = (100, 0), (0, 100)
VOTES = "votes, and holds no keys"
NO_MAJORITY = "would leave no majority"


def freeze(c, lost, other):
    """Freezes one site, takes locks in the other, and lets the first rejoin."""
    here, there = c.node(c.site(other)[0]), c.node(c.site(lost)[0])
    again = []

    def all_are_held():
        again.append(lock(here, "before-" + lost))
        return again[-1] == HELD

    tap.is_(lock(there, "before-" + lost), GRANTED, f"site {lost} grants locks")
    for i in c.site(lost):
        c.pause(i)
    began = time.monotonic()
    tap.ok(poll(lambda: all_are_held() and here.figure("dead") == len(c.site(lost))), "it is lost")
    tap.note(f"site {other} serves all locks after {time.monotonic() - began:.1f} s")
    tap.is_(sum(granted for granted, _ in again), 0, "no lock is granted again meanwhile")
    tap.is_(lock(here, "after-" + lost), GRANTED, f"site {other} grants 100 of 100 locks")
    for i in c.site(lost):
        c.resume(i)
    tap.is_(lock(there, "after-" + lost)[0], 0, f"site {lost} wakes up, and grants none of them")
    c.synced()
    tap.is_([lock(there, when + lost) for when in ("before-", "after-")], [HELD] * 2, "it rejoins")


def either_site_frozen():
    """With four replicas, one site has too few nodes for most of them."""
    for replicas in (2, 3, 4):
        with Sites("aabbw", replicas=replicas, **DEFAULT_TIMES) as c:
            tap.is_(c.synced(), f"in sync: 5 nodes, each key on {replicas}\n", "the sites start")
            freeze(c, "a", "b")
            freeze(c, "b", "a")


def witness_starts_first_and_holds_nothing():
    """The tools and the clients' discovery leave it out where keys matter."""
    with Sites("w", replicas=3, wait=False) as c, tempfile.TemporaryDirectory() as folder:
        witness = c.node(0)
        tap.ok(c.says("not joined yet"), "alone, it waits")
        node = c.node(c.add(zone="a"))
        c.add(zone="b")
        tap.is_(c.synced(), "in sync: 3 nodes, each key on 2\n", "it counts as no copy")
        tap.is_(witness.figure("replicas"), 3, "the nodes' settings apply")
        tap.ok(c.says(VOTES), "status names it")
        tap.ok("WITNESS" in node.ctl("nodes")[1], "so does nodes")
        tap.is_(lock(witness, "x"), GRANTED, "it forwards commands")
        tap.is_(witness.held(), {}, "it holds no key")
        with node.conn() as conn:
            listed = conn.ask(b"config get cluster\r\n", b"END\r\n")
        tap.is_([b"|%d" % n.port in listed for n in c.running()], [False, True, True], "discovery")
        tap.is_(witness.ctl("backup", folder + "/all")[0], 0, "a backup through it succeeds")
        with witness.conn() as conn:
            tap.is_(conn.ask(b"flush_all\r\n"), b"OK\r\n", "so does a flush")
        tap.is_(lock(node, "x", 1), (1, 0), "the keys are gone")
        tap.is_(node.ctl("restore", folder + "/all")[0], 0, "the backup is restored")
        tap.is_(lock(node, "x"), HELD, "it has all keys")
        tap.is_(node.ctl("config", "set", "--all", "replicas=2")[0], 0, "a setting is changed")
        tap.ok(poll(lambda: witness.figure("replicas") == 2), "it follows")
        c.synced()
        tap.note(f"resident: {witness.status('VmHWM')} kB")
        counters = 2.6e6 if "GCOV_PREFIX" in os.environ else 0
        tap.ok(SANITIZED or witness.status("VmHWM") * 1024 - counters < 16e6,
               "it needs under 16 MB")


def witness_joins_restarts_and_leaves():
    """Status warns whenever it is missing."""
    with Sites("aaabbb", replicas=3) as c:
        c.synced()
        tap.is_(lock(c.node(0), "x"), GRANTED, "two sites grant locks")
        tap.ok(c.says(NO_MAJORITY), "status warns")
        w = c.add(zone="w", node_id="w")
        for end in ("stop", "kill", "drain", "forget"):
            c.synced()
            tap.ok(c.says(VOTES) and NO_MAJORITY not in c.node(0).ctl("status")[1], "it votes")
            if end == "drain":
                tap.is_((c.node(w).ctl("drain")[0], c.node(w).wait()), (0, 0), "it drains")
            (c.leave if end == "stop" else c.kill)(w)
            tap.ok(c.says(NO_MAJORITY), f"{end}: status warns")
            if end == "forget":
                tap.is_(c.node(0).ctl("forget", "w")[0], 0, "it is forgotten")
            if end in ("drain", "forget"):
                tap.ok("6 nodes" in c.synced(), f"{end}: it is no member")
            else:
                tap.is_(c.node(0).ctl("sync-status")[0], 1, f"{end}: it is missing")
            tap.is_(lock(c.node(0), "x"), HELD, f"{end}: the locks stay")
            c.restart(w, zone="w", node_id="w")
        c.synced()


def all_restart_with_data_directories():
    """First the witness keeps running, and then it crashes too."""
    with (
        tempfile.TemporaryDirectory() as folder,
        Sites("aabbw", replicas=3, data_dir=folder + "/%d", fsync="always") as c,
    ):
        c.synced()
        tap.is_(lock(c.node(0), "x"), GRANTED, "locks are granted")
        for count in (4, 5):
            for step in (c.pause, c.kill, c.restart):
                for i in reversed(range(count)):
                    step(i)
            c.synced()
            tap.is_(lock(c.node(0), "x"), HELD, f"they survive a crash of {count} members")


def lock_time(node, name):
    """Returns the median time for one lock, in milliseconds."""
    times = []
    with node.conn() as conn:
        for i in range(200):
            began = time.monotonic()
            conn.ask(b"add lock:%s%d 0 0 1\r\nx\r\n" % (name, i))
            times.append(1000 * (time.monotonic() - began))
    tap.note(f"ms for a lock, quartiles: {[round(t, 1) for t in statistics.quantiles(times)]}")
    return statistics.median(times)


def five_ms_apart():
    """The recipe. This comes last, because it leaves the process in a network of its own."""
    with contextlib.ExitStack() as stack:
        try:
            network = stack.enter_context(contextlib.closing(Network(5)))
            stack.enter_context(distance.between(network, [[0, 1], [2, 3], [4]], 0.005))
        except (OSError, subprocess.CalledProcessError) as error:
            tap.skip("sites 5 ms apart", f"no network namespaces or TAP devices: {error}")
            return
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        places = {"hosts": network.hosts, "under": [network.under(i) for i in range(5)]}
        with Sites("aabbw", replicas=3, data_dir=folder + "/%d", **places, **DEFAULT_TIMES) as c:
            c.synced()
            tap.ok(lock_time(c.node(0), b"timed") >= 10, "a lock waits for the other site")
            freeze(c, "a", "b")
            freeze(c, "b", "a")
            tap.note(f"the witness has had {c.node(4).status('VmHWM')} kB resident")


run(
    [
        either_site_frozen,
        witness_starts_first_and_holds_nothing,
        witness_joins_restarts_and_leaves,
        all_restart_with_data_directories,
        five_ms_apart,
    ],
    sys.argv[1:],
)
