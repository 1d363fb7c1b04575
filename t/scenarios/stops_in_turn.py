#!/usr/bin/python3
"""Nodes with data directories stop one after the other, and start in another order.

Arguments name the scenarios to run.
"""

import contextlib
import os
import re
import shutil
import signal
import sys
import tempfile
from collections.abc import Iterator

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Node, free_ports  # noqa: E402
from machines import Machines, read, records, run, store, write  # noqa: E402

POOLS = "sessions prefix=sess level=all reserve=50%\n"
VALUE = b"v" * 4000
DEFAULT_TIMERS = {"gossip_profile": "lan"}


def sessions_outlast(flood: int, **settings: object) -> None:
    """Five nodes of 8 MiB have their reserves nearly full. Users log out between the stops."""
    with tempfile.NamedTemporaryFile("w") as pools:
        pools.write(POOLS + ("locks prefix=lock level=quorum\n" if settings else ""))
        pools.flush()
        with Machines(5, disks=True, memory_limit="8m", pools_file=pools.name, **settings) as c:
            c.synced()
            values = store(c.node(4), records(b"sess", 2200, VALUE))
            for batch in range(flood // 2000):
                write(c.node(4), records(b"page%d" % batch, 2000, b"p" * 100))
            c.synced()
            keys = list(values)
            for index in range(4):
                tap.is_(c.leave(index), 0, f"node {index} stops")
                values.update(store(c.node(4), dict.fromkeys(keys[index::100])))
            c.leave(4)
            for index in range(5):
                c.restart(index)
            c.synced()
            c.expect(values, "no session is lost, and no ended one is back")


def sessions_outlast_stops_in_turn() -> None:
    sessions_outlast(0)


def sessions_outlast_stops_beside_quorum_keys() -> None:
    sessions_outlast(0, rereplicate_after="1s")


def sessions_outlast_stops_right_after_a_flood() -> None:
    """The notes on so many evictions cast doubt on most keys at level one."""
    sessions_outlast(300000)


def early_node_waits_for_the_later_replica() -> None:
    """Only node 2 knows of the end of the sessions that it shares with node 0."""
    with Machines(3, disks=True, write_level="all", fsync="always") as c:
        c.synced()
        values = store(c.node(0), records(b"sess", 900))
        c.leave(0)
        ended = store(c.node(1), records(b"sess", 450, None))
        c.power_off()
        early = c.restart(0)
        c.restart(1)
        c.until(lambda: early.logs("ran on after this one"), "node 0 waits", 90)
        c.until(lambda: write(c.node(1), records(b"new", 1)), "node 1 serves")
        c.all_store([1], records(b"new"))
        for node in c.running():
            tap.ok(b"first" not in read(node, ended).values(), f"no old value at {node.index}")
        tap.ok(early.ctl("sync-status")[0] != 0, "node 0 is not in sync")
        c.restart(2)
        c.synced()
        c.expect(values | ended | records(b"new"), "only the ended sessions are gone")


def stop_and_lose_the_last_disk(c: Machines) -> dict:
    """Returns the keys that end after the first stop."""
    c.synced()
    ended = {**records(b"sess", 300, None), **records(b"lock", 300, None)}
    c.all_store([0], dict.fromkeys(ended, b"first"))
    c.leave(0)
    c.all_store([2], ended)
    c.leave(1)
    c.leave(2)
    shutil.rmtree(os.path.join(c.folder, "data-2"))
    return ended


def last_node_loses_its_disk() -> None:
    """The second node drains, so the third had the only notes of the deletions."""
    with Machines(3, disks=True, replicas=3, write_levels="sess=all,lock=quorum") as c:
        ended = stop_and_lose_the_last_disk(c)
        for index in range(3):
            c.restart(index)
        c.synced()
        c.expect(ended, "no ended session or lock is back")


@contextlib.contextmanager
def full_cluster(count: int, **settings: object) -> Iterator[Machines]:
    """Stopped nodes keep their places in it."""
    with tempfile.NamedTemporaryFile("w") as pools:
        pools.write("sessions prefix=sess level=all reserve=20%\nlocks prefix=lock level=all\n")
        pools.flush()
        with Machines(count, disks=True, memory_limit="8m", pools_file=pools.name, **settings) as c:
            c.synced()
            store(c.node(0), records(b"page", 3000 * count, VALUE))
            yield c


def last_node_is_forgotten() -> None:
    """Node 1 has served to its end, so no other node has had later writes of its keys."""
    with full_cluster(3, fsync="always") as c:
        c.synced()
        ended = {**records(b"sess", 300, None), **records(b"lock", 300, None)}
        kept = records(b"sesskept", 300)
        owners = c.owners(list(kept))
        c.all_store([0], dict.fromkeys(ended, b"first") | kept)
        c.leave(0)
        c.all_store([2], ended)
        c.power_off()
        early = c.restart(0)
        c.until(lambda: "stopped later" in early.ctl("status")[1], "node 0 waits", 90)
        tap.ok("set join" not in early.ctl("status")[1], "status does not blame the seeds")
        c.restart(1)
        name = "127.0.0.1:%d" % c.client_ports[2]
        c.until(lambda: c.node(1).ctl("forget", name)[0] == 0, "node 2 is forgotten", 90)
        c.synced()
        c.expect(ended, "no ended session or lock is back")
        left = {key: kept[key] for key in kept if owners[key] == 1}
        assert left
        c.expect(left, "the sessions of node 1 are left")


def stop_all_and_write_between(c: Machines) -> tuple:
    """Returns the sessions that end or change when only the last node runs, and all others."""
    c.synced()
    changed = records(b"sess", 300, None) | records(b"sessnew", 300, b"second")
    kept = records(b"sesskept", 300)
    c.all_store([0], dict.fromkeys(changed, b"first") | kept)
    *early, last = range(len(c.nodes))
    for index in early:
        c.leave(index)
    c.all_store([last], changed)
    c.leave(last)
    return changed, kept


def fallback_loses_its_disk() -> None:
    """Node 2 has also served the keys of the other two."""
    with full_cluster(3) as c:
        changed, _ = stop_all_and_write_between(c)
        shutil.rmtree(os.path.join(c.folder, "data-2"))
        for index in range(3):
            c.restart(index)
        c.synced()
        c.expect(dict.fromkeys(changed), "no old or ended session is back")


def fallback_is_forgotten() -> None:
    with full_cluster(3) as c:
        changed, _ = stop_all_and_write_between(c)
        c.restart(0)
        c.restart(1)
        c.until(lambda: c.node(1).logs("ran on after this one"), "node 1 waits", 90)
        name = "127.0.0.1:%d" % c.client_ports[2]
        c.until(lambda: c.node(1).ctl("forget", name)[0] == 0, "node 2 is forgotten")
        c.synced()
        c.expect(dict.fromkeys(changed), "no old or ended session is back")


def sole_seed_loses_its_disk_and_starts_first() -> None:
    with full_cluster(3) as c:
        changed, kept = stop_all_and_write_between(c)
        shutil.rmtree(os.path.join(c.folder, "data-0"))
        c.cluster_ports[0] = free_ports(1)[0]  # as a new machine, it has no trace of connections
        c.settings["join"] = "127.0.0.1:%d" % c.cluster_ports[0]
        seed = c.restart(0)
        c.until(lambda: seed.ctl("sync-status")[0] == 0, "the seed is a cluster of one")
        early = c.restart(1)
        c.until(lambda: early.logs("ran on after this one"), "node 1 waits", 90)
        for node in c.running():
            tap.ok(b"first" not in read(node, changed).values(), f"no old value at {node.index}")
        c.restart(2)
        c.synced()
        c.expect(changed | kept, "no session is lost, and no old one is back")


def two_nodes_lose_their_disks_and_are_flushed_before_the_third_starts() -> None:
    with full_cluster(3, replicas=3) as c:
        changed, kept = stop_all_and_write_between(c)
        for index in (0, 1):
            shutil.rmtree(os.path.join(c.folder, f"data-{index}"))
            c.cluster_ports[index] = free_ports(1)[0]
        c.settings["join"] = "127.0.0.1:%d" % c.cluster_ports[0]
        for index in (0, 1):
            c.restart(index)
        c.until(lambda: "in sync: 2" in c.node(0).ctl("sync-status")[1], "they have met")
        tap.is_(c.node(0).ctl("flush")[0], 0, "which is flushed")
        c.restart(2)
        c.synced()
        c.expect(changed | kept, "no session is lost, and no old one is back")


def locks_granted(node: Node, locks: dict) -> int:
    with node.conn() as conn:
        return sum(conn.ask(b"add %s 0 0 1\r\nx\r\n" % key) != b"NOT_STORED\r\n" for key in locks)


@contextlib.contextmanager
def last_node_does_not_boot() -> Iterator[tuple]:
    """Yields the cluster, the sessions that only node 2 has changed, the others, and held locks."""
    levels = "sess=all,lock=quorum"
    with Machines(3, disks=True, replicas=3, write_levels=levels, **DEFAULT_TIMERS) as c:
        c.synced()
        locks = records(b"lock", 100)
        c.all_store([0], locks)
        changed, kept = stop_all_and_write_between(c)
        c.restart(0)
        c.restart(1)
        new = records(b"page", 100) | records(b"sesslater", 100)
        c.until(lambda: all(write(node, new) == new for node in c.running()), "both serve", 10)
        c.expect(new, "pages and new sessions are read")
        c.expect(dict.fromkeys(changed), "no old or ended session is served")
        name = "127.0.0.1:%d" % c.client_ports[2]
        hidden = re.compile(r"from before the start miss until %s is back" % re.escape(name))
        c.until(lambda: hidden.search(c.node(1).ctl("status")[1]), "status names node 2")
        c.quorum_is("served")
        yield c, changed, kept | new, locks


def sessions_are_back_if_the_last_node_boots_late() -> None:
    with last_node_does_not_boot() as (c, changed, kept, locks):
        replaced = dict.fromkeys(list(kept)[:50], b"third") | dict.fromkeys(list(kept)[50:100])
        c.all_store([0], replaced)
        c.restart(2)
        c.synced()
        c.expect(changed | kept | replaced | locks, "each key has its latest value")


def held_locks_survive_if_the_last_node_is_forgotten() -> None:
    with last_node_does_not_boot() as (c, changed, _, locks):
        tap.is_(locks_granted(c.node(0), locks), 0, "each lock is still held")
        name = "127.0.0.1:%d" % c.client_ports[2]
        c.until(lambda: c.node(1).ctl("forget", name)[0] == 0, "node 2 is forgotten")
        c.synced()
        c.quorum_is("served")
        tap.is_(locks_granted(c.node(0), locks), 0, "also after forget")
        c.expect(dict.fromkeys(changed), "no old or ended session is back")


def status_names_the_absent_node_and_a_time_after_a_common_stop() -> None:
    """The third node was no majority, so the other two hide their sessions only for a time."""
    with Machines(3, disks=True, replicas=3, write_level="all", fsync="always",
                  **DEFAULT_TIMERS) as c:
        c.synced()
        sessions = store(c.node(0), records(b"sess", 300))
        for node in c.running():
            node.proc.send_signal(signal.SIGTERM)
        for index in range(3):
            c.node(index).wait()
            c.kill(index)
        c.restart(0)
        c.restart(1)
        new = records(b"new", 100)
        c.until(lambda: all(write(node, new) == new for node in c.running()), "both serve", 10)
        hidden = re.compile(r"until 127.0.0.1:%d is back, for at most \d+ s" % c.client_ports[2])
        c.until(lambda: hidden.search(c.node(0).ctl("status")[1]), "status names both", 20)
        c.until(lambda: read(c.node(0), sessions) == sessions, "the sessions are back", 60)
        c.expect(sessions | new, "each node serves them")


def status_names_all_absent_nodes_and_the_time_of_each_level() -> None:
    with Machines(3, disks=True, replicas=3, write_levels="sess=all", **DEFAULT_TIMERS) as c:
        c.synced()
        store(c.node(0), records(b"sess", 100) | records(b"page", 100))
        c.leave(0)
        c.kill(1)
        c.kill(2)
        c.restart(0)
        name = "127.0.0.1:(%d|%d)" % tuple(c.client_ports[1:3])
        for level, limit in ("all", "replaced or forgotten"), ("one", r"for at most \d+ s"):
            line = re.compile(f"level {level} from .* until {name} and {name} are back, {limit}")
            c.until(lambda line=line: line.search(c.node(0).ctl("status")[1]), f"at {level}", 20)


def scale_down_hands_over_each_pool_that_fits() -> None:
    """The pages are at all too, and fill the cache. Only one of the small pools has a reserve."""
    with full_cluster(5, write_level="all") as c:
        sessions = store(c.node(4), records(b"sess", 1000) | records(b"lock", 200))
        c.synced()
        c.leave(0)
        c.node(1).proc.send_signal(signal.SIGTERM)
        tap.ok(c.node(1).logs("the other nodes lack room"), "the second node warns of its pages")
        c.node(1).wait()
        c.kill(1)
        c.expect(sessions, "no session misses")


def reserve_grows_for_the_sessions_that_are_handed_over() -> None:
    """They end up on the last node, which has nearly filled its reserve with its own."""
    with tempfile.NamedTemporaryFile("w") as pools:
        pools.write(POOLS)
        pools.flush()
        with Machines(5, disks=True, memory_limit="8m", pools_file=pools.name) as c:
            c.synced()
            store(c.node(4), records(b"sess", 2250, VALUE))
            store(c.node(4), records(b"old", 8000, VALUE))
            c.synced()
            for index in range(4):
                c.leave(index)
            store(c.node(4), records(b"page", 3000, VALUE))
            with c.node(4).conn() as conn:
                rows = conn.stats(b"pools")
            tap.ok(rows["sessions:evictions"] == "0", "no session is evicted", rows)


def most_nodes_serve_their_sessions_again_after_a_power_cut() -> None:
    """The third node has served on alone, which the other two cannot tell from its own crash."""
    with Machines(3, disks=True, replicas=3, write_level="all", fsync="always",
                  **DEFAULT_TIMERS) as c:
        c.synced()
        ended = records(b"sess", 100, None)
        c.all_store([0], dict.fromkeys(ended, b"first"))
        kept = store(c.node(0), records(b"kept", 100))
        for act in c.pause, c.kill:
            act(0)
            act(1)
        c.until(lambda: write(c.node(2), ended) == ended, "the last node takes the logouts", 30)
        c.leave(2)
        c.restart(0)
        c.restart(1)
        c.until(lambda: "stopped later" in c.node(0).ctl("status")[1], "they hide", 20)
        c.expect(ended, "no ended session is served meanwhile")
        c.until(lambda: read(c.node(0), kept) == kept, "the sessions are back", 60)
        c.restart(2)
        c.synced()
        c.expect(ended | kept, "its logouts return with the node")


if __name__ == "__main__":
    run([sessions_outlast_stops_in_turn, sessions_outlast_stops_beside_quorum_keys,
         sessions_outlast_stops_right_after_a_flood, early_node_waits_for_the_later_replica,
         last_node_loses_its_disk, last_node_is_forgotten, fallback_loses_its_disk,
         fallback_is_forgotten, sole_seed_loses_its_disk_and_starts_first,
         two_nodes_lose_their_disks_and_are_flushed_before_the_third_starts,
         sessions_are_back_if_the_last_node_boots_late,
         held_locks_survive_if_the_last_node_is_forgotten,
         status_names_the_absent_node_and_a_time_after_a_common_stop,
         status_names_all_absent_nodes_and_the_time_of_each_level,
         scale_down_hands_over_each_pool_that_fits,
         reserve_grows_for_the_sessions_that_are_handed_over,
         most_nodes_serve_their_sessions_again_after_a_power_cut], sys.argv[1:])
