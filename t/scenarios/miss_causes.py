#!/usr/bin/python3
"""Replays loads, and compares the reported causes of their misses with the truth."""

import collections
import itertools
import os
import random
import re
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
import web  # noqa: E402
from cluster import Cluster  # noqa: E402
from explaining import store  # noqa: E402
from prefix_reports import ctl  # noqa: E402
from server import Server, program_exists  # noqa: E402

VALUE = os.urandom(600)
HTTP = "--http=127.0.0.1:0"
# By prefix: what happens to each of ten keys. "evicted" keys are stored, and may hit.
PLANS = {
    "img_": ["evicted"] * 7 + ["never_stored"] * 3,
    "session:": ["expired"] * 5 + ["deleted"] * 2 + ["flushed"] * 2 + ["never_stored"],
}


class Load:
    """Knows why each key would miss. Its reads have a Zipf distribution of that skew."""

    def __init__(self, conn, count, skew):
        self.conn, self.rng = conn, random.Random(1)
        self.cause = {
            b"%s%d" % (prefix.encode(), i): plan[i % 10]
            for i in range(count)
            for prefix, plan in PLANS.items()
        }
        self.keys = self.rng.sample(list(self.cause), len(self.cause))
        self.weights = list(itertools.accumulate((i + 1) ** -skew for i in range(len(self.keys))))
        store(conn, [key for key in self.keys if self.cause[key] == "flushed"], b"x")
        conn.ask(b"flush_all\r\n")

    def write(self, keys):
        for cause, value, ttl in ("evicted", VALUE, 0), ("expired", b"x", -1), ("deleted", b"x", 0):
            store(self.conn, [key for key in keys if self.cause[key] == cause], value, ttl)
        gone = (key for key in keys if self.cause[key] == "deleted")
        self.conn.ask(b"".join(b"delete %s noreply\r\n" % key for key in gone) + b"mn\r\n")

    def read(self):
        """Returns the keys that have missed."""
        keys = self.rng.choices(self.keys, cum_weights=self.weights, k=200)
        reply = self.conn.ask(b"".join(b"mg %s\r\n" % key for key in keys) + b"mn\r\n", b"MN\r\n")
        return [key for key, line in zip(keys, reply.split()[:-1], strict=True) if line == b"EN"]


def replay(nodes, count, skew, refills):
    """Reads run during the first writes too, as in a cache that is in use."""
    truth = collections.defaultdict(collections.Counter)
    with nodes[0].conn() as conn:
        load = Load(conn, count, skew)
        for at in range(0, len(load.keys), 500):
            load.write(load.keys[at : at + 500])
            load.read()
        # The report favors recent misses and the truth does not, so the hit ratio must be steady.
        for _ in range(500 if refills else 0):
            load.write(load.read())
        for node in nodes:
            node.once(b"stats reset\r\n")
        for _ in range(1000):
            missed = load.read()
            for key in missed:
                for name in "all", key.decode().rstrip("0123456789"):
                    truth[name][load.cause[key]] += 1
            load.write(missed if refills else [])
    report = web.ask(nodes[0], "GET", "/prefixes")[2]
    rows = {"all": report} | {row["prefix"]: row for row in report["prefixes"]}
    for name, counts in truth.items():
        shares = rows[name]["miss_causes"]
        error = max(abs(share - counts[cause] / counts.total()) for cause, share in shares.items())
        title = f"{2 * count} keys, skew {skew}, {name}: off by {100 * error:.1f} points"
        tap.ok(error <= 0.05, title, [shares, counts])


def shares_are_within_five_points():
    """About 24,000 of the values fit."""
    for count in 50000, 250000:
        with Server("-m", 16, HTTP) as node:
            replay([node], count, 0, False)


def hot_keys_stay_within_five_points():
    """The flush removes more keys than the node remembers, and one key has several points."""
    with Server("-m", 16, HTTP) as node:
        replay([node], 250000, 0.99, True)


def nodes_add_up():
    with Cluster(3, "-m", 8, "-t", 1, HTTP) as cluster:
        cluster.rest()
        replay(cluster.running(), 80000, 0.8, True)
        text = ctl(cluster.node(1), "prefixes")[1]
        line = r"\nOf the misses of img_, \d+ % were never stored(,| and) \d+ % evicted"
        tap.ok(re.search(line, text) and "\nOf all misses, " in text, "magpiectl", text)
        metrics = web.ask(cluster.node(1), "GET", "/metrics")[2].decode()
        for name in "misses_per_second{", 'prefix_misses_per_second{prefix="img_",':
            tap.ok(re.search(f'magpie_{re.escape(name)}cause="evicted"}} [1-9]', metrics), name)


def warm_start_does_not_say_never_stored():
    for option in "--data-dir=%s", "--memory-file=%s/memory":
        with tempfile.TemporaryDirectory() as folder:
            for cause in "never_stored", "unknown":
                with Server(HTTP, option % folder) as node, node.conn() as conn:
                    leases = (b"mg %s%d N30\r\n" % (cause.encode(), i) for i in range(2000))
                    conn.ask(b"".join(leases) + b"mn\r\n", b"MN\r\n")
                    shares = web.ask(node, "GET", "/prefixes")[2]["miss_causes"]
                    tap.is_(shares[cause], 1, f"{option}: the misses of leases are {cause}")


if __name__ == "__main__":
    program_exists()
    tap.run([shares_are_within_five_points, hot_keys_stay_within_five_points, nodes_add_up,
             warm_start_does_not_say_never_stored])
