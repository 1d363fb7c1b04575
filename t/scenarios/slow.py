#!/usr/bin/python3
"""A node that hardly runs stops being a primary, and a busy one does not.

Arguments name the scenarios to run. "soak" runs only on request, for SOAK_SECONDS.
"""

import itertools
import json
import os
import re
import subprocess
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster, Node  # noqa: E402
from machines import Machines, records, run, store  # noqa: E402
from web import ask  # noqa: E402

BENCH = os.path.abspath(os.environ.get("MAGPIEBENCH", "./magpie-bench"))
PHASE = 30  # seconds of one load: three times what a demotion needs


def outputs_name_node_0(peer: Node) -> None:
    named = r"node-0 is demoted for being slow, round trip \d+ ms"
    status, said = peer.ctl("sync-status")
    tap.ok(status == 1 and re.search(named, said), "sync-status fails and names it", said)
    said = peer.ctl("status")[1]
    tap.ok(re.search(named, said) and "not in sync" in said, "so does status", said)
    slow = json.loads(peer.ctl("--json", "status")[1])["slow_members"]
    tap.is_([(m["name"], m["demoted"], m["round_trip"] > 0.02) for m in slow],
            [("node-0", True, True)], "and its JSON")
    metrics = str(ask(peer, "GET", "/metrics")[2])
    tap.ok('slow_node_seconds{peer="node-0",demoted="yes"} 0.' in metrics, "a metric names it")
    for line in (r"node-0 \S+ is slow, round trip \d+ ms", r"node-0 \S+ is demoted"):
        tap.ok(re.search(line, peer.stderr()), "the log says: " + line, peer.stderr())


def slow_node_is_demoted_and_returns_for_a_stop() -> None:
    with Machines(3, node_id="node-%d", http="127.0.0.1:0", write_level="all",
                  gossip_profile="lan") as c:
        c.synced()
        values = store(c.node(1), records(b"before"))
        row = c.node(0).cluster()["self"] + ":slow"
        with c.throttled(0):
            c.until(lambda: all(c.node(i).cluster()[row] == "demoted" for i in (1, 2)), "demoted")
            outputs_name_node_0(c.node(1))
            values.update(store(c.node(2), records(b"before", 100, b"second")))
            c.expect(values, "the other nodes serve all keys", [1, 2])
            tap.is_(c.leave(2), 0, "another node stops")
            tap.ok("takes its keys back although" in c.node(0).stderr(), "the slow one returns")
        c.expect(values, "no key is lost or old")


# -- the soak ----------------------------------------------------------------------------------


def soak_loads(c: Cluster, turn: int) -> dict:
    """Returns {name: [(node, options of magpie-bench)]}."""
    everywhere, one = c.running(), c.node(turn % len(c.nodes))
    hot, large = "--keys 1 --key-size %d" % (10 + turn % 200), "--value-size 100000-900000"
    return {
        "overload": [(n, "--connections 100 --depth 64 --gets 70") for n in everywhere],
        "overload with multigets": [(n, "--connections 50 --depth 8 --multi 50")
                                    for n in everywhere],
        "a hot key": [(n, hot + " --connections 100 --depth 64 --gets 80") for n in everywhere],
        "a hot large value": [(n, hot + " --value-size 500000 --connections 20 --depth 4")
                              for n in everywhere],
        "large values on one node": [(one, large + " --keys 100 --connections 40 --depth 4")],
        "all clients on one node": [(one, "--connections 800 --depth 64 --multi 10")],
    }


def soak_phase(c: Cluster, load: list, seconds: float) -> tuple:
    """Returns the longest round trip, and whether any node was called slow."""
    benches = [subprocess.Popen([BENCH, "-s", "%s:%d" % (node.host, node.port), "--no-prefill",
                                 "--set-on-miss", "--warmup", "0", "--seconds", "%g" % seconds,
                                 *options.split()],
                                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
               for node, options in load]
    longest, is_named = 0.0, False
    try:
        while any(bench.poll() is None for bench in benches):
            for name, value in (row for node in c.running() for row in node.cluster().items()):
                if name.endswith(":round_trip") and value != "-":
                    longest = max(longest, float(value))
                is_named |= name.endswith(":slow") and value != "no"
            time.sleep(1)
    finally:
        for bench in benches:
            bench.kill()
            bench.wait()
    return longest, is_named


def soak() -> None:
    seconds = float(os.environ.get("SOAK_SECONDS", "600"))
    with Cluster(5, "-t", "1", "-m", "64", gossip_profile=None, peer_timeout=None) as c:
        c.rest()
        end, names = time.monotonic() + seconds, list(soak_loads(c, 0))
        for turn in itertools.count():
            if time.monotonic() >= end:
                break
            name, before = names[turn % len(names)], c.stat("cmd_get")
            longest, is_named = soak_phase(c, soak_loads(c, turn)[name],
                                           min(PHASE, seconds / len(names)))
            gets = c.stat("cmd_get") - before
            tap.note("%s: %d gets, round trips up to %.0f ms%s"
                     % (name, gets, 1000 * longest, ", a node is called slow" * is_named))
            tap.ok(gets > 0, name + " has run")
            if not tap.is_(c.total("demotions"), 0, name + " demotes no node",
                           [node.stderr()[-1500:] for node in c.running()]):
                break


if __name__ == "__main__":
    run([soak] if sys.argv[1:] == ["soak"] else [slow_node_is_demoted_and_returns_for_a_stop],
        sys.argv[1:])
