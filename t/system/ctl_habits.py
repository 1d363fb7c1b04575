#!/usr/bin/python3
"""magpiectl does what users of similar tools try first, and its help fits a terminal."""

import contextlib
import json
import os
import pty
import re
import subprocess
import sys

sys.dont_write_bytecode = True
TOP = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
sys.path.insert(0, os.path.join(TOP, "t", "lib"))

import tap  # noqa: E402
from cluster import AGREE, CTL, Cluster  # noqa: E402
from server import Server, program_exists  # noqa: E402

DONE, NO, USAGE, FAILED = range(4)
LONG = "sessions-cache-europe-west-%d"


def tool(*words, server="/nonexistent/socket", text=""):
    """Exit code, standard output, standard error."""
    done = subprocess.run([CTL, *words], input=text.encode(), capture_output=True, check=False,
                          timeout=2 * AGREE, env=dict(os.environ, MAGPIE_SERVER=server))
    return done.returncode, done.stdout.decode(), done.stderr.decode()


def of(node):
    """The tool with MAGPIE_SERVER set to a node."""
    return lambda *words, **more: tool("--timeout", "60", *words, server="127.0.0.1:%d" % node.port,
                                       **more)


def help_fits_and_is_complete():
    """Each page leaves room for the command and the next prompt.  The man page has all of it."""
    names = re.search(r"'\) words='(.*)'", tool("completion", "bash")[1])[1].split()
    verbs = [name for name in names if not name.startswith("-")]
    pages = {verb: tool(verb, "--help") for verb in verbs}
    tap.ok(len(verbs) > 30, "there are verbs", verbs)
    tap.is_([verb for verb, (code, out, _) in pages.items() if code != DONE or not re.search(
        r"^(usage: magpiectl|  alias:) %s\b" % verb, out, re.M)], [], "VERB --help explains it")
    tap.is_(tool("help", "put"), pages["set"], "as help VERB does, also for an alias")
    tap.ok("--ttl SECONDS" in pages["set"][1] and "--ttl" not in pages["get"][1],
           "with the verb's own options")
    pages.update(overview=tool("--help"), options=tool("help", "options"))
    tap.is_([name for name, (_, out, _) in pages.items()
             if out.count("\n") > 22 or max(map(len, out.splitlines())) > 80], [], "all pages fit")
    text = "".join(out for _, out, _ in pages.values())
    tap.is_([verb for verb in verbs if "alias: %s\n" % verb not in text and
             not re.search(r" %s[ ,\n]" % verb, pages["overview"][1])], [], "--help has each verb")
    options = set(re.findall(r"^  (?:-., )?(--[a-z][a-z0-9-]+) ", text, re.M))
    with open(os.path.join(TOP, "doc", "man", "magpiectl.1.scd.in")) as file:
        page = file.read()
    tap.ok(len(options) > 25, "there are options", options)
    tap.is_([name for name in verbs + sorted(options) if not re.search(r"\*%s[* ]" % name, page)],
            [], "the man page has each verb and option")


def mistakes_get_a_suggestion():
    """No server is needed for that."""
    for line, said, why in (
            ("stauts", "stauts: no such verb; did you mean status?", "swapped letters"),
            ("help ndoes", "ndoes: no such verb; did you mean nodes?", "after help"),
            ("members", "members: no such verb; did you mean nodes?", "another tool's verb"),
            ("xylophone", "xylophone: no such verb", "nothing is near"),
            ("nodes --jsno", "--jsno: no such option; did you mean --json?", "an option"),
            ("set k v --tll=5", "--tll=5: no such option; did you mean --ttl?", "--ttl, not --tls"),
            ("get k --tll", "--tll: no such option; did you mean --tls?", "get has no --ttl"),
            ("status -p 1", "-p: no such option; did you mean --server HOST:PORT?", "redis-cli's"),
            ("status --port 1", "--port: not an option of status; did you mean --server HOST:PORT?",
             "an option of demo"),
            ("get k --values", "--values: not an option of get", "it implies --dump"),
            ("nodes --json=1", "--json: takes no value", "a value too many"),
            ("nodes -xy", "-x: no such option", "the letter is named, not the verb"),
            ("set k -5", "-5: no such option; write -- before a value with -", "a negative value"),
            ("get", "get: too few words", "a word is missing")):
        code, _, err = tool(*line.split())
        tap.is_((code, err.split("\n")[0]), (USAGE, "magpiectl: " + said), why)


