#!/usr/bin/python3
"""Tests operator actions on a replicated cluster: nothing is lost.

Nodes are drained, forgotten and restarted in turn, by magpiectl, as doc/operations.md tells it.
"""

import os
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import AGREE, Cluster  # noqa: E402
from server import Server, pattern, wait_until  # noqa: E402

CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))
DONE, NO, USAGE, FAILED = range(4)
KEYS = [b"op-%d" % i for i in range(600)]


def ctl(c, index, *words):
    """Exit code and what it prints, of both kinds."""
    done = subprocess.run([CTL, "-s", "127.0.0.1:%d" % c.client_ports[index], *words],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=2 * AGREE)
    return done.returncode, done.stdout.decode()


def synced(c, index, name):
    """Waits until every node has its copies."""
    code, text = ctl(c, index, "sync-status", "--wait", str(int(AGREE)))
    tap.ok(code == DONE and "in sync: %d nodes" % len(c.running()) in text, name, text)


def fill(c):
    """Stores all keys, a long value among them."""
    with c.conn() as conn:
        for key in KEYS:
            conn.send(b"set %s 0 0 %d noreply\r\n%s\r\n" % (key, len(key), key))
        tap.is_(conn.ask(b"set long 0 0 300000\r\n" + b"x" * 300000 + b"\r\n"), b"STORED\r\n",
                "keys are stored")


def all_there(c, name):
    """Every node finds every key."""
    missing = {}
    for node in c.running():
        with node.conn() as conn:
            lost = [key for key in KEYS if conn.get(key) != key]
            lost += [] if conn.get(b"long") == b"x" * 300000 else [b"long"]
            if lost:
                missing[node.index] = (len(lost), lost[:3])
    tap.ok(not missing, name, missing)


def copies(c):
    """On how many nodes the keys are, as a set."""
    held = [node.held() for node in c.running()]
    return {sum(key in keys for keys in held) for key in KEYS}


def invalid_commands_get_a_reason(c):
    """What is refused is told why, and nothing happens."""
    other = c.node(1).cluster()["self"].encode()
    with c.conn() as conn:
        for line, want in [
                (b"cluster", pattern(rb"CLIENT_ERROR usage: .*\r\n")),
                (b"cluster drain now", pattern(rb"CLIENT_ERROR usage: .*\r\n")),
                (b"cluster forget", pattern(rb"CLIENT_ERROR usage: .*\r\n")),
                (b"cluster forget " + other, b"CLIENT_ERROR the node is alive, drain it\r\n"),
                (b"cluster forget 127.0.0.1:%d" % c.client_ports[0],
                 b"CLIENT_ERROR the node is alive, drain it\r\n"),
                (b"cluster forget 10.1.1.1:1", b"CLIENT_ERROR no such node in the ring\r\n")]:
            tap.is_(conn.ask(line + b"\r\n"), want, line.decode())
    code, text = ctl(c, 0, "forget", "127.0.0.1:%d" % c.client_ports[1])
    tap.ok(code == FAILED and "is alive" in text, "magpiectl forget says so too", text)
    tap.is_(ctl(c, 0, "forget", "a b")[0], USAGE, "a node's name has no blanks")


def rolling_restart_loses_no_key(c):
    """Each node is restarted as soon as all are in sync: the recipe."""
    synced(c, 0, "in sync from the start")
    fill(c)
    for index in range(3):
        synced(c, (index + 1) % 3, "in sync before node %d is restarted" % index)
        tap.is_(c.leave(index), 0, "node %d stops" % index)
        tap.is_(ctl(c, (index + 1) % 3, "sync-status")[0], NO, "that is seen")
        c.restart(index)
    synced(c, 0, "in sync after the last")
    all_there(c, "no key was lost")
    tap.is_(copies(c), {2}, "each is on two nodes")


def forgotten_node_is_rereplicated(c):
    """A node that will not return is forgotten, and the others rebuild its replicas."""
    c.kill(2)
    c.agree()
    code, text = ctl(c, 0, "sync-status")
    tap.ok(code == NO and "127.0.0.1:%d is dead\n" % c.client_ports[2] in text,
           "sync-status names the dead node", text)
    tap.is_(ctl(c, 0, "forget", "127.0.0.1:%d" % c.client_ports[2]), (DONE, ""), "forget")
    synced(c, 1, "in sync without it")
    tap.is_(copies(c), {2}, "each key is on two nodes again")
    tap.is_(len([k for k in c.node(0).cluster() if k.endswith(":client")]), 2,
            "it is removed from the ring")
    c.restart(2)
    c.agree()
    synced(c, 0, "it may join again")
    all_there(c, "all keys are there")


