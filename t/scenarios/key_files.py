#!/usr/bin/python3
"""Tests key files that change, cannot be written or are wrong, and the rollout of encryption."""

import base64
import json
import os
import shutil
import signal
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import sealed  # noqa: E402
import tap  # noqa: E402
from cluster import AGREE, Cluster  # noqa: E402
from core import dumped  # noqa: E402
from keyrings import DONE, FAILED, NO, ctl, figures, new_cluster, path, ring  # noqa: E402
from server import SANITIZED, Server, wait_until  # noqa: E402


def exposed_port_without_keys_warns():
    """The warning depends on the address that the cluster port binds, not on the advertised one."""
    for listen, want in (("0.0.0.0", True), ("127.0.0.1", False)):
        with Server("-v", "-l", listen, "--host=127.0.0.1", "--cluster=yes",
                    "--cluster-port=-1") as s:
            wait_until(lambda: " serves, " in s.stderr())
            tap.is_("can read and change all data" in s.stderr(), want,
                    "without keys, at %s: the log %s" % (listen, "warns" if want else "is silent"))


def unwritable_key_file_is_reported():
    """A node with a full disk or a read-only folder is named: it could not rejoin after a
    restart."""
    with new_cluster(3) as c:
        place, old = "127.0.0.1:%d" % c.client_ports[2], ring(c.node(0))[0]
        os.makedirs(path("2.new/full"))  # where the new file is written first
        code, text = ctl("keys", "rotate", node=c.node(0))
        tap.ok(code == FAILED and place + " cannot write its key file" in text,
               "rotate names the node that cannot save the new key", text)
        tap.ok(old in ring(c.node(0)), "and removes none", ring(c.node(0)))
        text = ctl("keys", "list", node=c.node(0))[1]
        tap.is_([line.split()[0] for line in text.splitlines()
                 if "cannot write its key file" in line], [place], "so does keys list")
        tap.ok(c.node(2).logs("/2: File exists; "), "so does that node's log", c.node(2).stderr())
        tap.is_(json.loads(ctl("--json", "keys", "list", node=c.node(1))[1])["unsaved"], [place],
                "and keys list, anywhere")
        with c.conn(2) as conn:
            tap.is_(conn.stats(b"node").get("unsaved_settings"), "cluster_keys", "and stats node")
        shutil.rmtree(path("2.new"))
        c.node(2).proc.send_signal(signal.SIGHUP)
        tap.ok(wait_until(lambda: "cannot write" not in ctl("keys", "list", node=c.node(0))[1],
                          AGREE), "until there is room, and a HUP")
        tap.is_(["%016x" % sealed.key_id(key) for key in sealed.keys_in(path(2))], ring(c.node(0)),
                "then its file has the key")
        with c.conn(2) as conn:
            tap.ok(wait_until(lambda: "unsaved_settings" not in conn.stats(b"node")), "saved")


def node_down_during_rotation_rejoins():
    """A host is down during a key rotation, long enough to be removed from the ring."""
    with new_cluster(3, auto_forget="5s") as c:
        old = ring(c.node(0))[0]
        name = "127.0.0.1:%d" % c.client_ports[2]
        c.kill(2)
        code, text = ctl("keys", "rotate", "--wait", "60", node=c.node(0))
        tap.ok(code == FAILED and "waiting: %s has different keys\n" % name in text and
               "%s has different keys and is down" % name in text, "rotate names the node", text)
        tap.ok(old in ring(c.node(0)), "the key that it knows is kept", ring(c.node(0)))
        c.restart(2)
        c.agree(3)
        tap.is_(len(ring(c.node(2))), 2, "with it the machine finds back")


def key_added_to_one_file_spreads():
    """An operator writes a key into the file of one node, and all have it."""
    with new_cluster(3) as c:
        assert ctl("keys", "new", path("more")) == (DONE, "")
        with open(path("more")) as more, open(path(1), "a") as out:
            out.write(more.read())
        c.node(1).proc.send_signal(signal.SIGHUP)
        tap.ok(wait_until(lambda: {len(ring(node)) for node in c.running()} == {2}, AGREE),
               "SIGHUP reads it, and it spreads", [ring(node) for node in c.running()])
        with open(path(2), "w") as out:
            out.write("nonsense\n")
        c.node(2).proc.send_signal(signal.SIGHUP)
        tap.ok(wait_until(lambda: "keeping the previous keys" in c.node(2).stderr(), AGREE),
               "nonsense changes nothing", c.node(2).stderr())
        tap.is_(len(ring(c.node(2))), 2, "it has its keys")


def looks_up(node, count):
    """How many of the keys are found through a node."""
    with node.conn() as c:
        return sum(c.get(b"k%d" % i) == b"value" for i in range(count))


