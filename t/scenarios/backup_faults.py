#!/usr/bin/python3
"""A backup beside dead or restarting nodes is complete, or says that it is not."""

import os
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import backups  # noqa: E402
import tap  # noqa: E402
from backups import DONE, FAILED, NO, ctl, figures, store  # noqa: E402
from cluster import AGREE, Cluster  # noqa: E402
from server import program_exists, wait_until  # noqa: E402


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
        wait_until(lambda: first.cluster()["dead"] == "1", AGREE)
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
        wait_until(lambda: ctl(first, "delete", "--prefix", "n")[0] == DONE, AGREE)


def backup_waits_for_a_restarted_node_of_a_full_cluster():
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder, backups.path() as name, \
            Cluster(3, "-t", 1, "-m", 8, data_dir=folder + "/n%d") as c:
        first = c.node(0)
        c.serves()
        store(first, backups.noise(20000, 1500))
        wait_until(lambda: first.cluster()["partial_copies"] == "yes", AGREE)
        c.leave(2)
        c.agree()
        c.restart(2)
        wait_until(lambda: first.cluster()["alive"] == "3", AGREE)
        answer = ctl(first, "backup", name)
        tap.is_(figures(answer, "absent_nodes", "complete"), (DONE, 0, True), "it is complete",
                answer)


if __name__ == "__main__":
    program_exists()
    tap.run([lost_keys_are_never_silent, backup_waits_for_a_restarted_node_of_a_full_cluster])
