#!/usr/bin/python3
"""Tests that a suspended node shows in the latencies and the log of the nodes that forward to
it."""

import os
import select
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import run  # noqa: E402
from server import wait_until  # noqa: E402

STANDS = .3  # seconds
KEYS = [b"key-%d" % i for i in range(60)]


def forwarded(conn):
    """The rows of commands that other nodes executed: {name: number}."""
    rows = conn.stats(b"latency")
    return {name.partition(":")[2]: int(value) for name, value in rows.items()
            if name.startswith("forwarded:")}


def suspended_peer_shows_in_latency_and_log(c):
    """Some answers come when it goes on."""
    with c.conn() as conn:
        for _ in range(5):
            conn.ask(b"get " + b" ".join(KEYS) + b"\r\n", b"END\r\n")
        before = forwarded(conn)
        tap.between(before["count"], 5 * len(KEYS) / 5, 5 * len(KEYS),
                    "other nodes are primary of most keys")
        tap.ok(before["p50_us"] < STANDS * 1e6 / 3, "and answer soon", before)
        c.pause(1)
        sent = c.node(0).figure("forwarded")
        conn.send(b"get " + b" ".join(KEYS) + b"\r\n")
        wait_until(lambda: c.node(0).figure("forwarded") > sent)  # the latency counts from here
        tap.is_(select.select([conn.sock], [], [], STANDS)[0], [],
                "nothing arrives while it is suspended")
        c.resume(1)
        conn.until(b"END\r\n")
        after = forwarded(conn)
    tap.ok(after["max_us"] >= STANDS * 1e6 * .9, "the slowest waited for it", after)
    tap.ok(after["p99_us"] >= STANDS * 1e6 * .9, "and so does one of a hundred say", after)
    port = c.node(1).port
    line = 'took longer than slow_log us='
    tap.ok(wait_until(lambda: [row for row in c.node(0).stderr().splitlines()
                               if line in row and 'command="get" key="key-' in row and
                               'node="127.0.0.1:%d"' % port in row]),
           "the log names key and node", c.node(0).stderr())


if __name__ == "__main__":
    run([suspended_peer_shows_in_latency_and_log], slow_log="%dms" % (STANDS * 500),
        gossip_profile="lan")  # no failover within STANDS
