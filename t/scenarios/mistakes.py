#!/usr/bin/python3
"""A process corrects an operator's likely mistakes, or warns of them when they matter."""

import os
import shutil
import signal
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import compressing  # noqa: E402
import flashing  # noqa: E402
import tap  # noqa: E402
import tenants  # noqa: E402
import values  # noqa: E402
from cluster import CTL, Cluster, Node, free_ports  # noqa: E402
from netns import private_address  # noqa: E402
from server import Server, wait_until  # noqa: E402
from warming import warm  # noqa: E402


def stores(server, key=b"k"):
    """True once the server has stored the key."""
    return wait_until(lambda: server.once(b"set %s 0 0 1\r\nv\r\n" % key) == b"STORED\r\n")


def has(server, key=b"k"):
    """True if the key is a hit."""
    return server.once(b"mg %s s\r\n" % key).startswith(b"HD")


def seed_without_a_port():
    """A gateway prefers its own port, and then tries the default. A node only warns."""
    with private_address() as address:
        if address is None:
            tap.skip("the default port", "no network namespace")
            return
        gateway = "--weight=0", "--join=127.0.0.2", "-p", 11311
        with Server("--cluster=yes", "-p", 11211, host="127.0.0.2") as usual:
            with Server(*gateway) as g:
                tap.ok(stores(g) and has(usual), "a gateway finds the default port", g.stderr())
            with Server("--cluster=yes", "-p", 11311, host="127.0.0.2") as own, \
                    Server(*gateway) as g:
                tap.ok(stores(g, b"own") and has(own, b"own"), "its own port comes first")
            with Server("--join=127.0.0.2", "-p", 11411) as node:
                tap.ok(node.logs("21411; write HOST:21211"), "a node warns", node.stderr())


def gateway_warns_of_its_clients():
    """A chosen cluster_commands causes no warning."""
    with Cluster(1, join=None) as c:
        with c.gateway() as g:
            tap.ok(g.logs("can change the whole cluster"), "the default rights", g.stderr())
        with c.gateway("--cluster-commands=local") as g:
            tap.ok(stores(g) and "auto-discovery" not in g.stderr(), "an ordinary client")
            g.once(b"config get cluster\r\n")
            tap.ok(g.logs("turn its auto-discovery off"), "a client that discovers", g.stderr())
            tap.ok("whole cluster" not in g.stderr(), "chosen rights")


def join_on_a_terminal_can_be_cancelled():
    """Without Ctrl-C it goes on, as a script expects."""
    seed = "127.0.0.1:%d" % free_ports(1)[0]
    with Cluster(1, "-v", join=None) as c:
        node = c.node(0)
        for cancels in True, False:
            ours, theirs = os.openpty()
            with open(ours) as terminal, subprocess.Popen(
                    [CTL, "-s", "127.0.0.1:%d" % node.port, "join", seed], stderr=theirs,
                    preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL)) as tool:
                os.close(theirs)
                tap.ok("the two merge" in terminal.readline(), "it warns")
                if cancels:
                    tool.send_signal(signal.SIGINT)
            tap.is_(tool.returncode != 0, cancels, "it fails only if cancelled")
        node.logs("request to join")
        tap.is_(node.stderr().count("request to join"), 1, "only one request has arrived")


def reload_that_drops_the_cluster_key_warns():
    """A gateway and a node warn while a peer still uses the key."""
    with tempfile.TemporaryDirectory() as folder:
        for name in "old", "new":
            subprocess.run([CTL, "keys", "new", f"{folder}/{name}"], check=True,
                           capture_output=True)
        for name in "0", "1", "gateway":
            shutil.copy(f"{folder}/old", f"{folder}/{name}")
        with Cluster(2, cluster_keys=folder + "/%d") as c, \
                c.gateway(f"--cluster-keys={folder}/gateway") as gateway:
            tap.ok(stores(gateway), "the gateway has the cluster's key")
            for name, server in ("gateway", gateway), ("0", c.node(0)):
                os.rename(shutil.copy(f"{folder}/new", f"{folder}/next"), f"{folder}/{name}")
                server.proc.send_signal(signal.SIGHUP)
                tap.ok(server.logs("has dropped the key"), f"{name} logs it", server.stderr())


def skipped_flash_file_starts_empty():
    """The data directory remembers the run without the file."""
    with tempfile.TemporaryDirectory() as folder:
        plain = "-m", 8, f"--data-dir={folder}/data"
        flash = *plain, "-o", f"ext_path={folder}/flash:64m"
        with Server(*flash) as node, node.conn() as conn:
            stores(node)
            keys = flashing.fill(conn, 100)
        with Server(*plain) as node:
            stores(node)
            node.once(b"".join(b"delete %s\r\n" % key for key in keys))
        with Server(*flash) as node, node.conn() as conn:
            stores(node)
            tap.is_(sum(has(node, key) for key in keys), 0, "no deleted key is back")
            tap.ok(node.logs("has run without the file"), "the log says why", node.stderr())
            keys = flashing.fill(conn, 100)
        with Server(*flash) as node:
            tap.ok(stores(node) and "starts empty" not in node.stderr() and
                   any(has(node, key) for key in keys), "the next restart keeps the file")


