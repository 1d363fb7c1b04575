#!/usr/bin/python3
"""Nothing that a node did before it met a cluster costs that cluster a key."""

import os
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster, Node, free_ports, poll  # noqa: E402

LEVELS = "--write-levels=all:=all,q:=quorum"


def named(name, *levels):
    return [f"{level}:{name}{n}".encode() for level in levels for n in range(40)]


OURS, THEIRS = named("ours", "one", "all", "q"), named("theirs", "one", "all")
ENDED = named("ended", "one", "all", "q")


def ask_all(node, line, keys):
    with node.conn() as c:
        c.send(b"".join(line % key for key in keys))
        return [c.line() for _ in keys]


def store(node, keys, value, ttl=0):
    line = b"set %%s 0 %d %d\r\n%s\r\n" % (ttl, len(value), value)
    assert poll(lambda: set(ask_all(node, line, keys)) == {b"STORED\r\n"})


def lacking(node, keys, value):
    """Returns the keys without a value of that length."""
    replies = ask_all(node, b"mg %s s\r\n", keys)
    return [key for key, reply in zip(keys, replies) if reply != b"HD s%d\r\n" % len(value)]


def flush(node):
    tap.is_(node.once(b"flush_all\r\n"), b"OK\r\n", "it flushes")


def delete_prefixes(node):
    for prefix in "one:", "all:", "q:":
        tap.is_(node.ctl("delete", "--prefix", prefix)[0], 0, "it deletes " + prefix)


def write_the_same_keys(node):
    """A lone cluster node refuses those at quorum."""
    for line, keys in ((b"set %s 0 0 1\r\nx\r\n", OURS), (b"delete %s\r\n", OURS[0::3]),
                       (b"set %s 0 -1 1\r\nx\r\n", OURS[1::3])):
        tap.ok(b"ERROR" not in ask_all(node, line, keys)[0], "it writes")


def expect_all_keys(c, when, theirs=THEIRS):
    c.agree()
    c.rest()
    for node in c.running():
        poll(lambda node=node: not lacking(node, OURS, b"cluster"), 10)
        tap.is_(lacking(node, OURS, b"cluster"), [], f"{when}: the cluster's keys at {node.index}")
    tap.is_(lacking(c.node(0), theirs, b"alone"), [], when + ": the new node's own keys")


def cluster(**settings):
    return Cluster(3, "-t", "1", LEVELS, replicas=3, **settings)


def node_without_join_is_told_to_join():
    with cluster() as c:
        store(c.node(0), OURS, b"cluster")
        new = c.node(c.add(join=None))
        flush(new)
        delete_prefixes(new)
        write_the_same_keys(new)
        store(new, THEIRS, b"alone")
        new.ctl("join", c.seeds(new.index))
        expect_all_keys(c, "after the join")
        flush(new)
        tap.is_(lacking(c.node(0), OURS, b"cluster"), OURS, "as a member it flushes all nodes")


def last_node_of_another_cluster_joins():
    with cluster() as c:
        store(c.node(0), OURS, b"cluster")
        new = c.node(c.add(join=None))
        other = c.node(c.add(join=f"127.0.0.1:{c.cluster_ports[new.index]}"))
        assert poll(lambda: new.cluster()["alive"] == "2" and other.ctl("sync-status")[0] == 0)
        other.ctl("drain")
        other.wait()
        c.kill(other.index)
        flush(new)
        new.ctl("join", c.seeds(new.index))
        expect_all_keys(c, "after the join", theirs=[])


def delayed_flush_ends_with_the_join():
    with cluster() as c:
        store(c.node(0), OURS, b"cluster")
        new = c.node(c.add(join=None))
        tap.is_(new.once(b"flush_all 15\r\n"), b"OK\r\n", "it plans a flush")
        with new.conn() as conn:
            due = int(conn.stats()["time"]) + 17
        new.ctl("config", "set", "join=" + c.seeds(new.index))
        c.agree()
        with new.conn() as conn:
            poll(lambda: int(conn.stats()["time"]) > due)
        expect_all_keys(c, "after the delay", theirs=[])


