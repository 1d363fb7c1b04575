#!/usr/bin/python3
"""What was just written stays in a full cluster, with every feature that touches eviction.

t/unit/store/evict/window.c tests the window itself.
"""

import os
import random
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import compressing  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from flash_files import Files, shared_memory_exists  # noqa: E402
from server import program_exists, wait_until  # noqa: E402

NODES, MIB = 3, 16
STEPS, PROMISE = 40, 14  # steps in which the whole memory is written, and 0.35 of it
JOBS = 3  # results in each step
PAGES = 200000
DICE = random.Random(1)
NOISE = DICE.randbytes(4 << 20)
TEXT = DICE.randbytes(2 << 20).hex().encode()  # compresses to about a half


class Site:
    """Reads pages by Zipf and stores those that miss. Jobs store large results and wait."""

    def __init__(self, conn, pool):
        self.conn, self.pool, self.steps, self.owed = conn, pool, 0, 0
        self.step_bytes = (NODES * MIB << 20) // STEPS

    def store(self, items):
        """items: (key, bytes, time to live)."""
        lines = []
        for key, size, ttl in items:
            at = DICE.randrange(len(self.pool) - size)
            lines.append(b"ms %s %d T%d q\r\n%s\r\n" % (key, size, ttl, self.pool[at:at + size]))
            self.owed -= len(key) + size
        self.conn.ask(b"".join(lines) + b"mn\r\n", b"MN\r\n")

    def missing(self, keys, flags=b""):
        self.conn.send(b"".join(b"mg %s%s\r\n" % (key, flags) for key in keys))
        return [key for key in keys if not self.conn.line().startswith(b"HD")]

    def step(self):
        self.store((key, DICE.randint(5000, 40000), 900) for key in results(self.steps))
        self.steps += 1
        self.owed += self.step_bytes
        while self.owed > 0:
            keys = {b"page:%d" % int(PAGES ** DICE.random()) for _ in range(100)}
            self.store((key, 500 + int(key[5:]) * 7919 % 5000, int(key[5:]) % 2 * 5)
                       for key in self.missing(list(keys)))

    def run(self, steps):
        """Returns the results that were gone at the end of the promise."""
        lost = []
        for _ in range(steps):
            self.step()
            if self.steps >= PROMISE:
                lost += self.missing(results(self.steps - PROMISE), b" u")
        return lost


def results(step):
    return [b"job:%d:%d" % (step, n) for n in range(JOBS)]


def check(cluster, pool, turnovers):
    """Runs the site through a gateway. Returns it, with its connection closed."""
    with cluster.gateway() as gateway, gateway.conn() as conn:
        cluster.serves()
        wait_until(lambda: gateway.cluster().get("ready") == "yes")
        site = Site(conn, pool)
        lost = site.run(turnovers * STEPS)
        tap.ok(cluster.stat("evictions") > 0, "the cluster is full")
        tap.ok(len(lost) <= site.steps * JOBS // 50, "98 % of the results are collected", lost)
        tap.is_(conn.stats(b"sizing")["safe_seconds"], "-", "a gateway makes no promise")
    for node in cluster.running():
        with node.conn() as own:
            tap.ok(float(own.stats(b"sizing")["safe_seconds"]) > 0, "a node tells its promise")
    return site


def check_failover(cluster, site):
    """The site goes on, with two thirds of the writes in two thirds of the memory."""
    cluster.kill(NODES - 1)
    cluster.agree()
    cluster.serves()
    site.step_bytes = site.step_bytes * (NODES - 1) // NODES
    with cluster.conn(0) as site.conn:
        lost = site.run(PROMISE)
    tap.ok(len(lost) <= 2, "results from before the death of a node are collected", lost)


def cluster_of(**settings):
    return Cluster(NODES, "-m", MIB, "-t", 4, **settings)


def results_stay_beside_hot_and_expiring_pages():
    with cluster_of() as cluster:
        check(cluster, NOISE, 3)


def results_with_copies_stay_after_a_failover():
    with cluster_of(write_levels="job:=all") as cluster:
        check_failover(cluster, check(cluster, NOISE, 3))


def results_stay_with_compression_and_full_flash():
    shared_memory_exists()
    with Files() as files, cluster_of(write_levels="job:=all", env=files.env,
                                      flash_path=files.path + "%d:16m") as cluster:
        site = check(cluster, TEXT, 5)
        tap.ok(cluster.stat("extstore_page_evictions") > 0, "the flash files are full")
        if compressing.is_built_in(cluster.node(0)):
            tap.ok(compressing.figure(cluster.node(0), "compressed_items") > 0, "it compresses")
        check_failover(cluster, site)


if __name__ == "__main__":
    program_exists()
    tap.run([results_stay_beside_hot_and_expiring_pages, results_with_copies_stay_after_a_failover,
             results_stay_with_compression_and_full_flash])
