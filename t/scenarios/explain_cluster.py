#!/usr/bin/python3
"""Tests "explain" through a gateway: in a full cluster, after a join, and beside failed nodes."""

import collections
import os
import re
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import AGREE, Cluster  # noqa: E402
from explaining import as_json, each_removal_is_named, explain, store, why  # noqa: E402
from prefix_reports import ctl  # noqa: E402
from server import program_exists, wait_until  # noqa: E402


def replicas_are_named(cluster, gateway, conn):
    conn.set(b"session:42", b"value")
    text = re.compile(
        r"present on (cache-\d): 5 bytes in memory, written \d+ s ago, "
        r"not read on this node, no expiry\n"
        r'write level all \(prefix "session:"\); '
        r"replicas \1 \(this version\) and cache-\d \(this version\)\npool write_levels\.all\n"
    )
    for server in gateway, *cluster.running():
        tap.is_(ctl(server, "explain", "session:42")[1], text, "the same through each server")
    replicas = as_json(gateway, "session:42")["replicas"]
    got = [(r["is_primary"], r["has_version"]) for r in replicas]
    tap.is_(got, [(True, True), (False, True)], "in JSON")
    tap.is_(cluster.stat("cmd_get"), 0, "no node has counted a read")


def deleting_an_absent_key_changes_no_answer(conn):
    """A young cluster keeps a tombstone for it."""
    conn.set(b"session:old", b"x", exptime=-1)
    for key, answer in (b"session:no", "unknown not_remembered"), (b"session:old", "expired ttl"):
        for _ in range(2):
            conn.ask(b"delete %s\r\n" % key)
        tap.is_(why(conn, key), answer, f"{answer} stays after a delete")


def answers_match_reads_in_a_full_cluster(conn):
    keys = [b"big:%d" % i for i in range(8000)]
    store(conn, keys, os.urandom(10000))
    got = collections.Counter()
    for key in keys[::4]:
        before, is_hit = why(conn, key), conn.get(key) is not None
        got[before if is_hit else why(conn, key), is_hit] += 1
    right = [got["present memory", True], got["evicted memory_full", False]]
    tap.ok(min(right) > 200 and sum(right) >= 1998, "dropped copies mislead no answer", got)
    conn.ask(b"flush_all\r\n")


def answers_outlast_a_join_and_a_death(cluster, conn):
    kept, deleted = ([b"session:%s%d" % (name, i) for i in range(100)] for name in (b"k", b"d"))
    store(conn, kept + deleted, b"x")

    def check(name):
        got = [{why(conn, key) for key in keys} for keys in (kept, deleted)]
        tap.is_(got, [{"present memory"}, {"deleted delete"}], name)

    for key in deleted:
        conn.ask(b"delete %s\r\n" % key)
    check("with tombstones")
    half = cluster.total("tombstone_bytes") * 0.51

    def reads_free_them():
        conn.ask(b"get %s\r\n" % b" ".join(deleted))
        return cluster.total("tombstone_bytes") <= half

    tap.ok(wait_until(reads_free_them, 3 * AGREE), "those of the primaries expire")
    check("without them")
    tap.ok(int(explain(conn, b"never")["remembers_seconds"]) > 0, "the reach has grown")
    joined = conn.clock()
    cluster.add()
    cluster.agree()
    cluster.rest()
    check("after a join")
    tap.between(int(explain(conn, b"never")["remembers_seconds"]), 0, conn.clock() - joined + 2,
                "the memory reaches back to the join")
    key = next(key for key in kept if explain(conn, key)["1:name"] == "cache-3")
    cluster.pause(3)
    rows = explain(conn, key)
    tap.is_([rows["state"], rows["1:state"]], ["present", "no_answer"], "a paused replica")
    cluster.kill(3)
    check("beside a dead node")
    cluster.restart(3)
    cluster.agree()
    cluster.rest()
    check("after its restart")


def in_a_cluster():
    settings = {"node_id": "cache-%d", "write_levels": "session:=all", "tombstone_life": "3s"}
    with Cluster(3, "-m", 16, "-t", 2, **settings) as cluster, cluster.gateway() as gateway:
        cluster.rest()
        wait_until(lambda: gateway.cluster().get("ready") == "yes", AGREE)
        with gateway.conn() as conn:
            tap.guarded(replicas_are_named, cluster, gateway, conn)
            tap.guarded(deleting_an_absent_key_changes_no_answer, conn)
            tap.guarded(each_removal_is_named, conn)
            tap.guarded(answers_outlast_a_join_and_a_death, cluster, conn)
            tap.guarded(answers_match_reads_in_a_full_cluster, conn)


def lost_value_brings_no_earlier_cause_back():
    keys = [b"k%d" % i for i in range(100)]
    with Cluster(2, replicas=1, node_id="n%d") as cluster, cluster.node(0).conn() as conn:
        store(conn, keys, b"x", -1)
        conn.ask(b"get %s\r\n" % b" ".join(keys))
        conn.wait_seconds(3, shift=False)
        cluster.add()
        cluster.agree()
        cluster.rest()
        store(conn, keys, b"x")
        cluster.kill(2)
        wait_until(lambda: ctl(cluster.node(0), "forget", "n2")[0] == 0, AGREE)
        cluster.agree()
        got = {explain(conn, key)["state"] for key in keys}
        tap.is_(got, {"present", "unknown"}, "the keys of a lost node have not expired")


if __name__ == "__main__":
    program_exists()
    tap.run([in_a_cluster, lost_value_brings_no_earlier_cause_back])
