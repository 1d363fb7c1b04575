#!/usr/bin/python3
"""Late, outdated and conflicting key files split no cluster, even while nodes restart."""

import os
import signal
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from certs import Authority  # noqa: E402
from cluster import AGREE  # noqa: E402
from keyrings import DONE, ctl, deliver, expect, figures, new_cluster, new_key, path, ring  # noqa: E402
from server import wait_until  # noqa: E402


def files_that_arrive_apart_cause_a_rotation():
    with new_cluster(3) as c, c.gateway("--cluster-keys=" + path(3)) as gateway:
        assert wait_until(lambda: gateway.once(b"set k 0 0 1\r\nv\r\n") == b"STORED\r\n", AGREE)
        nodes, old, new = [*c.nodes, gateway], ring(gateway), new_key("new")
        deliver("new", 3)
        assert gateway.logs("has changed")
        tap.is_(ring(gateway), old, "a gateway waits for the nodes")
        deliver("new", 1)
        expect("the file of one node replaces the key everywhere", nodes, new)
        rivals = new_key("left"), new_key("right")
        deliver("left", 0)
        deliver("right", 2)
        expect("one of two different files wins", nodes, *rivals)
        tap.is_([figures(c, i)["no_key"] for i in range(3)], [0] * 3, "no packet was unreadable")
        tap.is_(c.node(1).stderr().count("has changed"), 1, "a node ignores its own writes")
        tap.ok(wait_until(lambda: b"VALUE" in gateway.once(b"get k\r\n")), "the item is kept")


def locked_out_processes_take_a_corrected_file():
    with new_cluster(2) as c:
        good = ring(c.node(0))
        new_key("node")
        new_key("gateway")
        c.leave(1)
        c.restart(1, cluster_keys=path("node"))
        with c.gateway("--cluster-keys=" + path("gateway")) as gateway:
            deliver(0, "node")
            deliver(0, "gateway")
            c.agree(2)
            expect("both have the cluster's key only", [*c.nodes, gateway], good)


def renewed_peer_certificate_is_loaded():
    ca = Authority()
    first = ca.issue("magpie")
    with new_cluster(1, peer_cert=first.both, peer_ca=ca.cert) as c:
        os.replace(ca.issue("magpie", days=3, age=80).both, first.both)
        tap.ok(c.node(0).logs("peer_cert: certificate expires in"), "its expiry is reported")


def retired_key_needs_sighup():
    with new_cluster(1) as c:
        node, old = c.node(0), ring(c.node(0))
        assert ctl("keys", "rotate", node=node)[0] == DONE
        new = ring(node)
        deliver(1, 0)
        tap.ok(node.logs("has a retired key"), "an old file that is put back at once is refused")
        tap.is_(ring(node), new, "the new key stays")
        node.proc.send_signal(signal.SIGHUP)
        expect("SIGHUP loads it", [node], old)


def rotation_waits_for_a_member_and_survives_a_restart():
    with new_cluster(3, rereplicate_after=0) as c:
        old, new = ring(c.node(0)), new_key("held")
        c.leave(2)
        deliver("held", 0)
        expect("the new key is used while a member is down", c.running(), new + old)
        c.leave(0)
        c.restart(0)
        c.restart(2)
        expect("the restarted node completes the rotation", c.nodes, new)


def only_live_node_keeps_the_old_key():
    with new_cluster(2, rereplicate_after=0) as c:
        old, new = ring(c.node(0)), new_key("alone")
        c.leave(1)
        deliver("alone", 0)
        expect("it has both keys", c.running(), new + old)
        tap.ok(not wait_until(lambda: ring(c.node(0)) == new, 3), "and removes none")
        c.restart(1)
        expect("the other node returns with the old file", c.nodes, new)


def replaced_node_with_only_the_new_key_joins():
    with new_cluster(3, rereplicate_after=0) as c:
        new = new_key("early")
        c.leave(2)
        deliver("early", 2)
        c.restart(2)
        deliver("early", 0)
        deliver("early", 1)
        c.agree(3)
        expect("the rotation completes", c.nodes, new)


if __name__ == "__main__":
    tap.run(
        [
            files_that_arrive_apart_cause_a_rotation,
            locked_out_processes_take_a_corrected_file,
            renewed_peer_certificate_is_loaded,
            retired_key_needs_sighup,
            rotation_waits_for_a_member_and_survives_a_restart,
            only_live_node_keeps_the_old_key,
            replaced_node_with_only_the_new_key_joins,
        ]
    )
