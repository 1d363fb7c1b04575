#!/usr/bin/python3
"""Nodes of the last release and of this build form one cluster, and share data directories.

Without arguments, it upgrades a cluster node by node under load. Arguments name the scenarios to run
instead, or are "all". RELEASE_COMMIT names an earlier release, or OLD_MAGPIED its program.
"""

import json
import os
import re
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import compressing  # noqa: E402
import datadirs  # noqa: E402
import flash_files  # noqa: E402
import releases  # noqa: E402
import tap  # noqa: E402
from cache_aside import CacheAside, Zipf  # noqa: E402
from cluster import AGREE, Cluster  # noqa: E402
from machines import Machines, Verifier, expire_many, read, records, run, store  # noqa: E402
from server import PROGRAM, Server, wait_until  # noqa: E402
from values import kind  # noqa: E402

OLD = os.path.abspath(os.environ.get("OLD_MAGPIED") or
                      releases.magpied(os.environ.get("RELEASE_COMMIT") or releases.LAST))
OLD_VERSION = tuple(map(int, re.search(rb"\b(0)\.(\d+)\.\d+",
                                       subprocess.check_output([OLD, "-V"])).groups()))
OLD_HAS_VOTERS = OLD_VERSION >= (0, 2)
OLD_HAS_GATEWAYS = OLD_VERSION >= (0, 3)  # and flash, and the present format of data directories


def fill(c):
    """Stores keys, and deletes some of them.  Nodes that start from now on are of this build."""
    c.synced()
    c.program = PROGRAM
    values = store(c.node(0), records(b"key", 1000))
    values.update(store(c.node(0), records(b"key", 100, None)))
    return values


def upgrade(c, index):
    """Restarts one node as the manual says."""
    tap.is_(c.leave(index), 0, "node %d stops" % index)
    c.restart(index)
    c.synced()


def voters_decide(c, wanted=True):
    """Waits until all nodes of this build follow an agreed ring, or none does."""
    def generations():
        return [stats["generation"] != "0" for stats in
                (node.cluster() for node in c.running()) if "generation" in stats]

    tap.ok(wait_until(lambda: set(generations()) == {wanted}, AGREE),
           "the voters decide the ring" if wanted else "gossip changes the ring", generations())


def rolling(disks=False, write_level="all", **settings):
    """Upgrades node by node, while a client of another node reads and writes."""
    with Machines(3, program=OLD, disks=disks, write_level=write_level, **settings) as c:
        values = fill(c)
        for index in range(3):
            with Verifier(c.node((index + 1) % 3), values, expires=True):
                upgrade(c, index)
                voters_decide(c, index == 2 or OLD_HAS_VOTERS)
            if index < 2 and not OLD_HAS_VOTERS:
                tap.is_(c.node(0).ctl("ring")[1].splitlines()[4:],
                        ["no epoch until all members can vote"], "ring says why")
        c.expect(values, "all keys are there")
        tap.is_(c.node(0).ctl("sync-status", "--wait", "30")[0], 0, "sync-status")
        c.quorum_is("served" if write_level == "quorum" else "unused")


def rolling_at_quorum():
    """Leases take effect with the last node."""
    rolling(write_level="quorum", replicas=3)


def rolling_with_disks():
    """Each node also reads the data directory of the release."""
    rolling(disks=True)


def rollback():
    """An empty node of the release replaces one of this build, and is upgraded again."""
    with Machines(3, write_level="all") as c:
        values = fill(c)
        c.program = OLD
        upgrade(c, 2)  # without load: a node of the release may refuse writes as it takes over
        voters_decide(c, OLD_HAS_VOTERS)
        c.program = PROGRAM
        with Verifier(c.node(0), values):
            upgrade(c, 2)
            voters_decide(c)
        c.expect(values, "all keys are there")


def rollback_with_disks():
    """The release reads data directories of this build: node by node, and after all have ended."""
    for end in None, Machines.end, Machines.power_off:
        with Machines(3, disks=True, fsync="always", write_level="all", tombstone_life="1s",
                      snapshot_after="64k") as c:
            values = fill(c)
            expire_many(c.node(0), 5000)  # so that the snapshots have notes of removals
            c.until(lambda: all(snapshots(node) for node in c.running()), "all have snapshots")
            values.update(store(c.node(0), records(b"key", 50, b"second")))
            c.program = OLD
            if end:
                problem = end(c)
                tap.ok(not problem, "all nodes end", problem)
            for index in range(3):
                if end:
                    c.restart(index)
                else:
                    upgrade(c, index)
            c.synced()
            how = end.__name__ if end else "node by node"
            c.expect(values, "the release has all keys, " + how)
            for node in c.running():
                with node.conn() as conn:
                    stats = conn.stats(b"persist")
                tap.ok(int(stats["recovered_records"]) > 0 and stats["recovery_damaged_bytes"] == "0",
                       "node %d has read its directory" % node.index, (stats, node.stderr()))
            c.program = PROGRAM
            for index in range(3):
                upgrade(c, index)
            c.expect(values, "and so has this build afterwards")