def drained_node_hands_over_and_exits(c):
    """A node that is drained ends by itself, when others have what it held; also if its service
    manager stops it meanwhile, as a container's does."""
    tap.is_(ctl(c, 1, "drain"), (DONE, ""), "drain")
    node, c.nodes[1] = c.nodes[1], None
    tap.is_(node.stop(), 0, "the process ends with 0")
    synced(c, 0, "in sync without it")
    all_there(c, "all keys are there")
    tap.is_(copies(c), {2}, "each is on two nodes")
    c.restart(1)
    c.agree()
    synced(c, 0, "it may join again")


def returning_node_revives_no_flushed_key(c):
    """A node that was away during a flush_all brings no key back."""
    fill(c)
    c.kill(2)
    c.agree()
    tap.is_(c.node(0).once(b"flush_all\r\n"), b"OK\r\n", "those that are there flush")
    c.restart(2)
    c.agree()
    synced(c, 0, "the third is back")
    tap.is_([node.index for node in c.running() if node.once(b"get " + b" ".join(KEYS[:60]) +
                                                              b"\r\n") != b"END\r\n"],
            [], "no node returns a flushed key")


def last_node_is_not_drained(c):
    """The last one that serves does not drain: all would be lost."""
    c.kill(1)
    c.kill(2)
    c.agree()
    tap.is_(c.node(0).once(b"cluster drain\r\n"),
            b"SERVER_ERROR no other node could take over\r\n", "the last one stays")
    tap.is_(c.node(0).once(b"mn\r\n"), b"MN\r\n", "and serves")


def join_merges_two_clusters():
    """Two separate clusters merge when any node is told to join the other, and watchers see it."""
    with Cluster(1) as one, Cluster(1) as other:
        with one.node(0).conn() as watcher:
            watcher.send(b"watch sysevents\r\n")
            tap.is_(watcher.line(), b"OK\r\n", "watch sysevents")
            place = b"127.0.0.1:%d" % other.cluster_ports[0]
            tap.is_(one.node(0).once(b"cluster join %s\r\n" % place), b"OK\r\n", "cluster join")
            tap.ok(wait_until(lambda: one.node(0).cluster()["acting"] == "2"), "both serve")
            its = other.node(0).cluster()["self"].encode()
            missing = {b"member event=joined node=" + its, b"ring node=%s place=up" % its}
            while missing:
                line = watcher.line()
                assert line, "the watcher was left, still missing %s" % missing
                missing -= {word for word in missing if b"type=" + word in line}
            tap.is_(missing, set(), "a watcher sees it join, and serve")


def disabled_or_standalone_commands_are_refused():
    """cluster_commands restricts the commands, and a standalone node refuses them."""
    with Cluster(1, cluster_commands="no") as c:
        tap.is_(c.node(0).once(b"cluster drain\r\n"),
                b"CLIENT_ERROR cluster commands not allowed\r\n", "cluster_commands=no")
    with Server() as s:
        tap.is_(s.once(b"cluster drain\r\n"), b"ERROR\r\n", "as memcached, alone")
        done = subprocess.run([CTL, "-s", "127.0.0.1:%d" % s.port, "sync-status"],
                              stderr=subprocess.PIPE, timeout=AGREE)
        tap.ok(done.returncode == FAILED and b"not in a cluster" in done.stderr,
               "sync-status of a node that is alone", done)


def main():
    """One cluster after the other."""
    def all_of_them():
        with Cluster(3) as c:
            for function in [invalid_commands_get_a_reason, rolling_restart_loses_no_key,
                             forgotten_node_is_rereplicated, drained_node_hands_over_and_exits,
                             returning_node_revives_no_flushed_key, last_node_is_not_drained]:
                tap.guarded(function, c)

    tap.guarded(all_of_them)
    tap.guarded(join_merges_two_clusters)
    tap.guarded(disabled_or_standalone_commands_are_refused)
    tap.done()


if __name__ == "__main__":
    main()
