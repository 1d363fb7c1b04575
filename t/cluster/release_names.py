#!/usr/bin/python3
"""Every name that a release offers to programs exists in this build too.

The same questions go to each release and to this build. An answer is a set of names: options,
settings, subcommands, keys of stats, metrics, routes, JSON members or installed files. Numbers and
node IDs inside a name count as one.
"""

import json
import os
import re
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import releases  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from cluster import AGREE, Cluster  # noqa: E402
from server import PROGRAM, exits, wait_until  # noqa: E402

GROUPS = ("", "settings", "items", "slabs", "sizes", "conns", "metrics", "cluster", "ring", "peers",
          "persist", "latency", "hotkeys", "node", "compression", "history")
REQUESTS = [("PUT", "/put", {"key": "web", "value": "x", "ttl": 1000}), ("GET", "/get/web", None),
            ("POST", "/set?key=web&value=y", None), ("GET", "/where/web", None),
            ("DELETE", "/delete/web", None), ("GET", "/get/web", None), ("GET", "/cluster", None),
            ("GET", "/ring", None), ("GET", "/health", None), ("GET", "/health/live", None),
            ("GET", "/stats", None)] + [("GET", "/stats?of=" + group, None) for group in GROUPS[1:]]
SUBCOMMANDS = ("set ctl 1", "get ctl", "incr ctl", "touch ctl 1000", "where ctl", "delete ctl",
               "status", "nodes", "ring", "stats", "stats --all", "sync-status --wait 30",
               "version", "top --count 1")


def general(name):
    """Replaces the parts of a name that differ from run to run."""
    name = re.sub(r"(turn_longest_us[:.])\w+", r"\1#", name)  # a command, if it took a microsecond
    return re.sub(r"\b([0-9a-f]{16}|\d+)\b", "#", name)


def output(*command):
    return subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          check=False, timeout=2 * AGREE).stdout


def members(value, path=""):
    """Yields the path of each member of a JSON value."""
    if isinstance(value, dict):
        for name, inner in value.items():
            yield general("%s.%s" % (path, name))
            yield from members(inner, "%s.%s" % (path, name))
    elif isinstance(value, list):
        for inner in value:
            yield from members(inner, path + "[]")


def options(folder):
    texts = {name: output(os.path.join(folder, name), "--help")
             for name in ("magpied", "magpie-bench")}
    texts["magpiectl"] = output(os.path.join(folder, "magpiectl"), "completion", "bash")
    found = {"%s %s" % (name, word) for name, text in texts.items()
             for word in re.findall(r"(?<![\w-])(--[a-z][\w-]+|-[a-zA-Z](?=,| \|)|-o \w+)",
                                    " ".join(text.split()))}
    verbs = re.search(r"''\) words='([^']*)'", texts["magpiectl"])[1].split()
    return found | {"magpiectl " + verb for verb in verbs}


def is_alias(name):
    """True for an option of magpied that works, although --help shows a newer name."""
    program, _, word = name.partition(" ")
    if program != "magpied" or not word.startswith("--"):
        return False
    return "unrecognized option" not in exits(word + "=1", "--version")[1]


def statistics(node):
    found = set()
    for group in GROUPS:
        answer = node.once(b"stats %s\r\n" % group.encode()).decode()
        found |= {"stats %s: %s" % (group, general(key))
                  for key in re.findall(r"^STAT (\S+)", answer, re.M)}
    return found


def metrics(node):
    """Each family with its type, and each sample with each of its labels."""
    text = web.ask(node, "GET", "/metrics")[2].decode()
    found = set(re.findall(r"^# TYPE (.*)", text, re.M))
    for name, labels in re.findall(r"^(\w+)(\{.*\})? ", text, re.M):
        found |= {name} | {"%s{%s}" % (name, label) for label in re.findall(r'(\w+)="', labels)}
    return found


def routes(node):
    paths = web.ask(node, "GET", "/openapi.json")[2]["paths"]
    return {"%s %s %s" % (method, path, parameter.get("name", ""))
            for path, methods in paths.items() for method, route in methods.items()
            for parameter in [{}] + route.get("parameters", [])}


def http_members(node):
    found = set()
    for method, path, body in REQUESTS:
        status, _, answer = web.ask(node, method, path, body)
        if status == 200 or "?of=" not in path:  # an older release lacks some groups
            found |= set(members(answer, "%s %s status%d " % (method, path, status)))
    return found


def ctl_members(node, folder):
    found = set()
    for words in SUBCOMMANDS:
        text = output(os.path.join(folder, "magpiectl"), "-s", "127.0.0.1:%d" % node.port,
                      "--json", *words.split())
        for line in text.splitlines():
            found |= set(members(json.loads(line), words + " "))
    return found


def files(root):
    """Names each file with its own folder only, since configure may move the folders above."""
    return {os.path.join(os.path.basename(folder), name)
            for folder, _, names in os.walk(root) for name in names}


def names_of(folder, root):
    """Asks the programs in a folder, which run as a cluster of two with disks."""
    with tempfile.TemporaryDirectory(prefix="magpie-names-") as data, \
            Cluster(2, program=os.path.join(folder, "magpied"), data_dir=data + "/%d",
                    http="127.0.0.1:0") as cluster:
        node = cluster.node(0)
        cluster.serves()
        with node.conn() as conn:
            for number in range(100):
                conn.set(b"key%d" % number, b"value")
                conn.get(b"key%d" % number)
        wait_until(lambda: web.status(node, "GET", "/health") == 200, AGREE)
        if folder == os.path.dirname(PROGRAM):  # a release may have had time for its first sample
            wait_until(lambda: b"samples:" in node.once(b"stats history\r\n"), AGREE)
        return {"JSON members of magpiectl": ctl_members(node, folder),
                "JSON members of HTTP": http_members(node),
                "options and subcommands": options(folder),
                "keys of stats": statistics(node),
                "metrics": metrics(node),
                "routes": routes(node),
                "installed files": files(root)}


def released_names_remain():
    build = os.path.dirname(PROGRAM)
    with tempfile.TemporaryDirectory(prefix="magpie-root-") as root:
        releases.run(["make", "install", "DESTDIR=" + root], build)
        now = names_of(build, root)
    for version, commit in releases.RELEASES.items():
        then = names_of(os.path.dirname(releases.magpied(commit)), releases.root_of(commit))
        for what, names in then.items():
            missing = [name for name in sorted(names - now[what]) if not is_alias(name)]
            tap.ok(len(names) >= 10 and not missing,
                   "the %d %s of %s remain" % (len(names), what, version),
                   "missing:\n" + "\n".join(missing))


if __name__ == "__main__":
    for wanted in releases.RELEASES.values():
        releases.root_of(wanted)
    tap.run([released_names_remain])