def rollback_of_a_compressed_cache():
    """The release sets compressed files aside, and reads those that compression=no writes."""
    items = [(b"user:%d" % i, value) for i, value in enumerate(kind("json").many(0, 70000))]

    def count_at_release(folder):
        with Server("--data-dir", folder.path, program=OLD) as old, old.conn() as conn:
            wait_until(lambda: datadirs.state(old) == "ok")
            return int(conn.stats()["curr_items"])

    for is_prepared in (True, False) if OLD_HAS_VOTERS else (True,):  # 0.1.0 would refuse to start
        with datadirs.Folder() as folder:
            with datadirs.start(folder, "-m", 16) as node:
                compressing.fill(node, items)
                wait_until(lambda node=node: snapshots(node))
                if is_prepared:
                    node.once(b"config set compression=no\r\n")
            count = count_at_release(folder)
            if is_prepared:
                tap.between(count, 0.95 * len(items), len(items), "the release has the items")
            else:
                aside = [name for name in os.listdir(folder.path) if name.endswith("-later")]
                tap.ok(count == 0 and aside, "otherwise it starts empty, and keeps the files")


def snapshots(node):
    """The number of snapshots that a node has written."""
    with node.conn() as conn:
        return int(conn.stats(b"persist")["snapshots"])


def mixed(fault):
    """Applies a fault to an old and to a new node, of two each.  fault() returns what ends it."""
    for index, program in (3, OLD), (0, PROGRAM):
        with Machines(4, program=OLD, write_level="all") as c:
            values = fill(c)
            upgrade(c, 0)
            upgrade(c, 1)
            c.program = program
            rest = [i for i in range(4) if i != index]
            undo = fault(c, index, rest)
            c.agree(nodes=[c.node(i) for i in rest])
            c.expect(values, "all keys are served without node %d" % index, rest)
            values.update(store(c.node(1), {**records(b"key", 400, b"second"),
                                            **records(b"key", 200, None)}))
            undo()
            c.synced()
            c.expect(values, "and when it is back")


def mixed_kill():
    """A node is killed and started again."""
    def fault(c, index, _):
        c.kill(index)
        return lambda: c.restart(index)

    mixed(fault)


def mixed_cut():
    """A node is cut off until the others have taken over."""
    def fault(c, index, rest):
        c.cut(rest, [index])
        return c.heal

    mixed(fault)


def mixed_flush():
    """flush_all through an old or a new node removes all earlier keys, and no later one."""
    with Machines(4, program=OLD, write_level="all") as c:
        upgrade(c, 0)
        upgrade(c, 1)
        for index in 0, 3:
            values = dict.fromkeys(store(c.node(1), records(b"before")))
            tap.is_(c.node(index).once(b"flush_all\r\n"), b"OK\r\n", "node %d flushes" % index)
            c.expect(values, "the earlier keys are gone")
            c.expect(store(c.node(2), records(b"after")), "later keys stay")


def whole_restart():
    """All nodes of the release end at once, by SIGTERM or a power cut; this build starts."""
    for end in Machines.end, Machines.power_off:
        with Machines(3, program=OLD, disks=True, fsync="always", write_level="all") as c:
            values = fill(c)
            problem = end(c)
            tap.ok(not problem, "all nodes end", problem)
            for index in range(3):
                c.restart(index)
            c.synced()
            c.expect(values, "all keys are there after " + end.__name__)
            voters_decide(c)


def mixed_names():
    """New nodes that meet through an old one learn each other's name and version."""
    def members(index):
        rows = json.loads(c.node(index).ctl("--json", "nodes")[1])["members"]
        return [(row["name"], row["magpie_version"] == "0.1.0") for row in rows
                if row["magpie_version"]]

    with Machines(1, program=OLD, node_id="cache-%d") as c:
        c.program = PROGRAM
        for _ in range(4):
            c.add(join="127.0.0.1:%d" % c.cluster_ports[0])
        c.synced()
        wanted = [("127.0.0.1:%d" % c.client_ports[0], True)]
        wanted += [("cache-%d" % index, False) for index in range(1, 5)]
        for index in range(1, 5):
            tap.ok(wait_until(lambda index=index: members(index) == wanted, AGREE),
                   "node %d knows all names" % index, members(index))
        for verb in "status", "nodes", "ring", "sync-status":
            tap.is_(c.node(0).ctl(verb)[0], 0, verb + " works with the old node")


