#!/usr/bin/python3
"""One link between running nodes is down: stops end, and no output says "in sync".

Arguments name the scenarios to run.
"""

import os
import signal
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from machines import Machines, records, run, write  # noqa: E402
from web import ask  # noqa: E402

NAMED = {"node_id": "node-%d"}


def stop_behind_a_cut(number: int, *lines: str) -> None:
    """Node 0 takes writes that it cannot replicate to node 1, and gets a signal."""
    with Machines(3, **NAMED, drain_timeout="2s") as c:
        c.synced()
        c.cut([0], [1])
        write(c.node(2), records(b"key"))
        began = time.monotonic()
        c.node(0).proc.send_signal(number)
        c.until(lambda: c.node(0).proc.poll() is not None, "the node exits")
        tap.between(time.monotonic() - began, 1.5, 14, "after peer_timeout, and within the limit")
        for line in ("node node-1 lacks writes of this node", *lines):
            tap.ok(line in c.node(0).stderr(), "the log says: " + line, c.node(0).stderr())
        tap.ok("node-2 lacks" not in c.node(0).stderr(), "it does not name the reachable node")


def stop_ends() -> None:
    stop_behind_a_cut(signal.SIGTERM)


def drain_ends() -> None:
    stop_behind_a_cut(signal.SIGUSR1, "did not finish copying within drain_timeout")


def all_outputs_name_the_link() -> None:
    """Each node is asked, also the one whose own links work."""
    down, missing = "node-0 has no link to node-1", "node-0 has writes that are missing on node-1"
    with Machines(3, **NAMED, http="127.0.0.1:0") as c:
        c.synced()
        c.cut([0], [1])
        c.until(lambda: down in c.node(2).ctl("status")[1], "status names the idle link")
        write(c.node(2), records(b"key"))
        for node in c.running():
            c.until(lambda node=node: missing in node.ctl("sync-status")[1],
                    "sync-status names the writes")
            status, said = node.ctl("sync-status")[:2]
            tap.ok(status == 1 and down in said, "sync-status fails and names the link", said)
            tap.ok("not in sync" in node.ctl("status")[1], "status says so")
            tap.is_(ask(node, "GET", "/health")[0], 200, "/health stays 200")
            tap.ok("magpie_cluster_in_sync 0" in str(ask(node, "GET", "/metrics")[2]), "the metric")
        metrics = str(ask(c.node(0), "GET", "/metrics")[2])
        tap.ok('link_fault{peer="node-1",fault="down"} 1' in metrics, "a metric names the peer")
        c.until(lambda: "writes that are missing on node node-1" in c.node(0).stderr(), "logged")
        c.heal()
        c.synced()
        values = records(b"later")
        tap.is_([len(write(node, values)) for node in c.running()], [len(values)] * 3,
                "commands work once the cluster is in sync")
        c.until(lambda: "working link to node node-1 again" in c.node(0).stderr(), "end is logged")
        tap.is_(c.node(0).stderr().count("node node-0 has no link to node node-1"), 1, "only once")


if __name__ == "__main__":
    run([stop_ends, drain_ends, all_outputs_name_the_link], sys.argv[1:])
