#!/usr/bin/python3
"""magpiectl backup and restore on clusters: each key once, and no short file without a word."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import backups  # noqa: E402
import tap  # noqa: E402
from backups import DONE, FAILED, NO, ctl, figures, store, wrong  # noqa: E402
from cluster import WAIT, Cluster  # noqa: E402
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
        tap.is_(first.ctl("sync-status", "--wait", WAIT)[0], DONE, "the cluster is in sync")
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
        first.ctl("sync-status", "--wait", WAIT)
        with backups.stalled(first, name) as result:
            c.kill(2)
        check_complete_or_loud(first, name, result, count)
        c.agree()
        answer = ctl(first, "backup", name)
        tap.is_(figures(answer, "saved", "absent_nodes", "complete"), (DONE, count, 1, True),
                "beside a dead node, the replicas have all keys", answer)


def expiries_are_restored_through_a_gateway():
    ttls = {b"%s%d" % (start, ttl): ttl for start in (b"plain", b"with blank")
            for ttl in (-1, 1000, 100 * 365 * 86400)}
    with Cluster(2, "-t", 1, default_ttl="1h") as c, c.gateway() as gateway, \
            Server("--resp-port=-1") as source, backups.path() as name:
        backups.store_with_ttls(source, ttls)
        ctl(source, "backup", name)
        c.serves()
        wait_until(lambda: gateway.cluster().get("ready") == "yes")
        tap.is_((ctl(gateway, "restore", name)[0], backups.wrong_ttls(gateway, ttls)), (DONE, {}),
                "each expiry arrives at the primary, and no default_ttl is added")


if __name__ == "__main__":
    program_exists()
    tap.run([replicated_cluster_is_saved_and_restored, expiries_are_restored_through_a_gateway])
