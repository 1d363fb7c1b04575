#!/usr/bin/python3
"""Shows that a healthy, full, busy cluster has no warning for 20 minutes, and causes the findings
that need a quarter of an hour.  It needs an idle machine, because a delay is a warning."""

import collections
import os
import random
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
import verdicts  # noqa: E402
from changes import roll, set_all  # noqa: E402
from cluster import Cluster, poll  # noqa: E402
from machines import Machines, read, records, write  # noqa: E402
from verdicts import check, repeating, shows, status  # noqa: E402

LONG = 1200  # seconds


def serve(server, numbers):
    """Reads keys, and stores those that miss."""
    found = read(server, {b"row:%d" % number for number in numbers})
    write(server, {key: os.urandom(1000).hex().encode() for key in found if found[key] is None})


def healthy_cluster_has_no_warning():
    def traffic():
        serve(gateway, [*random.sample(range(3000), 200), *random.sample(range(10**9), 2)])

    with Cluster(3, "-m", 32, compression="no", gossip_profile=None, peer_timeout=None) as c, \
            c.gateway() as gateway:
        poll(lambda: status(gateway)["health"] == "ok")
        while c.stat("evictions") < 10000:
            serve(gateway, random.sample(range(10**9), 200))
        with repeating(traffic, 0.03):
            end, levels = time.monotonic() + LONG, collections.Counter()
            while time.monotonic() < end:
                server = gateway if random.random() < 0.1 else random.choice(c.running())
                report = status(server)
                levels.update((f["level"], f["name"])
                              for f in report["findings"] + report["normal_states"])
                time.sleep(2)
            tap.note(f"{c.stat('cmd_get')} gets, {c.stat('evictions')} evictions, {dict(levels)}")
            check(levels["note", "full"] > 0 and {level for level, _ in levels} <= {"note", "busy"},
                  "the cluster is full, and has no warning", levels)
            roll(c, range(3))
            check(poll(lambda: status(gateway)["health"] == "ok"),
                  "none remains after a rolling restart", status(gateway)["findings"])


def small_cluster():
    with Cluster(2, "-m", 8, compression="no", http="127.0.0.1:0") as c, \
            repeating(lambda: serve(c.node(0), random.sample(range(12000), 100))):
        shows(c.node(0), "few_hits_survive evicts_early", seconds=LONG)
        set_all(c, "memory_limit=64m")
        c.node(0).once(b"flush_all\r\n")  # a cold key gets its copy only with a write
        shows(c.node(0), gone="few_hits_survive evicts_early", seconds=LONG)


def relayed_link():
    with Machines(3, http="127.0.0.1:0") as c:
        c.synced()
        c.cut([0], [1])
        shows(c.node(0), "out_of_sync", seconds=LONG)
        c.heal()
        shows(c.node(0), gone="out_of_sync")


def throttled_node():
    with Cluster(2, replicas=1, http="127.0.0.1:0") as c, \
            repeating(lambda: write(c.node(0), records(b"k", 10))):
        with c.throttled(1, stopped=0.04, running=0.03):
            shows(c.node(0), "commands_slow", seconds=LONG)
        shows(c.node(0), gone="commands_slow")


if __name__ == "__main__":
    verdicts.run([healthy_cluster_has_no_warning, small_cluster, relayed_link, throttled_node])
    tap.done()