def isolated_node_refuses_to_flush_and_its_writes_yield():
    with cluster() as c:
        store(c.node(0), OURS, b"cluster")
        new = c.node(c.add(join=f"127.0.0.1:{free_ports(1)[0]}", peer_timeout="1s"))
        write_the_same_keys(new)
        store(new, THEIRS, b"alone")
        tap.ok(b"nothing was flushed" in new.once(b"flush_all\r\n"), "no flush")
        tap.ok(new.ctl("delete", "--prefix", "all:")[0] != 0, "no deletion by prefix")
        new.ctl("config", "set", "join=" + c.seeds(new.index))
        expect_all_keys(c, "after the join")


def standalone_directory_joins_and_restarts():
    with tempfile.TemporaryDirectory() as folder, cluster() as c:
        store(c.node(0), OURS, b"cluster")
        with Node(0, "--data-dir", folder) as alone:
            flush(alone)
            delete_prefixes(alone)
            write_the_same_keys(alone)
            store(alone, THEIRS, b"alone")
        index = c.add(data_dir=folder)
        expect_all_keys(c, "after the join")
        tap.ok(c.node(index).logs("a restart recovers all data again"), "its files are renewed")
        c.kill(index)
        c.restart(index, data_dir=folder)
        expect_all_keys(c, "after a crash")
        with c.conn(index) as conn:
            tap.ok(int(conn.stats(b"persist")["recovered_records"]) > 0, "it has used its files")


def write_foreign_files(folder, node_id):
    """Leaves the files of a node of another cluster, which has used the same keys."""
    with Cluster(2, "-t", "1", LEVELS, replicas=3) as other:
        moved = other.node(other.add(data_dir=folder, node_id=node_id, fsync="always"))
        other.agree()
        flush(moved)
        delete_prefixes(moved)
        write_the_same_keys(moved)
        store(moved, THEIRS + ENDED, b"alone")
        other.power_off()


def directory_of_another_cluster_joins():
    for takes_a_place in False, True:
        with tempfile.TemporaryDirectory() as folder, cluster() as c:
            index = c.add(node_id="moved") if takes_a_place else None
            c.agree()
            store(c.node(0), OURS, b"cluster")
            write_foreign_files(folder, "moved")
            ask_all(c.node(0), b"delete %s\r\n", ENDED)
            if takes_a_place:
                c.kill(index)
                c.restart(index, data_dir=folder, node_id="moved")
            else:
                c.add(data_dir=folder, node_id="moved")
            expect_all_keys(c, "under a member's id" if takes_a_place else "as a new node", [])
            tap.is_(lacking(c.node(0), ENDED, b"alone"), ENDED, "deleted keys stay deleted")


def stop_together(c):
    for node in c.running():
        node.proc.terminate()
    for node in c.running():
        node.wait()
        c.kill(node.index)


def one_node_of_a_stopped_cluster_has_a_wrong_directory():
    """Both clusters have the same ids. The older one has the higher ring."""
    for is_older in False, True:
        with tempfile.TemporaryDirectory() as top, cluster() as one, cluster() as two:
            def start(c, index, owner):
                c.restart(index, node_id=f"n{index}", data_dir=f"{top}/{id(owner)}-{index}")

            for c in one, two:
                c.power_off()
                for index in range(3):
                    start(c, index, c)
                c.agree()
                c.rest()
            ours, other = (two, one) if is_older else (one, two)
            store(ours.node(0), OURS, b"cluster")
            stop_together(ours)
            flush(other.node(0))
            write_the_same_keys(other.node(0))
            stop_together(other)
            for index in range(3):
                start(ours, index, ours if index else other)
            expect_all_keys(ours, "the other cluster is " + ("older" if is_older else "newer"), [])


if __name__ == "__main__":
    tap.run([node_without_join_is_told_to_join, last_node_of_another_cluster_joins,
             delayed_flush_ends_with_the_join,
             isolated_node_refuses_to_flush_and_its_writes_yield,
             standalone_directory_joins_and_restarts, directory_of_another_cluster_joins,
             one_node_of_a_stopped_cluster_has_a_wrong_directory])
