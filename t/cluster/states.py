#!/usr/bin/python3
"""Tests that the tools agree about "in sync", and name a node's state and fullness plainly."""

import fcntl
import json
import os
import pathlib
import re
import struct
import subprocess
import sys
import termios

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import flash_files  # noqa: E402
import pages  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from cluster import AGREE, CTL, Cluster, Node, free_ports  # noqa: E402
from explaining import store  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402


def verdicts(server):
    return {server.ctl("sync-status")[0] == 0, "not in sync" not in server.ctl("status")[1],
            server.cluster()["sync_status"] == "all",
            json.loads(server.ctl("status", "--json")[1])["in_sync"] == "all",
            web.ask(server, "GET", "/cluster")[2]["in_sync"] == "all",
            b"\nmagpie_cluster_in_sync 1" in web.ask(server, "GET", "/metrics")[2]}


def on_terminal(server, *words, columns=0):
    ours, theirs = os.openpty()
    fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("4H", 0, columns, 0, 0))
    subprocess.run([CTL, "-s", f"127.0.0.1:{server.port}", *words], stdout=theirs, check=True,
                   env={**os.environ, "NO_COLOR": "1"})
    os.write(theirs, b"\0")
    text = b""
    while not text.endswith(b"\0"):
        text += os.read(ours, 4096)
    os.close(ours)
    os.close(theirs)
    return text.decode()


def dead_node_outside_the_ring_has_one_verdict():
    with Cluster(3, rereplicate_after="100ms", http="127.0.0.1:0", node_id="n%d") as c, \
            c.gateway("--http=127.0.0.1:0") as gateway:
        c.kill(2)
        c.agree()
        for server in c.node(0), gateway:
            tap.ok(wait_until(server.has_settled, AGREE), "the replicas are back")
            tap.is_(verdicts(server), {False}, "all say no")
            tap.is_(server.cluster()["in_sync"], "all", "programs wait for this row after a death")
            tap.ok("each key is stored on 2 nodes" in server.ctl("status")[1], "status says so")
        text = on_terminal(gateway, "nodes")
        tap.is_(re.findall(r"^n\d +([a-z ]+?) +\d", text, re.M), ["serving", "serving", "dead"],
                "one state on a terminal", text)
        tap.ok("PHASE" not in text and "PHASE" in gateway.ctl("nodes")[1], "three in a pipe")
        for words in ["ring"], ["where", "k"], ["top", "--count=1"]:
            text = on_terminal(gateway, *words)
            tap.ok("serving" in text and "PLACE" not in text, f"{words[0]} has that state", text)
            tap.ok("serving" not in gateway.ctl(*words)[1], "but not in a pipe")
        tap.ok("serving" not in on_terminal(gateway, "where", "k", "--json"), "nor in JSON")
        tap.ok(re.search(r"state +serving", on_terminal(c.node(0), "status")) and
               re.search(r"phase +up", c.node(0).ctl("status")[1]), "status does the same")
        c.node(0).ctl("forget", "n2")
        for server in c.node(0), gateway:
            tap.ok(wait_until(lambda one=server: verdicts(one) == {True}, AGREE), "all say yes")


def states(node):
    """The node's state in each output."""
    return {"status": re.search(r"(?m)^state +(\w+)", node.ctl("status")[1])[1],
            "status on a terminal": re.search(r"(?m)^state +(\w+)", on_terminal(node, "status"))[1],
            "its JSON": json.loads(node.ctl("status", "--json")[1])["summary"],
            "nodes": node.ctl("nodes")[1].splitlines()[1].split()[-1],
            "nodes on a terminal": on_terminal(node, "nodes").splitlines()[1].split()[1],
            "their JSON": json.loads(node.ctl("nodes", "--json")[1])["members"][0]["summary"],
            **{path: web.ask(node, "GET", path)[2]["summary"]
               for path in ("/health", "/health/ready")}}


def isolated_node_is_called_so_everywhere():
    seed, = free_ports(1)
    with Node(0, "--http=127.0.0.1:0", "--node-id=a", f"--join=127.0.0.1:{seed}",
              "--cluster-port=-1") as node:
        tap.ok(wait_until(lambda: set(states(node).values()) == {"isolated"}, AGREE), "isolated",
               states(node))
        answers = [web.ask(node, "GET", path) for path in ("/health", "/health/ready")]
        tap.is_([(code, body["state"]) for code, _, body in answers],
                [(200, "isolated"), (503, "isolated")], "it serves, but is not ready")
        line = rf"(?m)^critical +a: .* from 127.0.0.1:{seed};.*  \[critical: isolated\]$"
        tap.ok(wait_until(lambda: re.search(line, node.ctl("status")[1]), AGREE),
               "the finding has its level, its name and the absent node", node.ctl("status")[1])
        with Node(1, "--node-id=b", "--cluster=yes", f"--cluster-port={seed}"):
            tap.ok(wait_until(lambda: set(states(node).values()) == {"serving"}, AGREE), "serving",
                   states(node))


