#!/usr/bin/python3
"""Tests pools as a setting of the cluster."""

import json
import os
import pathlib
import signal
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import changes  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from cluster import Cluster, poll  # noqa: E402
from server import program_exists  # noqa: E402

FOLDER = tempfile.TemporaryDirectory()
LARGEST = [f"p{i} " + " ".join(f"prefix={i:03}{k}" + "%FF" * 246 for k in range(4))
           for i in range(256)]


def write(c, indices, *lines):
    """Each node gets the lines in another order, with another comment."""
    for i in indices:
        text = "\n".join([f"# node {i}", *lines[i:], *lines[:i], ""])
        pathlib.Path(FOLDER.name, f"pools{i}").write_text(text)
        if c:
            os.kill(c.node(i).pid, signal.SIGHUP)


def all_have(servers, row, value):
    def has(server):
        with server.conn() as conn:
            return conn.stats(b"pools").get(row) == value
    return poll(lambda: all(map(has, servers)))


def sums_count_each_read_once(c, gateway):
    with gateway.conn() as conn:
        for i in range(30):
            conn.set(b"s:%d" % i, b"v")
        for i in range(40):
            conn.get(b"s:%d" % i)
    for server in gateway, c.node(1):
        for report in (json.loads(changes.succeed(server, "--json", "pools")),
                       web.ask(server, "GET", "/pools")[2]):
            row = report["pools"][1]
            tap.is_([report["nodes"], row["items"], row["hits"], row["misses"]], [3, 60, 30, 10],
                    "the sums have all copies, and each read once")
    changes.says(gateway, 'write level all (prefix "s:")', "explain", "s:1")


def pools_change_once_all_members_have_them():
    write(None, range(3), "s prefix=s: level=all")
    with Cluster(3, pools_file=FOLDER.name + "/pools%d", data_dir=FOLDER.name + "/data%d",
                 http="127.0.0.1:0") as c, c.gateway("--http=127.0.0.1:0") as gateway:
        everyone = [*c.running(), gateway]
        tap.ok(all_have(everyone, "s:options", "prefix=s: level=all"), "a gateway gets the pools")
        sums_count_each_read_once(c, gateway)

        write(c, (0, 1), "s prefix=s:", "lock prefix=lock: level=quorum")
        changes.says(c.node(2), "2 nodes have other pools", "pools")
        changes.says(c.node(2), "pools_file=(digest")
        tap.ok(all_have(everyone, "pools", "2"), "two of three members change nothing")
        write(c, [2], "s prefix=s:", "lock prefix=lock: level=quorum")
        tap.ok(all_have(everyone, "pools", "3"), "the third one does")
        changes.sync(c)
        changes.says(gateway, "write level quorum", "explain", "lock:1")
        tap.is_(gateway.once(b"add lock:1 0 0 1\r\nx\r\n"), b"STORED\r\n", "the new level works")

        write(c, range(3), *LARGEST)
        tap.ok(all_have(everyone, "pools", "257"), "the largest file reaches the gateway too")
        tap.is_(len(web.ask(gateway, "GET", "/pools")[2]["pools"]), 257, "and is shown")
        changes.sync(c)
        c.power_off()
        for i in range(3):
            c.restart(i, pools_file=f"{FOLDER.name}/other" if i == 0 else None)
        c.agree()
        tap.ok(all_have(c.running(), "pools", "257"), "the pools are saved with the ring")


if __name__ == "__main__":
    program_exists()
    pathlib.Path(FOLDER.name, "other").write_text("other prefix=o\n")
    tap.run([pools_change_once_all_members_have_them])