def mixed_copies() -> None:
    """An old node reports no hits. Once it has evicted, no output claims two copies of each key."""
    with Machines(1, program=OLD, memory_limit="8m") as c:
        c.program = PROGRAM
        for _ in range(2):
            c.add()
        c.synced()
        tap.is_(c.node(1).ctl("sync-status", "--wait", "30"),
                (0, "in sync: 3 nodes, each key on 2\n"), "sync-status knows that the data fits")
        with CacheAside(c.nodes, Zipf(40000, 0.7)) as client:
            c.until(lambda: client.run(10000) and c.stat("evictions") > 10000, "the nodes evict")
        with c.conn(0) as conn:
            conn.ask(b"stats reset\r\n")
        for index in range(2):
            tap.is_(c.node(index).ctl("sync-status", "--wait", "30"),
                    (0, "in sync: 3 nodes, keys on up to 2\n"), "sync-status of node %d" % index)
            status = c.node(index).ctl("status")[1]
            tap.ok("keys on up to 2" in status and "cost unknown" in status, "its status", status)


def gateways() -> None:
    """An old member of weight 0 and a gateway both serve while the nodes are upgraded."""
    with Machines(3, program=OLD, write_level="all") as c:
        member = c.add(weight=0)
        values = fill(c)
        with c.gateway(program=PROGRAM) as gateway:
            c.until(lambda: read(gateway, values) == values, "the gateway reads from old nodes")
            for index in range(3):
                with Verifier(c.node(member) if index == 1 else gateway, values, expires=True):
                    upgrade(c, index)
            with Verifier(c.node(member), values):
                upgrade(c, 0)
            tap.is_(c.leave(member), 0, "the old member stops")
            with c.gateway("-p", c.client_ports[member], program=PROGRAM) as successor:
                c.until(lambda: read(successor, values) == values, "its address serves again")
                tap.is_(c.node(0).ctl("sync-status", "--wait", "30"),
                        (0, "in sync: 3 nodes, each key on 2\n"), "the cluster has three members")


def old_and_new_gateways():
    """Clients of an old and of a new gateway notice neither the upgrade nor a death after it."""
    with Machines(3, program=OLD, write_level="all") as c:
        values = fill(c)
        with c.gateway(program=OLD) as old, c.gateway(program=PROGRAM) as new:
            for gateway in old, new:
                c.until(lambda gateway=gateway: read(gateway, values) == values, "a gateway reads")
            for index, gateway in (0, old), (1, new), (2, old), (0, new):
                with Verifier(gateway, values, expires=True):
                    upgrade(c, index)
                tap.ok(read(old, values) == read(new, values) == values, "both have all keys")
            tap.ok(wait_until(lambda: len(json.loads(
                c.node(0).ctl("--json", "gateways")[1])["gateways"]) == 2), "both are listed")
            c.kill(2)
            tap.ok(read(old, values) == read(new, values) == values, "both follow a failover")


def rolling_with_flash():
    """Each node opens the release's flash file. A client of an old gateway goes on meanwhile."""
    large = {b"large-%d" % n: flash_files.value(b"%d" % n, 16000) for n in range(1500)}
    with flash_files.Files() as files, \
            Cluster(3, "-t", "2", program=OLD, env=files.env, memory_limit="8m", write_level="all",
                    flash_path=files.path + "%d:64m") as c, \
            c.gateway(program=OLD) as gateway:
        c.rest()
        flash_files.fill(c.node(0), large, c.running())
        values = store(c.node(0), records(b"key", 1000))
        c.more["program"] = PROGRAM
        c.agree()
        wait_until(lambda: read(gateway, values) == values)
        for index in range(3):
            with Verifier(gateway, values):
                tap.is_(c.leave(index), 0, "node %d stops" % index)
                c.restart(index)
                c.agree()
                c.rest()
            tap.ok(flash_files.stat(c.node(index), "extstore_objects_used") > 500,
                   "node %d has values on flash" % index)
        tap.is_(len(flash_files.served(gateway, large, c.running())), len(large),
                "all large values are served")


def gateway_follows_a_failover_of_old_nodes() -> None:
    """Old nodes send no state unasked."""
    with Machines(3, program=OLD, write_level="all") as c:
        values = fill(c)
        with c.gateway(program=PROGRAM) as gateway:
            c.until(lambda: read(gateway, values) == values, "the gateway reads from old nodes")
            c.kill(2)
            tap.is_(read(gateway, values), values, "no read misses")


if __name__ == "__main__":
    ROLLING = [rolling, rolling_at_quorum, rolling_with_disks]
    ROLLING += [old_and_new_gateways, rolling_with_flash] if OLD_HAS_GATEWAYS else [gateways]
    OTHERS = [rollback, rollback_with_disks, mixed_kill, mixed_cut, mixed_flush, whole_restart,
              gateway_follows_a_failover_of_old_nodes]
    OTHERS += [] if OLD_HAS_GATEWAYS else [mixed_copies, rollback_of_a_compressed_cache]
    OTHERS += [] if OLD_HAS_VOTERS else [mixed_names]
    run(ROLLING + (OTHERS if sys.argv[1:] else []),
        [name for name in sys.argv[1:] if name != "all"])