def terminal_has_plain_words_that_fit():
    with Cluster(3, "-t", "1", node_id="n%d") as c, c.gateway("--node-id=g") as gateway:
        tap.ok(c.node(0).logs("serves, 1 thread\n") and gateway.logs("as a gateway"), "the logs")
        tap.ok(not any("comparing" in node.stderr() for node in c.nodes), "of empty nodes")
        tap.ok(", gateway g" in on_terminal(gateway, "status"), "a gateway is no node")
        c.kill(2)
        c.agree()
        text = on_terminal(c.node(0), "status", columns=60)
        tap.ok(max(map(len, text.splitlines())) <= 60 and "[warning: dead]" in text, "fits", text)
        tap.ok("1 thread\r" in text and "0 stored, memory 0" in text, "plural and nouns", text)
        text = on_terminal(c.node(0), "nodes")
        tap.ok(re.search(r"(?m)^n2 +dead [^%]*$", text), "a dead node has no share", text)


def status_counts_a_node_that_dies_meanwhile():
    with Cluster(3) as c:
        c.pause(2)
        text = c.node(0).ctl("status")[1]
        tap.ok("3 of 3 nodes alive" not in text or "\ndead " not in text, "one answer", text)
        c.resume(2)


def terminal_dashboard_and_manual_have_the_same_states():
    def found(pattern, path):
        return re.findall(pattern, pathlib.Path(pages.TOP, path).read_text())

    tool = found(r'{ "(.+)", "(.+)", "(.+)" }', "src/encoding/member_summary.c")
    page = map(json.loads, found(r'\[".*"\]', "src/admin/page/state.js"))
    words = {True: "yes", False: "no", None: "-"}
    tap.is_([(row, words.get(value, value), text) for row, value, text, _ in page], tool,
            "dashboard")
    table, = found(r"(?s)\n\| state \|(.*?)\n\n", "doc/monitoring.md")
    tap.is_(set(re.findall(r"\n\| (.+?) \|", table)),
            {"serving", "recovering", *(row[2] for row in tool)}, "manual")


def shares(server):
    text = on_terminal(server, "status") + on_terminal(server, "top", "--count=1", "--json")
    return (float(re.search(r"MiB \(([\d.]+) %", text)[1]) / 100,
            float(re.search(r'"used": ?([\d.]+)', text)[1]))


def node_that_evicts_is_full():
    with Server("-m", "8", "--compression=no") as server:
        keys = [b"k%d" % i for i in range(9000)]
        server.once(b"".join(b"set %b 0 0 1000 noreply\r\n%b\r\n" % (k, bytes(1000)) for k in keys))
        tap.is_(shares(server), (1, 1), "status and top say so")
        server.once(b"".join(b"delete %b noreply\r\n" % key for key in keys[::2]))
        tap.between(max(shares(server)), 0.3, 0.7, "until keys are deleted")


def node_that_evicts_from_flash_is_full():
    for size in 1000, 16000:
        with flash_files.Files() as files, \
                Server("-m", 8, "--compression=no", f"--flash-path={files.path}:32m") as server, \
                server.conn() as conn:
            keys = [b"k%d" % i for i in range(50_000_000 // size)]
            store(conn, keys, bytes(size))
            tap.is_(shares(server), (1, 1), f"{size} bytes: also between evictions")
            conn.ask(b"".join(b"delete %b noreply\r\n" % key for key in keys[::2]) + b"mn\r\n")
            tap.between(max(shares(server)), 0.2, 0.7, "until keys are deleted")


if __name__ == "__main__":
    program_exists()
    tap.run([dead_node_outside_the_ring_has_one_verdict, node_that_evicts_is_full,
             node_that_evicts_from_flash_is_full, isolated_node_is_called_so_everywhere,
             terminal_has_plain_words_that_fit, status_counts_a_node_that_dies_meanwhile,
             terminal_dashboard_and_manual_have_the_same_states])
