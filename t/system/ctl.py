#!/usr/bin/python3
"""magpiectl with a cluster: what its verbs print, for people and as JSON, and how they exit."""

import base64
import json
import os
import re
import select
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import AGREE, Cluster  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402

CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))
PATIENT = (CTL, "--timeout", "60")
DONE, NO, USAGE, FAILED = range(4)
ALONE = b"this node is not in a cluster (set join or cluster=yes)"


def tool(*words, text=b""):
    """Exit code, standard output, standard error."""
    done = subprocess.run([*PATIENT, *words], input=text, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, timeout=2 * AGREE)
    return done.returncode, done.stdout, done.stderr


def of(c, index=0):
    """The tool for one node of a cluster."""
    return lambda *words, text=b"": tool("-s", "127.0.0.1:%d" % c.client_ports[index], *words,
                                         text=text)


def parsed(answer, name, want=DONE):
    """The JSON of an answer, which is one line."""
    code, out, err = answer
    try:
        value = json.loads(out)
        tap.ok(code == want and out.count(b"\n") == 1, name, answer)
        return value
    except ValueError:
        tap.ok(False, name, (code, out, err))
        return {}


def keys(c):
    """Verbs for single keys."""
    ctl = of(c)
    tap.is_(ctl("put", "n", "41"), (DONE, b"", b""), "put")
    tap.is_([ctl("incr", "n"), ctl("decr", "n", "12")],
            [(DONE, b"42\n", b""), (DONE, b"30\n", b"")], "incr and decr")
    tap.is_([ctl("incr", "none")[0], ctl("touch", "none", "5")[0]], [NO, NO], "of a missing key")
    tap.is_(ctl("touch", "n", "1000")[0], DONE, "touch")
    month = 30 * 24 * 3600
    for words in ("set", "long", "x", "--ttl", str(2 * month)), ("touch", "long", str(3 * month)):
        tap.is_(ctl(*words)[0], DONE, "%s for more than 30 days" % words[0])
        ttl = parsed(ctl("--json", "get", "long"), "is still there").get("ttl", 0)
        tap.between(ttl, int(words[-1]) - 100, int(words[-1]) + 1, "for as long as was said")
    value = parsed(ctl("--json", "get", "n"), "get --json")
    tap.ok(800 <= value.pop("ttl", 0) <= 1000 and int(value.pop("version", 0)) > 0,
           "with its time to live and version", value)
    tap.is_(value, {"key": "n", "value": "30", "flags": 0}, "the rest")
    tap.is_(parsed(ctl("incr", "n", "--json"), "incr --json"), {"key": "n", "value": 31}, "counts")
    tap.is_(parsed(ctl("delete", "n", "--json"), "delete --json"), {"key": "n", "ok": True}, "done")
    code, out, err = ctl("get", "n", "--json")
    tap.ok(code == NO and not out and b"no such key: n" in err, "a missing key is no JSON", out)
    tap.is_(ctl("set", "word", "x")[0], DONE, "a value that is no number")
    tap.is_(ctl("incr", "word")[0], FAILED, "is not counted up")


def any_bytes(c):
    """Keys and values of any bytes."""
    ctl = of(c)
    key, value = b"a b\0\xff", bytes(range(256))
    name = base64.b64encode(key).decode()
    tap.is_(ctl("set", name, "-", "--base64", text=value)[0], DONE, "set --base64")
    tap.is_(c.node(1).once(b"mg %s b v\r\n" % name.encode()), b"VA 256\r\n" + value + b"\r\n",
            "is that key")
    tap.is_(ctl("get", name, "--base64")[1], value, "get --base64")
    found = parsed(ctl("get", name, "--base64", "--json"), "and in JSON")
    tap.is_([base64.b64decode(found.get(n, "")) for n in ("key_base64", "value_base64")],
            [key, value], "all bytes come back")
    tap.is_(parsed(ctl("where", name, "--base64", "--json"), "where --base64").get("key_base64"),
            name, "names it")
    tap.is_(ctl("delete", name, "--base64")[0], DONE, "delete --base64")
    tap.is_(ctl("get", "a b", "--base64")[0], USAGE, "what is no base64")