def locked_out_nodes_keep_their_data():
    """Each node gets a different new key by mistake, and none loses data."""
    with new_cluster(3, data_dir=path("data-%d")) as c:
        good = path("good")
        shutil.copy(path(0), good)
        with c.conn() as conn:
            for i in range(40):
                conn.set(b"k%d" % i, b"value")
        for mistake in True, False:
            for node in c.nodes:  # together
                node.proc.send_signal(signal.SIGTERM)
            wait_until(lambda: all(node.proc.poll() is not None for node in c.nodes), AGREE)
            tap.is_([c.leave(index) for index in range(3)], [0, 0, 0], "all are stopped")
            for index in range(3):
                os.remove(path(index))
                if mistake:
                    assert ctl("keys", "new", path(index)) == (DONE, "")
                else:
                    shutil.copy(good, path(index))
                c.restart(index)
            if mistake:
                for node in c.nodes:
                    tap.ok(wait_until(lambda n=node: "none of this node's keys (cluster_keys), or "
                                      "another cluster_name; waiting without" in n.stderr(), AGREE),
                           "node %d says that it waits, and why" % node.index, node.stderr())
                    tap.ok(wait_until(lambda n=node: ctl("sync-status", node=n)[0] == NO, AGREE),
                           "... and that it is not in sync", ctl("sync-status", node=node))
                    tap.is_(node.once(b"set k1 0 0 1\r\nx\r\n")[:12], b"SERVER_ERROR",
                            "... and takes nothing")
        c.agree(3)
        tap.is_([looks_up(node, 40) for node in c.nodes], [40, 40, 40],
                "with a common key they have all that they had")
        c.leave(1)
        assert ctl("keys", "new", path("wrong")) == (DONE, "")
        c.restart(1, cluster_keys=path("wrong"))
        tap.ok(wait_until(lambda: ctl("sync-status", node=c.node(1))[0] == NO, AGREE),
               "one of them with a wrong key is not in sync", ctl("sync-status", node=c.node(1)))
        os.remove(path("wrong"))
        shutil.copy(good, path("wrong"))
        c.node(1).proc.send_signal(signal.SIGHUP)
        c.agree(3)
        tap.is_(looks_up(c.node(1), 40), 40, "it joins when its file is corrected and reloaded")


def node_with_keys_waits_among_plaintext_nodes():
    """Keys are added to a running cluster in one step. A node with keys waits for the nodes
    without, and takes no keys over from them."""
    with Cluster(2) as c:
        with c.conn() as conn:
            conn.set(b"kept", b"value")
        assert ctl("keys", "new", path("sudden")) == (DONE, "")
        c.leave(1)
        c.restart(1, cluster_keys=path("sudden"))
        tap.ok(wait_until(lambda: "waiting without serving" in c.node(1).stderr(), AGREE),
               "a node with keys waits among others without", c.node(1).stderr())
        c.leave(1)
        c.restart(1)
        c.agree(2)
        tap.is_(c.node(1).once(b"get kept\r\n"), b"VALUE kept 0 5\r\nvalue\r\nEND\r\n",
                "without them it is back")


def in_core(node, keys):
    """Where a core file of the node would have one of the keys, or most of it."""
    forms = [form for key in keys for form in (key[16:], base64.b64encode(key)[20:])]
    return [name for name, text in dumped(node.pid) if any(form in text for form in forms)]


def core_files_contain_no_keys():
    """However keys came to a node, no core file has them."""
    if SANITIZED:  # it keeps what was freed
        return
    if os.geteuid() != 0:
        tap.skip("keys in core files", "only root can look")
        return
    with new_cluster(3) as c:
        known = set(sealed.keys_in(path(0)))
        for index in range(3):
            assert ctl("keys", "new", path("more%d" % index)) == (DONE, "")
            with open(path("more%d" % index)) as more, open(path(index), "a") as out:
                out.write(more.read())
            c.node(index).proc.send_signal(signal.SIGHUP)
            assert wait_until(lambda size=2 + index: {len(ring(n)) for n in c.running()} == {size})
        known |= set(sealed.keys_in(path(0)))
        for node in c.running():
            assert ctl("keys", "rotate", node=node)[0] == DONE
            known |= set(sealed.keys_in(path(0)))
        tap.is_(len(known), 7, "seven keys came and went")
        for node in c.running():  # what is being said or written just now has them
            tap.ok(wait_until(lambda node=node: not in_core(node, known), AGREE),
                   "node %d has none where others could find it" % node.index,
                   in_core(node, known))


def encryption_is_enabled_by_restarts():
    """Restarts enable encryption in a running cluster; no node is declared dead."""
    with Cluster(3) as c:
        assert ctl("keys", "new", path("on")) == (DONE, "")
        with c.conn() as conn:
            conn.set(b"kept", b"value")
        for index in range(3):
            shutil.copy(path("on"), path(index))
        for step in "accept", "prefer", "require":
            for index in range(3):
                tap.ok(wait_until(lambda: ctl("sync-status", node=c.running()[0])[0] == DONE,
                                  AGREE), "in sync before node %d has %s" % (index, step))
                c.leave(index)
                c.restart(index, cluster_keys=path(index), cluster_encrypt=step)
                c.agree(3)
            open_still = step != "require"
            said = ctl("keys", "list", node=c.node(0))[1], c.node(0).stderr()
            tap.is_(["cluster_encrypt=" + step in text for text in said], [open_still] * 2,
                    "keys list and the log %s of %s" % ("warn" if open_still else "say nothing",
                                                        step), said)
        with c.conn() as conn:
            tap.is_(conn.get(b"kept"), b"value", "the data is there")
        tap.is_([sum(figures(c, i).values()) for i in range(3)], [0, 0, 0], "nothing was refused")


if __name__ == "__main__":
    tap.run([exposed_port_without_keys_warns, unwritable_key_file_is_reported,
             node_down_during_rotation_rejoins, key_added_to_one_file_spreads,
             locked_out_nodes_keep_their_data, node_with_keys_waits_among_plaintext_nodes,
             core_files_contain_no_keys, encryption_is_enabled_by_restarts])
