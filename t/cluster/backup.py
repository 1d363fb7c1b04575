#!/usr/bin/python3
"""magpiectl backup and restore on clusters: each key once, and no short file without a word."""

import os
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import backups  # noqa: E402
import tap  # noqa: E402
from backups import DONE, FAILED, NO, ctl, figures, store, wrong  # noqa: E402
from cluster import Cluster  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402


def check_complete_or_loud(server, name, result, count):
    keys = figures(ctl(server, "inspect", name), "keys")
    tap.ok((result[0], keys) in ((DONE, (DONE, count)), (FAILED, (NO, None))),
           "the backup is complete, or fails and has no end", (result, keys))


def replicated_cluster_is_saved_and_restored():
    kinds, noise = backups.all_kinds(), backups.noise(1500, 10000)
    count = len(kinds) + len(noise)
    with Cluster(3, "-t", 2) as c, Server() as single, backups.path() as name:
        first = c.node(0)
        c.serves()
        first.once(b"flush_all\r\n")
        store(first, {**kinds, **noise})
        tap.is_(first.ctl("sync-status", "--wait", "60")[0], DONE, "the cluster is in sync")
        with c.gateway() as gateway:
            wait_until(lambda: gateway.cluster().get("ready") == "yes")
            tap.is_(figures(ctl(gateway, "backup", name), "saved", "complete"),
                    (DONE, count, True), "through a gateway, each key is saved once")
            tap.is_(c.stat("cmd_get"), 0, "no node counts a read")
            first.once(b"flush_all\r\n")
            tap.is_(figures(ctl(gateway, "restore", name), "copied"), (DONE, count),
                    "the cluster takes the items back after a flush")
        tap.is_(wrong(c.node(1), kinds), [], "and serves them")
        tap.is_((figures(ctl(single, "restore", name), "copied"), wrong(single, kinds)),
                ((DONE, count), []), "so does a single node")
        first.ctl("sync-status", "--wait", "60")
        with backups.stalled(first, name) as result:
            c.kill(2)
        check_complete_or_loud(first, name, result, count)
        c.agree()
        answer = ctl(first, "backup", name)
        tap.is_(figures(answer, "saved", "absent_nodes", "complete"), (DONE, count, 1, True),
                "beside a dead node, the replicas have all keys", answer)


def lost_keys_are_never_silent():
    with Cluster(3, "-t", 2, replicas=1) as c, backups.path() as name:
        first = c.node(0)
        c.serves()
        store(first, backups.noise(1500, 10000))
        with backups.stalled(first, name) as result:
            c.kill(2)
            c.restart(2)
            c.agree()
        tap.ok(result[0] == FAILED and "the backup has failed" in result[1],
               "a node that restarts empty fails the backup", result)
        tap.is_(ctl(first, "backup", name)[0], DONE, "the next backup is complete")
        earlier = ctl(first, "inspect", name)
        dead = c.node(1).cluster()["self"]
        c.kill(1)
        wait_until(lambda: first.cluster()["dead"] == "1", 60)
        c.agree()
        answer = ctl(first, "backup", name)
        tap.ok(figures(answer, "complete") == (NO, False) and "backup.partial" in answer[2],
               "a backup beside a dead node without replicas says so", answer)
        tap.is_(ctl(first, "inspect", name), earlier, "and leaves the earlier file")
        tap.is_(figures(ctl(first, "inspect", name + ".partial"), "complete"), (DONE, False),
                "inspect shows that the new one is incomplete")
        tap.ok("is incomplete" in ctl(first, "restore", name + ".partial")[2], "so does restore")
        answer = ctl(first, "delete", "--prefix", "n")
        tap.ok(answer[0] == FAILED and "forget" in answer[2], "a deletion names the remedy", answer)
        tap.is_(ctl(first, "forget", dead)[0], DONE, "the node is forgotten")
        wait_until(lambda: ctl(first, "delete", "--prefix", "n")[0] == DONE, 60)


def backup_waits_for_a_restarted_node_of_a_full_cluster():
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder, backups.path() as name, \
            Cluster(3, "-t", 1, "-m", 8, data_dir=folder + "/n%d") as c:
        first = c.node(0)
        c.serves()
        store(first, backups.noise(20000, 1500))
        wait_until(lambda: first.cluster()["partial_copies"] == "yes", 60)
        c.leave(2)
        c.agree()
        c.restart(2)
        wait_until(lambda: first.cluster()["alive"] == "3", 60)
        answer = ctl(first, "backup", name)
        tap.is_(figures(answer, "absent_nodes", "complete"), (DONE, 0, True), "it is complete",
                answer)


if __name__ == "__main__":
    program_exists()
    tap.run([replicated_cluster_is_saved_and_restored, lost_keys_are_never_silent,
             backup_waits_for_a_restarted_node_of_a_full_cluster])
