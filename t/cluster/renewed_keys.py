#!/usr/bin/python3
"""Changed key files and peer certificates are loaded without a signal, and split no cluster."""

import os
import shutil
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import sealed  # noqa: E402
import tap  # noqa: E402
from certs import Authority  # noqa: E402
from cluster import AGREE  # noqa: E402
from keyrings import DONE, ctl, figures, new_cluster, path, ring  # noqa: E402
from server import wait_until  # noqa: E402


def new_key(name):
    """Creates a key file.  Returns its IDs, as ring() does."""
    assert ctl("keys", "new", path(name)) == (DONE, "")
    return [f"{sealed.key_id(key):016x}" for key in sealed.keys_in(path(name))]


def deliver(name, index):
    shutil.copy(path(name), path("next"))
    os.replace(path("next"), path(index))


def expect(name, nodes, *choices):
    """Waits until all nodes have the same one of these key rings."""
    wanted = [[keys] * len(nodes) for keys in choices]
    found = wait_until(lambda: [ring(node) for node in nodes] in wanted, AGREE)
    tap.ok(found, name, [(ring(node), node.stderr()) for node in nodes])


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


if __name__ == "__main__":
    tap.run(
        [
            files_that_arrive_apart_cause_a_rotation,
            locked_out_processes_take_a_corrected_file,
            renewed_peer_certificate_is_loaded,
        ]
    )
