#!/usr/bin/python3
"""Nodes are known by their node_id, and tell their version."""

import json
import os
import re
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from cluster import AGREE, CTL, Cluster  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402

GIVEN = ["cache-10", "cache-9", 'a "b"']
NAMES = ['a_"b"', "cache-9", "cache-10"]  # as they are shown, in their order


def ctl(*words):
    """Exit code and all output."""
    done = subprocess.run([CTL, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          timeout=2 * AGREE, check=False)
    return done.returncode, done.stdout.decode()


def release():
    """The version of this build."""
    return ctl("--version")[1].split()[1]


class Named(Cluster):
    """Each node has its name of GIVEN."""

    def start(self, index, **settings):
        return super().start(index, node_id=GIVEN[index], **settings)


def names_in_magpiectl(c):
    """Every table, as text and as JSON."""
    node = c.node(0)
    for words, member in ((["nodes"], "members"), (["ring"], "nodes"),
                          (["top", "--count", "1"], "nodes"), (["stats", "--all"], "nodes")):
        rows = json.loads(node.ctl("--json", *words)[1])[member]
        tap.is_([row["name"] for row in rows], NAMES, words[0] + " --json has the names, sorted")
        tap.is_(rows[2]["client"], "127.0.0.1:%d" % node.port, "and still the address")
    for verb in "nodes", "ring":
        lines = node.ctl(verb)[1].splitlines()
        tap.is_([line.split()[0] for line in lines[1:4]], NAMES, verb + " shows the names")
        tap.ok(max(map(len, lines)) <= 80, "in 80 columns", lines)
    tap.is_(node.ctl("nodes")[1].count(" %s " % release()), 3, "nodes shows each version")
    text = node.ctl("status")[1]
    tap.ok(", node cache-10\n" in text and " %s on %s\n" % (release(), ", ".join(NAMES)) in text,
           "status names the node, and the nodes of each version", text)
    key = c.keys_of(1, 1)[0].decode()
    text = node.ctl("where", key)[1]
    tap.ok(re.match(r"cache-9 is the primary;.*\n.*\ncache-9 +up +127", text), "where", text)


def names_in_http(c):
    """Members, statistics, keys and metrics."""
    node = c.node(0)
    members = web.ask(node, "GET", "/cluster")[2]["members"]
    tap.is_([(m["name"], m["magpie_version"], m["version"]) for m in members],
            [(name, release(), 1) for name in NAMES], "/cluster; version is still the protocol's")
    for path in "/ring", "/stats?node=all":
        tap.is_([n["name"] for n in web.ask(node, "GET", path)[2]["nodes"]], NAMES, path)
    tap.is_(web.ask(node, "GET", "/stats?node=cache-9")[2]["stats"]["pid"], c.node(1).pid,
            "/stats takes a name")
    where = web.ask(node, "GET", "/where/" + c.keys_of(1, 1)[0].decode())[2]
    tap.is_([where["acting"]["name"], where["holders"][0]["name"], where["holders"][0]["place"]],
            ["cache-9", "cache-9", "up"], "/where")
    line = r'magpie_build_info{node_id="a_\"b\"",version="%s"} 1' % release()
    tap.ok(line in web.ask(c.node(2), "GET", "/metrics")[2].decode().split("\n"),
           "/metrics has name and version, with quotes escaped")


def dead_node_is_named(c):
    """In the log and in reports, and for forget."""
    node, named = c.node(0), "node cache-9 (127.0.0.1:%d) " % c.node(1).port
    tap.ok("is alive" in node.ctl("forget", "cache-9")[1], "forget finds a node by its name")
    began = len(node.stderr())  # at a join, a ring entry may arrive before the node's name
    c.kill(1)
    c.agree()
    tap.ok("cache-9 is dead\n" in node.ctl("sync-status")[1], "sync-status names the dead node")
    tap.ok(re.search(r"^dead +cache-9 for", node.ctl("status")[1], re.M), "so does status")
    tap.is_(node.ctl("forget", "cache-9"), (0, ""), "it is forgotten by its name")
    for line in ("this is node cache-10 of", "cluster: " + named + "declared dead",
                 "request to forget node cache-9\n", "ring: " + named + "removed"):
        tap.ok(wait_until(lambda line=line: line in node.stderr()), line.strip(), node.stderr())
    tap.is_(re.findall(r".*\b[0-9a-f]{16}\b.*", node.stderr()[began:]), [], "no hash in the log")


def cluster_has_names():
    """One cluster for the functions above."""
    with Named(3, "-v", http="127.0.0.1:0") as c:
        for function in names_in_magpiectl, names_in_http, dead_node_is_named:
            tap.guarded(function, c)


def standalone_node_has_a_name():
    """Its node_id, or else its address."""
    for options, name in (["--node-id=solo"], "solo"), ([], "127.0.0.1:%d"):
        with Server("--http=127.0.0.1:0", *options) as s:
            name = name.replace("%d", str(s.port))
            for member in (web.ask(s, "GET", "/cluster")[2]["members"][0], json.loads(
                    ctl("-s", "127.0.0.1:%d" % s.port, "--json", "nodes")[1])["members"][0]):
                tap.is_((member["name"], member["magpie_version"]), (name, release()), name)
            tap.ok(b'magpie_build_info{node_id="%s",' % name.encode() in
                   web.ask(s, "GET", "/metrics")[2], "and in /metrics")


def first_tls_name_counts_for_all_nodes():
    """The nodes advertise addresses.  Their certificate has only a DNS name."""
    certs.program_exists()
    ours, theirs = certs.Authority("Ours"), certs.Authority("Theirs")
    shared = ours.issue("localhost", hosts=())

    def options(cert):
        return "-Z", "-o", "ssl_chain_cert=%s,ssl_key=%s" % (cert.cert, cert.key)

    def ask(c, *words):
        return ctl("-s", "localhost:%d" % c.client_ports[0], "--tls", "--ca", ours.cert, *words)

    with Cluster(2, *options(shared), wait=False) as c:
        tap.ok(wait_until(lambda: "in sync: 2 nodes" in ask(c, "sync-status")[1], AGREE),
               "sync-status", ask(c, "sync-status"))
        tap.is_(ask(c, "stats", "--all")[0], 0, "stats --all")
        tap.ok("2 of 2 nodes answer" in ask(c, "top", "--count", "1")[1], "top")
        for cert, refusal, why in (
                (ours.issue("own.example"), None, "a certificate for the node's own address"),
                (ours.issue("other.example", hosts=()), "mismatch", "one for neither name"),
                (theirs.issue("localhost", hosts=()), "verify failed", "one of another CA"),
                (ours.issue("localhost", hosts=(), days=-1), "expired", "an expired one")):
            c.kill(1)
            c.args = options(cert)
            c.start(1)
            code, text = ask(c, "stats", "detail", "dump", "--all")  # it uses the client ports
            tap.ok(code == 3 and refusal in text if refusal else code == 0, why, text[-300:])


program_exists()
tap.run([cluster_has_names, standalone_node_has_a_name, first_tls_name_counts_for_all_nodes])
