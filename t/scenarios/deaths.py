#!/usr/bin/python3
"""A dead member stays visible on every node until it is back, superseded or forgotten."""

import json
import os
import re
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import AGREE, Cluster  # noqa: E402
from server import wait_until  # noqa: E402
from web import ask  # noqa: E402


def all_count(c, dead, name):
    """Waits until stats and metrics of all nodes count so many dead, with no copy missing."""
    def seen():
        return {(n.figure("dead"), n.figure("members") - len(c.running()), n.cluster()["settled"],
                 b"\nmagpie_cluster_dead %d\n" % dead in ask(n, "GET", "/metrics")[2])
                for n in c.running()}

    tap.ok(wait_until(lambda: seen() == {(dead, dead, "yes", True)}, AGREE), name, seen())


def reported(node, name):
    """Checks what an operator sees of one dead member."""
    code, text = node.ctl("sync-status")
    tap.ok(code == 1 and re.search(name + r" is dead for \d+ [sm]", text), "sync-status", text)
    tap.is_(node.ctl("status")[1], re.compile(r".*\ndead +%s for \d+ [sm].*" % name, re.S), "status")
    status = json.loads(node.ctl("status", "--json")[1])
    tap.is_((status["dead"], [m["client"] for m in status["dead_members"]]), (1, [name]), "JSON")
    tap.is_(node.ctl("stats", "--all")[0], 0, "stats --all does not ask it")
    tap.ok(wait_until(lambda: re.search(r"1 of \d members dead.*" + name,
                                        node.stderr().splitlines()[-1])),
           "the last line of the log", node.stderr())


def death_outlasts_replacement():
    """The other nodes have made its copies; its memory is still missing."""
    with Cluster(3, replace_after="1s", http="127.0.0.1:0") as c:
        name, since = "127.0.0.1:%d" % c.client_ports[2], c.node(2).cluster()["self"] + ":since"
        c.kill(2)
        all_count(c, 1, "dead after replace_after")
        reported(c.node(0), name)
        late = c.add(weight=0, join=None)
        c.node(late).ctl("join", "127.0.0.1:%d" % c.cluster_ports[0])
        all_count(c, 1, "a node that joins later, and brings no memory, counts it")
        least = c.node(0).figure(since)
        tap.ok(c.node(late).figure(since) >= max(1, least - 1), "and knows since when")
        reported(c.node(late), name)
        c.leave(1)
        all_count(c, 1, "a node that was stopped is not dead")
        tap.is_(c.node(late).ctl("forget", name), (0, ""), "forget")
        all_count(c, 0, "ends it on all nodes")
        tap.is_(c.node(0).ctl("sync-status", "--wait", str(int(AGREE)))[0], 0, "sync-status is 0")


def new_node_supersedes_a_dead_one():
    """No operator is needed, whichever node is asked."""
    with Cluster(3, replace_after="1s", http="127.0.0.1:0") as c:
        names = ["127.0.0.1:%d" % port for port in c.client_ports[:2]]
        for index in range(2):
            c.kill(index)
            all_count(c, 1, "a death counts")
            c.add()
            all_count(c, 0, "until a new node has joined")
        for node in c.running():
            code, text = node.ctl("sync-status", "--wait", str(int(AGREE)))
            tap.ok(code == 0 and text.startswith("in sync: 3 nodes"), "sync-status", text)
            text = node.ctl("status")[1]
            tap.ok("3 of 3 nodes alive" in text and "\ndead" not in text
                   and re.search(r"\nsuperseded +%s, dead .* and 1 more" % names[1], text),
                   "status", text)
            status = json.loads(node.ctl("status", "--json")[1])
            tap.is_((status["dead"], {m["client"] for m in status["superseded_members"]}),
                    (0, set(names)), "JSON")
            tap.is_(node.ctl("nodes")[1].count(" superseded "), 2, "nodes lists both")
        tap.ok(wait_until(lambda: "no dead members remain" in c.node(2).stderr()), "the log")


if __name__ == "__main__":
    tap.run([death_outlasts_replacement, new_node_supersedes_a_dead_one])