def views(c):
    """nodes, ring, where, status, stats --all."""
    ctl = of(c)
    clients = {"127.0.0.1:%d" % port for port in c.client_ports}
    rows = c.node(0).cluster()
    nodes = parsed(ctl("nodes", "--json"), "nodes --json")
    tap.is_((nodes.get("self"), nodes.get("cluster")), (rows["self"], True),
            "the queried node is named")
    members = nodes.get("members", [])
    tap.is_(({m["client"] for m in members}, {m["state"] for m in members},
             {m["acts"] for m in members}), (clients, {"alive"}, {True}), "all members")
    tap.between(sum(m["share"] for m in members), 0.999, 1.001, "their shares are everything")
    text = ctl("nodes")[1].decode()
    tap.ok(text.startswith("NODE") and text.count("alive") == 3 and "\033" not in text,
           "nodes is a table, without colours in a pipe", text)
    ring = parsed(ctl("ring", "--json"), "ring --json")
    ranges = ring.get("ranges", [])
    tap.ok(ranges and ranges[0]["first"] == 0 and ranges[-1]["last"] == 4095 and
           all(a["last"] + 1 == b["first"] for a, b in zip(ranges, ranges[1:])),
           "its ranges are the whole ring", ranges[:3])
    below = b" ".join(ctl("ring")[1].splitlines()[4:]).split()
    tap.is_((below[0], below[5], len(below)), (b"epoch", b"voters:", 9),
            "ring is a table, the epoch and three voters")
    where = parsed(ctl("where", "some:key", "--json"), "where --json")
    holders = [h["client"] for h in where.get("holders", [])]
    c.node(0).once(b"set some:key 0 0 1\r\nx\r\n")
    wait_until(lambda: not c.astray([b"some%3Akey"]))  # the reply does not wait for the replica
    held = {"127.0.0.1:%d" % n.port for n in c.running() if b"some%3Akey" in n.held()}
    tap.is_((set(holders), where["acting"]["client"]), (held, holders[0]),
            "the replicas of a key are listed")
    tap.ok(holders[0].encode() in ctl("where", "some:key")[1], "where", holders)
    status = parsed(ctl("status", "--json"), "status --json")
    tap.is_((status.get("pid"), status.get("alive")), (c.node(0).pid, 3), "status of a cluster")
    tap.ok(b"3 of 3 nodes alive" in ctl("status")[1], "status says so too")
    every = parsed(ctl("stats", "--all", "--json"), "stats --all --json").get("nodes", [])
    tap.is_({n["client"]: n["stats"]["pid"] for n in every},
            {"127.0.0.1:%d" % n.port: n.pid for n in c.running()}, "each node's own")
    text = ctl("stats", "--all")[1].decode().splitlines()
    tap.ok(len(text[0].split()) == 4 and any(row.split()[0] == "pid" for row in text[1:]),
           "stats --all is a table with a column for each", text[:3])
    told = parsed(ctl("stats", "cluster", "--json"), "stats cluster --json").get("stats", {})
    tap.is_(told.get(rows["self"], {}).get("state"), "alive", "names with colons nest")
    tap.is_(parsed(ctl("sync-status", "--wait", str(int(AGREE)), "--json"), "sync-status --json"),
            {"in_sync": True, "nodes": 3, "superseded": 0, "replicas": 2, "partial_copies": False,
             "surviving_hits": None, "problems": []}, "in sync")
    tap.is_([ctl("where")[0], ctl("nodes", "x")[0], ctl("get", "k", "--all")[0]], [USAGE] * 3,
            "wrong usage")