def flash_without_a_data_directory_warns():
    """Alone, and in a cluster."""
    with tempfile.TemporaryDirectory() as folder:
        flash = "-m", 8, "-o", f"ext_path={folder}/flash:64m"
        with Server(*flash) as node:
            tap.ok(stores(node) and "reusing" not in node.stderr(), "a new file")
        with Server(*flash) as node:
            tap.ok(node.logs("run flush_all if it is a copy"), "a used file", node.stderr())
        with Server(*flash, "--cluster=yes", "--cluster-port=-1") as node:
            tap.ok(node.logs("a restart of all nodes"), "a cluster node", node.stderr())


def copied_votes_are_ignored():
    """The copy has the path of the original."""
    with tempfile.TemporaryDirectory() as folder, \
            Cluster(3, data_dir=folder + "/%d", replicas=3, write_level="quorum") as c:
        stores(c.node(0))
        wait_until(lambda: os.path.exists(folder + "/0/votes"))
        for is_copy in False, True, False:
            c.leave(0)
            if is_copy:
                shutil.copytree(folder + "/0", folder + "/copy")
                shutil.rmtree(folder + "/0")
                os.rename(folder + "/copy", folder + "/0")
            node = c.restart(0)
            tap.ok(wait_until(lambda n=node: has(n)), "it serves")
            tap.is_("is a copy" in node.stderr(), is_copy, "only a copy loses its votes")
            c.agree()


def warm_from_follows_the_target():
    """The items fit only if they are compressed."""
    with Server("-m", 128) as source, source.conn() as conn:
        for i in range(6000):
            conn.set(b"k%d" % i, values.document(i, 8000))
        with Server("-m", 32) as target:
            target.once(b"delete k1\r\n")
            _, said, err = warm(target, source.port)
            tap.note(str(said))
            tap.is_("slowing down" in err, compressing.is_built_in(target), "it slows down")
            tap.ok("has received 1 deletes" in err, "it warns of deletes", err)
        with Server("-m", 32) as target:
            _, said, err = warm(target, source.port, "--rate", "64m")
            tap.note(str(said))
            tap.ok("slowing" not in err and "deletes" not in err, "--rate overrides", err)


def warm_from_sees_the_nodes_behind_a_gateway():
    """The gateway itself has neither compressed nor received the delete."""
    with Server("-m", 128) as source, source.conn() as conn, \
            Cluster(2, "-m", 32) as c, c.gateway() as g:
        for i in range(6000):
            conn.set(b"k%d" % i, values.document(i, 8000))
        stores(g)
        tap.is_(warm(g, source.port, "--prefix", "k1")[2], "", "no warning while there is room")
        c.node(0).once(b"delete k2\r\n")
        _, said, err = warm(g, source.port)
        tap.note(str(said))
        tap.is_("slowing down" in err, compressing.is_built_in(c.node(0)), "it slows down")
        tap.ok("has received 1 deletes" in err, "it warns of the nodes' deletes", err)


def only_a_failed_node_is_logged_as_lost():
    """A start is logged without -v."""
    with Cluster(4, rereplicate_after="1s", leave_on_stop="no") as c:
        node = c.node(0)
        tap.ok(node.logs(" serves, "), "the start", node.stderr())
        c.leave(3)
        tap.ok(node.logs("re-replicate") and "is lost" not in node.stderr(), "a stop",
               node.stderr())
        c.kill(2)
        tap.ok(node.logs("is lost"), "a crash", node.stderr())


def delayed_flush_of_a_tenant_applies_at_a_stop():
    """Neither a memory file nor a flash file of a standalone node keeps it."""
    for option in "--memory-file=%s/memory", "--flash-path=%s/flash:64m":
        with tenants.files() as f:
            options = *f.options, "--require-login=no", option % f.folder
            with Node(0, *options) as node:
                stores(node, b"shop:1")
                stores(node, b"secret:1")
                tenants.User(node, "shop").say(b"flush_all 1000\r\n")
                node.stop(signal.SIGUSR1)
            with Node(0, *options) as node:
                stores(node)
                tap.is_((has(node, b"shop:1"), has(node, b"secret:1")), (False, True), option)


if __name__ == "__main__":
    tap.run([seed_without_a_port, gateway_warns_of_its_clients,
             join_on_a_terminal_can_be_cancelled, reload_that_drops_the_cluster_key_warns,
             skipped_flash_file_starts_empty, flash_without_a_data_directory_warns,
             copied_votes_are_ignored, warm_from_follows_the_target,
             warm_from_sees_the_nodes_behind_a_gateway,
             only_a_failed_node_is_logged_as_lost, delayed_flush_of_a_tenant_applies_at_a_stop])
