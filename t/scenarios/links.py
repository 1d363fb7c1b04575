#!/usr/bin/python3
"""Links between running nodes fail: they are reported, a node without any is out, and stops end.

Arguments name the scenarios to run.
"""

import os
import re
import signal
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from machines import Machines, read, records, run, store, write  # noqa: E402
from web import ask  # noqa: E402

NAMED = {"node_id": "node-%d"}


def stop_behind_a_cut(number: int, *lines: str) -> None:
    """Node 0 takes writes that it cannot replicate to node 1, and gets a signal."""
    with Machines(3, **NAMED, drain_timeout="2s", peer_timeout="5s") as c:
        c.synced()
        c.cut([0], [1], relays=False)
        write(c.node(2), records(b"key"))
        began = time.monotonic()
        c.node(0).proc.send_signal(number)
        c.until(lambda: c.node(0).proc.poll() is not None, "the node exits")
        tap.ok(time.monotonic() - began >= 1.5, "it has waited for the replica")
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
        c.cut([0], [1], relays=False)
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


def frames_in_a_frozen_relay_are_not_executed() -> None:
    """Node 2 holds writes that have failed, and passes them on after later ones."""
    with Machines(3, **NAMED, peer_timeout="3s") as c:
        c.synced()
        keys = [key for key, owner in c.owners(list(records(b"key", 60))).items() if owner == 1]
        c.cut([0], [1], udp=True)
        c.all_store([0], dict.fromkeys(keys, b"first"))
        with c.node(0).conn() as conn:
            conn.set(keys[0], b"first")
            c.pause(2)
            conn.send(b"".join(b"set %s 0 0 4\r\nheld\r\n" % key for key in keys))
            tap.ok(b"STORED\r\n" not in [conn.line() for _ in keys], "the held writes fail")
            c.heal()
            c.until(lambda: all(conn.set(key, b"last").startswith(b"STORED") for key in keys),
                    "the direct link works")
        c.resume(2)
        c.synced()
        tap.ok(b"held" not in read(c.node(1), keys).values(), "no held write is executed")


def node_without_tcp_is_out() -> None:
    with Machines(3, **NAMED, write_level="all", http="127.0.0.1:0") as c:
        c.synced()
        c.cut([0, 1], [2], udp=True)
        values = records(b"key")
        c.all_store([0, 1], values)
        c.until(lambda: "most nodes cannot use the data links" in c.node(2).stderr(), "it knows")
        tap.ok(re.search(r"node-2 \S+ declared dead by most nodes", c.node(0).stderr()),
               "the log names it")
        tap.is_(c.node(0).ctl("status")[1].count("check TCP on its cluster port"), 1, "status too")
        tap.is_(write(c.node(2), records(b"own", 20)), {}, "it acknowledges no write")
        c.until(lambda: ask(c.node(2), "GET", "/health")[0] == 503, "its /health fails")
        tap.ok("is back" not in c.node(0).stderr(), "it stays out")
        c.heal()
        c.synced()
        c.expect(values, "it returns with all keys")


def one_of_two_nodes_behind_a_firewall_is_out() -> None:
    with Machines(2, **NAMED, write_level="all") as c:
        c.synced()
        values = store(c.node(0), records(b"key"))
        c.block_tcp(0, 1)
        c.until(lambda: "most nodes cannot use the data links" in c.node(1).stderr(), "it knows")
        values.update(records(b"new"))
        c.all_store([0], values)
        tap.ok("cannot use the data links" not in c.node(0).stderr(), "the other node stays")
        c.heal()
        c.synced()
        c.expect(values, "it returns with all keys")


def one_of_two_nodes_without_tcp_between_them_is_out() -> None:
    def out() -> list[int]:
        return [i for i in (0, 1) if "cannot use the data links" in c.node(i).stderr()]

    with Machines(2, **NAMED, write_level="all", peer_timeout="3s") as c:
        c.synced()
        values = store(c.node(0), records(b"key"))
        c.cut([0], [1], udp=True)
        c.until(out, "a node gives way")
        values.update(records(b"new"))
        c.all_store([1 - out()[0]], values)
        c.heal()
        c.synced()
        tap.is_(len(out()), 1, "the other node has stayed")
        c.expect(values, "it returns with all keys")


def node_with_a_wrong_address_is_out() -> None:
    """It reaches all nodes, so it refutes every suspicion.  A cloned machine is like that."""
    with Machines(3, **NAMED, write_level="all", replicas=3, http="127.0.0.1:0",
                  gossip_profile="lan", peer_timeout="5s") as c:
        c.synced()
        c.kill(2)
        c.start(2, host="127.0.0.3")
        c.until(lambda: "most nodes cannot use the data links" in c.node(2).stderr(), "it knows")
        values = records(b"key")
        c.all_store([0, 1], values)
        c.until(lambda: "its setting host" in c.node(0).ctl("status")[1], "status names the cause")
        c.until(lambda: ask(c.node(2), "GET", "/health")[0] == 503, "its /health fails")
        c.kill(2)
        c.start(2)
        c.synced()
        c.expect(values, "it returns with the right address")


def frozen_seed_is_no_wrong_port() -> None:
    with Machines(2, **NAMED) as c:
        c.synced()
        c.pause(0)
        c.kill(1)
        c.start(1)
        c.until(lambda: "does not answer (the node is frozen" in c.node(1).stderr(), "logged")
        tap.ok("not a cluster port" not in c.node(1).stderr(), "the port is not blamed")
        c.resume(0)


if __name__ == "__main__":
    run([stop_ends, drain_ends, all_outputs_name_the_link,
         frames_in_a_frozen_relay_are_not_executed, node_without_tcp_is_out,
         one_of_two_nodes_behind_a_firewall_is_out,
         one_of_two_nodes_without_tcp_between_them_is_out, node_with_a_wrong_address_is_out,
         frozen_seed_is_no_wrong_port], sys.argv[1:])