def live(c):
    """top and watch, which end by themselves here."""
    ctl = of(c)
    top = subprocess.Popen([*PATIENT, "-s", "127.0.0.1:%d" % c.client_ports[0], "top", "--json"],
                           stdout=subprocess.PIPE, bufsize=0)
    with c.conn() as conn:
        conn.ask(b"set hot 0 0 1\r\nx\r\n")

        def sees_the_load():
            conn.ask(b"get hot\r\n" * 20 + b"mn\r\n", b"MN\r\n")
            return select.select([top.stdout], [], [], 0)[0] and any(
                n.get("ops_per_second") and n.get("hit_ratio") == 1
                for n in json.loads(top.stdout.readline())["nodes"])
        tap.ok(wait_until(sees_the_load), "top --json sees the load")
    top.kill()
    top.communicate()
    code, out, _ = ctl("top", "--count", "2", "--json")
    tap.is_((code, [len(json.loads(line)["nodes"]) for line in out.splitlines()]), (DONE, [3, 3]),
            "top --count 2 --json")
    text = ctl("top", "--count", "1")[1].decode()
    tap.ok(text.count("alive") == 3 and "\033" not in text, "top in a pipe is plain", text)
    key = c.keys_of(0, 1)[0]  # it is written there, and so told there
    watch = subprocess.Popen([*PATIENT, "-s", "127.0.0.1:%d" % c.client_ports[0], "watch",
                              "mutations", "--count", "2", "--json"], stdout=subprocess.PIPE)
    with c.conn() as conn:
        wait_until(lambda: conn.ask(b"set %s 0 0 1\r\nx\r\n" % key) and watch.poll() is not None)
    watch.kill()  # if it has not ended
    events = [json.loads(line) for line in watch.communicate()[0].splitlines()]
    tap.ok(watch.returncode == DONE and len(events) == 2 and
           events[0]["key"] == key.decode() and events[0]["type"] == "item_store",
           "watch mutations --count 2 --json", events)
    tap.is_(ctl("watch", "nonsense")[0], FAILED, "watch of what there is not")


def members(c):
    """join, leave, forget; more of them is in t/cluster/operators.py."""
    ctl = of(c)
    tap.is_(parsed(ctl("join", "127.0.0.1:%d" % c.cluster_ports[1], "--json"), "join --json"),
            {"ok": True}, "is done")
    tap.is_(ctl("join", "a b")[0], USAGE, "an address has no blanks")
    tap.is_(of(c, 2)("leave")[0], DONE, "leave")
    node, c.nodes[2] = c.nodes[2], None
    tap.is_(node.wait(), 0, "the process ends with 0")
    tap.is_(ctl("sync-status", "--wait", str(int(AGREE)))[0], DONE, "the others have its keys")
    top = subprocess.Popen([*PATIENT, "-s", "127.0.0.1:%d" % c.client_ports[1], "top", "--count",
                            str(int(AGREE)), "--json"], stdout=subprocess.PIPE)
    top.stdout.readline()
    c.kill(1)
    dead = any("dead" in [n["state"] for n in json.loads(line)["nodes"]] for line in top.stdout)
    tap.ok(dead and top.poll() is None, "top asks another node when its own dies")
    top.kill()
    top.communicate()
    c.agree()
    report = parsed(ctl("sync-status", "--json"), "sync-status of a cluster that lacks a node", NO)
    dead = "127.0.0.1:%d" % c.client_ports[1]
    tap.is_(report.get("problems"), [{"name": dead, "client": dead, "problem": "is dead"}],
            "the dead node is named")
    code, out, err = ctl("stats", "--all", "--json")
    dead = [n for n in json.loads(out)["nodes"] if "error" in n]
    tap.ok(code == FAILED and len(dead) == 1 and err,
           "stats --all names the node that does not answer", out)
    top = ctl("top", "--count", "1")[1]
    tap.ok(b"dead" in top, "so does top", top)
    tap.is_(ctl("forget", "127.0.0.1:%d" % c.client_ports[1])[0], DONE, "forget")