def words_of_other_tools_work():
    """MAGPIE_SERVER, capitals and DEL.  The daemon starts with that variable set."""
    with Server(env={"MAGPIE_SERVER": "/nonexistent/socket"}) as s:
        ctl = of(s)
        tap.is_([ctl("SET", "a", "1"), ctl("GET", "a"), ctl("DEL", "a"), ctl("get", "a")[0]],
                [(DONE, "", ""), (DONE, "1", ""), (DONE, "", ""), NO], "SET, GET, DEL")
        ctl("SET", "a", "1", "ex", "1000")
        tap.between(json.loads(ctl("get", "a", "--json")[1])["ttl"], 800, 1001, "SET with EX")
        tap.is_([ctl("set", "a", "1", *more)[0] for more in (["EX"], ["PX", "5"])], [USAGE] * 2,
                "and nothing else")
        tap.is_(ctl("shell", text="put b 2\nget b\n")[1], "2\n", "a script gets no OK")
        tap.is_(tool("-s", "127.0.0.1:%d" % s.port, "get", "b")[1], "2", "-s wins")
        s.once(b"ms YSBi 1 b\r\nx\r\n")
        tap.is_(ctl("keys"), (DONE, "YSBi (base64)\na\nb\n", ""), "keys of a single node")
        tap.is_(json.loads(ctl("keys", "a", "--json")[1]),
                {"keys": [{"key_base64": "YSBi"}, {"key": "a"}], "more": False}, "as JSON")


def keys_lists_all_nodes(c):
    """Each key once, although it has two replicas."""
    ctl, users = of(c.node(0)), ["user:%d" % i for i in range(150)]
    with c.conn() as conn:
        for key in users + ["list:1"]:
            conn.set(key.encode(), b"x")
    for words in ["user:", "--limit", "0"], ["user:*", "--limit", "150"]:
        tap.is_(ctl("keys", *words), (DONE, "\n".join(users) + "\n", ""), " ".join(words))
    code, out, err = ctl("keys", "user:")
    tap.ok(code == DONE and len(set(out.split())) == out.count("\n") == 100 and
           "more than 100 keys" in err, "100 by default, and a note", (code, out, err))
    tap.is_(json.loads(ctl("keys", "--limit", "1", "--json")[1])["more"], True, "also in JSON")
    tap.is_(ctl("keys", "list*")[1], "list:1\n", "a star makes a reserved word a prefix")
    for verb in "keys", "cluster-keys":
        tap.ok("no cluster_keys" in ctl(verb, "list")[2], verb + " list is about encryption")
    tap.is_(ctl("keys", "rotat"),
            (NO, "", 'magpiectl: no key starts with rotat; did you mean "keys rotate"?\n'), "none")


def remove_node_drains_or_forgets(c):
    """Outside a demo."""
    ctl = of(c.node(0))
    tap.is_(ctl("remove-node", "none")[0], FAILED, "a name that no node has")
    tap.is_(ctl("remove-node", LONG % 2), (DONE, "", ""), "a live node")
    tap.is_(c.node(2).proc.wait(AGREE), 0, "drains and stops")
    c.leave(2)
    c.agree()
    c.kill(1)
    c.agree()
    tap.is_(ctl("remove-node", LONG % 1), (DONE, "", ""), "a dead node")
    tap.ok("in sync: 1 nodes, each key on 1" in ctl("sync-status", "--wait", str(int(AGREE)))[1],
           "is forgotten")


def on_terminal(server, *words):
    """The bytes that the tool writes to a terminal."""
    ours, its = pty.openpty()
    shown = b""
    with subprocess.Popen([CTL, "-s", "127.0.0.1:%d" % server.port, *words], stdout=its):
        os.close(its)
        with contextlib.suppress(OSError):  # the end of the output
            while part := os.read(ours, 4096):
                shown += part
    os.close(ours)
    return shown


def keys_stay_text_on_a_terminal():
    controls = (b"\x1b", b"\x9b", "\u009b".encode(), "\u202e".encode())
    with Server() as s, s.conn() as c:
        c.ask(b"stats detail on\r\n")
        for control in controls:
            c.set(b"odd" + control + b"2J:key", b"x")
        for words in (["keys"], ["stats", "detail", "dump"], ["prefixes"]):
            for form in [], ["--json"]:
                shown = re.sub(rb"\x1b\[[\d;]*m", b"", on_terminal(s, *words, *form))
                tap.ok(b"odd" in shown and not any(control in shown for control in controls),
                       " ".join(words + form), shown)
        listed = json.loads(on_terminal(s, "keys", "--json"))["keys"]
        tap.ok({"key": "odd\u202e2J:key"} in listed, "JSON keeps the key", listed)


def in_a_cluster():
    """One cluster for the functions above."""
    with Cluster(3, node_id=LONG, write_level="all") as c:
        tap.guarded(keys_lists_all_nodes, c)
        tap.guarded(remove_node_drains_or_forgets, c)


program_exists()
tap.run([help_fits_and_is_complete, mistakes_get_a_suggestion, words_of_other_tools_work,
         keys_stay_text_on_a_terminal, in_a_cluster])