def alone():
    """A server without a cluster is one node."""
    with Server() as s:
        def ctl(*words):
            return tool("-s", "127.0.0.1:%d" % s.port, *words)
        nodes = parsed(ctl("nodes", "--json"), "nodes of a server that is alone")
        tap.is_((nodes.get("cluster"), [m["state"] for m in nodes.get("members", [])]),
                (False, ["alive"]), "there is one")
        tap.is_([ctl("nodes")[0], ctl("status")[0], ctl("stats", "--all")[0],
                 ctl("top", "--count", "1")[0]], [DONE] * 4, "is shown all the same")
        code, _, err = ctl("ring")
        tap.ok(code == FAILED and ALONE in err, "it has no ring", err)
        for words in ("where", "k"), ("drain",), ("join", "x"), ("forget", "x"):
            code, _, err = ctl(*words)
            tap.ok(code == FAILED and ALONE in err, "nor " + words[0], err)


def config():
    """config check says each error, with its line."""
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "magpie.conf")

        def check(text, *words):
            with open(path, "w") as file:
                file.write(text)
            return tool("config", "check", path, *words)
        tap.is_(check("# fine\nport = 11311\nmemory_limit = 1g\n"), (DONE, b"", b""), "a good file")
        code, out, err = check("port = 70000\n\nmemory_limt = 1g\nthreads = 4\nnonsense\n")
        tap.is_((code, out, [row.split(" ")[0] for row in err.decode().splitlines()]),
                (NO, b"", ["%s:%d:" % (path, line) for line in (1, 3, 5)]), "each error", err)
        code, out, err = check("item_size_max = 64m\n")
        tap.ok(code == NO and err.startswith(path.encode() + b": "), "what does not fit", err)
        code, out, err = check("sasl = yes\nudp_port = 11311\n")
        tap.ok(code == NO and b"Cannot enable UDP" in err, "what a node does not start with", err)
        code, out, err = check("http = foo:bar\n")
        tap.ok(code == NO and b"HOST:PORT" in err, "nor where HTTP is nowhere", err)
        code, out, err = check("tls = yes\n")
        tap.ok(code == NO and b"tls_cert" in err, "nor TLS without a certificate", err)
        code, out, err = check("tls_cert = /nonexistent\n")
        tap.ok(code == DONE and b": warning: tls_cert has no effect" in err,
               "what a node warns of, but for the files that it names", (code, err))
        wrong = parsed(check("port = x\n", "--json"), "config check --json", NO)
        tap.is_((wrong.get("ok"), [e["line"] for e in wrong.get("errors", [])]), (False, [1]),
                "the same")
        tap.is_([tool("config", "check", path + "x")[0], tool("config", "frob", path)[0]],
                [FAILED, USAGE], "no file, no such word")
        tap.is_(tool("config", "check", "-", text=b"port = 1\n")[0], DONE, "standard input")


def config_check_refuses_the_files_that_the_server_refuses():
    """Each row has the settings, the content of the file that they name, and the error."""
    with tempfile.TemporaryDirectory() as folder:
        path, named = (os.path.join(folder, name) for name in ("magpie.conf", "named"))
        tool("keys", "new", named)
        with open(named, "rb") as file:
            keys = file.read()
        shop = tool("keys", "tenant", "shop", named)[1]
        users, node = "auth_file = %s\n", "cluster = yes\ncluster_keys = %s\n"
        member = "join = 127.0.0.1:1\ncluster_keys = %s\n"
        gateway = member + "weight = 0\n"
        for settings, content, error in (
                (users, b"# all\napp:secret\n", b""),
                (users, b"", b"named: the file contains no users"),
                (users, b"app:x\napp secret\n", b"named: line 2 is malformed"),
                (node, keys, b""),
                (node, b"", b"named: "),
                ("cluster_keys = %s\n", b"", b""),
                (node, shop, b"only for a gateway"),
                (member + "witness = yes\n", shop, b"only for a gateway"),
                (gateway + "tenant = shop\n", shop, b""),
                (gateway + "tenant = blog\n", shop, b"tenant is blog, but")):
            for name, text in (path, (settings % named).encode()), (named, content):
                with open(name, "wb") as file:
                    file.write(text)
            code, _, err = tool("config", "check", path)
            tap.ok(code == (NO if error else DONE) and error in err and b"secret" not in err,
                   "%r: %r" % (settings, error), (code, err))
        for settings in users, node:
            code, _, err = tool("config", "check", "-", text=(settings % (named + "x")).encode())
            tap.ok(code == DONE and b"cannot be read" in err, "an unreadable file is a warning", err)


def script():
    """A shell without a terminal: lines in, no prompt, the code of the last failure."""
    with Server() as s:
        def shell(text):
            return tool("-s", "127.0.0.1:%d" % s.port, "shell", text=text)
        tap.is_(shell(b"put a 'hello world'\n\n# a comment\nget a\nget \"a\"\n"),
                (DONE, b"hello world\nhello world\n", b""), "lines are run")
        tap.is_(shell(b"get none\nfrob\nversion\n")[0], USAGE, "the last failure counts")
        tap.is_(shell(b"frob\nget none\nput b 2\n")[0], NO, "whatever came before or behind it")
        for word in b"exit", b"quit":
            code, out, _ = shell(b"get none\n%s\nfrob\n" % word)
            tap.is_((code, out), (NO, b""), "%s ends it" % word.decode())
        tap.is_(shell(b"put c 'x\n")[0], USAGE, "an open quote")
        tap.is_(shell(b"fail-node 1\n")[0], USAGE, "there are no nodes to fail")
        tap.is_(shell(b"shell\n")[0], USAGE, "nor a shell in a shell")
        tap.is_(shell(b"show-nodes\n")[0], DONE, "show-nodes")
        tap.is_(shell(b"-s /nonexistent/socket version\nversion\n")[0], FAILED, "another server")


def completion():
    """What bash and zsh are told."""
    def bash(line):
        words = line.split(" ")
        text = 'source <("%s" completion bash); COMP_WORDS=(%s); COMP_CWORD=%d; _magpiectl; ' \
               'echo "${COMPREPLY[*]}"' % (CTL, " ".join("'%s'" % w for w in words), len(words) - 1)
        done = subprocess.run(["bash", "-c", "compopt() { :; }; " + text], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=AGREE)
        return done.stdout.decode().split()
    tap.is_(bash("magpiectl sync"), ["sync-status"], "a verb")
    tap.is_(bash("magpiectl -s host:1 st"), ["status", "stats"], "behind an option")
    tap.is_(bash("magpiectl get --b"), ["--base64"], "an option of a verb")
    tap.is_(bash("magpiectl stats se"), ["settings"], "a word")
    tap.is_(bash("magpiectl --timeout "), [], "no value of an option")
    tap.is_(tool("completion", "fish")[0], USAGE, "a shell that we do not know")
    tap.ok(tool("completion", "zsh")[1].startswith(b"#compdef magpiectl\n"), "zsh")


def version():
    """The tool's own, without a server."""
    for option in "--version", "-V":
        code, out, err = tool("-s", "/nonexistent/socket", option)
        tap.ok(code == DONE and re.fullmatch(rb"magpiectl \d+\.\d+\.\d+\S*\n", out) and not err,
               option, (out, err))


def main():
    """Every function of this file."""
    program_exists()
    chosen = [f for f in (keys, any_bytes, views, live, members) if tap.is_wanted(f)]

    def in_cluster():
        with Cluster(3) as c:
            for function in chosen:
                tap.guarded(function, c)
    if chosen:
        tap.caught(in_cluster)
    tap.run([alone, config, config_check_refuses_the_files_that_the_server_refuses, script,
             completion, version])


main()
