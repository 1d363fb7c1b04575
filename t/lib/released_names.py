"""Collects the names that a build offers to programs, and reads those of the releases.

Names are options, settings, commands, subcommands, keys of stats, metrics, routes, JSON members,
alerts, findings, exit codes, capabilities, chart values and installed files. Numbers and node IDs
inside a name count as one.
t/data/names/VERSION.txt has the names that a release has added, below a heading for each kind.
"""

import collections
import contextlib
import json
import os
import pathlib
import re
import subprocess
import tempfile

import captures
import flash_files
import releases
import tenants
import web
from cluster import AGREE, Cluster, free_ports
from regions import Regions
from server import Server, exits, wait_until

FOLDER = pathlib.Path(releases.SOURCE, "t/data/names")
GROUPS = ("", "settings", "items", "slabs", "sizes", "conns", "metrics", "cluster", "ring", "peers",
          "persist", "latency", "hotkeys", "node", "compression", "history", "gateways", "flash",
          "extstore", "sizing", "clients", "slow", "prefixes", "apps", "local", "pools", "totals",
          "findings", "regions")
REQUESTS = [("PUT", "/put", {"key": "web", "value": "x", "ttl": 1000}), ("GET", "/get/web", None),
            ("POST", "/set?key=web&value=y", None), ("GET", "/where/web", None),
            ("DELETE", "/delete/web", None), ("GET", "/get/web", None), ("GET", "/cluster", None),
            ("GET", "/ring", None), ("GET", "/health", None), ("GET", "/health/live", None),
            ("GET", "/stats", None)] + [("GET", "/stats?of=" + group, None) for group in GROUPS[1:]]
SUBCOMMANDS = ("set ctl 1", "get ctl", "incr ctl", "touch ctl 1000", "where ctl", "delete ctl",
               "status", "nodes", "ring", "stats", "stats --all", "sync-status --wait 60",
               "version", "top --count 1")
# These samples appear only after many reads. Their families and documented() stand for them.
ESTIMATES = re.compile(r"magpie_(cluster_)?(sizing_|surviving_|worst_)\S*$")
# These appear only after a delay, a gateway's report or many misses. documented() has their keys.
BY_CHANCE = re.compile(r"\b(delay|client)_\d|\.delay\.|magpie_app_delay_|\.miss_causes[.\[]")
# What later releases have added. FILE is a backup. The keys "web" and "ctl" have just been deleted.
LATER_PATHS = {
    "0.3.0": ["/prefixes"],
    "0.4.0": ["/pools", "/health/ready", "/explain/user:1", "/explain/web", "/explain?key=never",
              "/get?key=user:1&peek=1"],
    "0.5.0": ["/findings"]}
LATER_SUBCOMMANDS = {
    "0.3.0": ["gateways", "prefixes", "keys user:1", "delete --prefix none:", "backup FILE",
              "inspect FILE", "restore FILE", "config get replicas"],
    "0.4.0": ["pools", "explain user:1", "explain ctl", "explain never",
              "delete --prefix none: --no-count"],
    "0.5.0": ["regions"]}
REGION_REQUESTS = [("GET", "/stats?of=regions", None)]
REGION_SUBCOMMANDS = ["regions --wait 60"]
# These run in this order in an empty folder, without a server.
SETUP_SUBCOMMANDS = "init cache 127.0.0.1", "install cache/operator", "install cache/node 127.0.0.1"
# Commands for the exit codes that need no root. They run in an empty folder. SERVER is a node, PORT
# its port, and FREE a port without a server.
EXITS = ("magpied --version", "magpied --no-such-option", "magpied -p abc",
         "magpied -u root -l 127.0.0.1 -p PORT",
         "magpied -u root -l 127.0.0.1 -p FREE --log-file=none/log",
         "magpied -u root -l 127.0.0.1 -p FREE --auth-file=none",
         "magpiectl -s SERVER status", "magpiectl -s SERVER get never",
         "magpiectl -s SERVER no-such-verb", "magpiectl -s 127.0.0.1:FREE get never",
         "magpiectl -s SERVER sync-status --wait 60", "magpiectl config check none",
         "magpiectl init", "magpiectl install none", "magpie-bench --help",
         "magpie-bench --no-such-option", "magpie-bench -s 127.0.0.1:FREE")
SHADOW = "JSON members of shadow"
POOLS = "accounts prefix=user: reserve=10% max=50% users=shop readers=guest\n"


def added_until(version, table):
    """The entries of a table above that a release has."""
    return [entry for first, entries in table.items() if version in releases.since(first)
            for entry in entries]


def general(name):
    """Replaces the parts of a name that differ from run to run."""
    name = re.sub(r"(turn_longest_us[:.])\w+", r"\1#", name)  # a command, if it took a microsecond
    name = re.sub(r"\bslow_\d+", "slow_#", name)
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
    for group in (*GROUPS, "settings all"):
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
    return {name for name in found if not ESTIMATES.match(name)}


def routes(node):
    paths = web.ask(node, "GET", "/openapi.json")[2]["paths"]
    return {"%s %s %s" % (method, path, parameter.get("name", ""))
            for path, methods in paths.items() for method, route in methods.items()
            for parameter in [{}] + route.get("parameters", [])}


def http_members(node, requests):
    found = set()
    for method, path, body in requests:
        status, _, answer = web.ask(node, method, path, body)
        if status == 200 or "?of=" not in path:  # an older release lacks some groups
            found |= set(members(answer, "%s %s status%d " % (method, path, status)))
    return found


def ctl_members(node, folder, subcommands, backup):
    found = set()
    for words in subcommands:
        text = output(os.path.join(folder, "magpiectl"), "-s", "127.0.0.1:%d" % node.port,
                      "--timeout", "60", "--json", *words.replace("FILE", backup).split())
        for line in text.splitlines():
            found |= set(members(json.loads(line), words + " "))
    return found


def setup_members(folder):
    found = set()
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as top:
        for words in SETUP_SUBCOMMANDS:
            text = subprocess.check_output(
                [os.path.join(folder, "magpiectl"), "--json", *words.split()], cwd=top,
                env={"HOME": top, "DESTDIR": top}, timeout=AGREE)
            found |= set(members(json.loads(text), words + " "))
    return found


def migration_members(folder):
    """Returns {kind: names} of takeover, report and shadow. A build may lack the last one."""
    program = os.path.join(folder, "magpied")
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as top, Server(program=program) as old, \
            Cluster(1, program=program) as cluster:
        node, capture = cluster.node(0), pathlib.Path(top, "capture")
        cluster.rest()
        use(old)
        capture.write_bytes(captures.pcap(captures.Flow(40000).whole(b"get user:1\r\n")))
        replayed = ctl_members(node, folder, ["shadow FILE"], str(capture))  # a takeover ends that
        found = ctl_members(node, folder, ["takeover FILE --move true"], "127.0.0.1:%d" % old.port)
        found |= ctl_members(node, folder, ["report FILE"], top + "/report")
        return {"JSON members of takeover and report": found, SHADOW: replayed}


def exit_codes(node, folder):
    """Each command of EXITS with its code."""
    found, free = set(), str(free_ports(1)[0])
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as top:
        for line in EXITS:
            program, *words = (line.replace("SERVER", "127.0.0.1:PORT")
                               .replace("PORT", str(node.port)).replace("FREE", free).split())
            done = subprocess.run([os.path.join(folder, program), *words], cwd=top, check=False,
                                  stdin=subprocess.DEVNULL, capture_output=True, timeout=2 * AGREE)
            found.add("%s: %d" % (line, done.returncode))
    return found


def files(root):
    """Names each file with its own folder only, since configure may move the folders above."""
    return {os.path.join(os.path.basename(folder), name)
            for folder, _, names in os.walk(root) for name in names}


def chart_values(text):
    """The path of each key in the block mappings of a values.yaml."""
    found, path = set(), []
    for indent, key in re.findall(r"^((?:  )*)([\w./-]+):", text, re.M):
        path[len(indent) // 2:] = [key]
        found.add(".".join(path))
    return found


def documented_keys(section):
    """The keys in the first column of a section of doc/statistics.md. A row may list several."""
    return [key for cell in re.findall(r"^\| (`[^`]+`(?:, `[^`]+`)*)", section, re.M)
            for key in re.findall(r"`([^`]+)`", cell)]


def documented(page):
    """All keys and metrics of doc/statistics.md, also those that appear only in rare states. The
    page is generated, and t/system/stats_page.py compares it with a node."""
    found = set()
    for section in page.split("\n## ")[1:]:
        group = section.partition("\n")[0].strip("`")
        found |= {"%s: %s" % (group, key) for key in documented_keys(section)}
        found |= set(re.findall(r"`(magpie_[^`]+)`", section))
    return found


def capabilities(read):
    """Each capability of members with its protocol level, as "CAN_OFFERS = 2"."""
    return set(re.findall(r"^ +(CAN_\w+ = \d+)", read("src/types/member_level.h"), re.M))


def at_rest(folder, root, read):
    """The names that need no server. read() returns the text of a file of the source tree."""
    return {"options and subcommands": options(folder),
            "installed files": files(root),
            "commands": set(re.findall(r"^\| `([A-Za-z_]+)", read("doc/commands.md"), re.M)),
            "documented statistics": documented(read("doc/statistics.md")),
            "alerts and recording rules": set(re.findall(
                r"- (?:alert|record): (\S+)", read("contrib/monitoring/magpie.rules.yml"))),
            "findings": set(re.findall(r"^FINDING\((\w+)", read("src/types/findings.def"), re.M)),
            "capabilities": capabilities(read),
            "chart values": chart_values(read("contrib/helm/magpie/values.yaml"))}


def use(server):
    server.once(b"".join(b"set user:%d 0 0 1\r\nx\r\nget user:%d large:%d\r\n" % (n, n, n % 10)
                         for n in range(100)))


def is_ready(server):
    """True once it serves, and has the first sample of its history. 0.1.0 has no history."""
    history = server.once(b"stats history\r\n")
    return web.status(server, "GET", "/health") == 200 and (b"samples:" in history or
                                                            b"columns" not in history)


def region_names(node, folder):
    """Returns {kind: names} of a node in a region that is in sync."""
    def of_regions(names):
        return {name for name in names if "region" in name}

    return {"keys of stats of a region": of_regions(statistics(node)),
            "metrics of a region": of_regions(metrics(node)),
            "JSON members of a region": http_members(node, REGION_REQUESTS) |
            ctl_members(node, folder, REGION_SUBCOMMANDS, "")}


def apart(folder):
    """Returns {kind: names} of the kinds that 0.5.0 has added. They need servers of their own."""
    with Regions("eu", "us", program=os.path.join(folder, "magpied"), http="127.0.0.1:0") as r:
        node = r["eu"].node(0)
        return {**region_names(node, folder), **migration_members(folder),
                "JSON members of init and install": setup_members(folder),
                "exit codes": exit_codes(node, folder)}


@contextlib.contextmanager
def running(folder, version):
    """Runs the programs of a folder as a cluster of two with disks. If they are of 0.3.0 or later,
    one node has flash, there is a gateway, and most commands count as slow. From 0.4.0 on, there
    is a pool with tenants. From 0.5.0 on, apart() adds its names. Yields a function that uses
    the cluster and returns the names that it shows; sampled ones may take several calls."""
    is_recent, has_pools, has_regions = (version in releases.since(first)
                                         for first in ("0.3.0", "0.4.0", "0.5.0"))
    requests = REQUESTS + [("GET", path, None) for path in added_until(version, LATER_PATHS)]
    subcommands = *SUBCOMMANDS, *added_until(version, LATER_SUBCOMMANDS)
    program, slow = os.path.join(folder, "magpied"), ["--slow-log=100us"] * is_recent
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as data, flash_files.Files() as flash, \
            tenants.files(POOLS) as pools, \
            Cluster(1, "-t", "2", *slow, program=program, env=flash.env, data_dir=data + "/%d",
                    http="127.0.0.1:0", **pools.settings if has_pools else {}) as cluster, \
            contextlib.ExitStack() as stack:
        small = {"flash_path": flash.path + ":48m", "memory_limit": "8m"}
        cluster.add(**small if is_recent else {})
        cluster.agree()
        cluster.serves()
        node = cluster.node(0)
        asked = {node: ""}
        if is_recent:
            gateway = cluster.gateway("--http=127.0.0.1:0", *slow, program=program)
            asked.update({cluster.node(1): "", stack.enter_context(gateway): " of a gateway"})
            flash_files.fill(node, {b"large:%d" % n: flash_files.value(b"%d" % n, 100000)
                                    for n in range(100)}, [cluster.node(1)])
        cluster.rest()
        wait_until(lambda: all(map(is_ready, asked)), AGREE)
        once = apart(folder) if has_regions else {}

        def ask():
            found = collections.defaultdict(set, once)
            for server, suffix in asked.items():
                use(server)
                found["keys of stats" + suffix] |= statistics(server)
                found["metrics" + suffix] |= metrics(server)
            found["routes"] = routes(node)
            found["JSON members of HTTP"] = http_members(node, requests)
            found["JSON members of magpiectl"] = ctl_members(
                node, folder, subcommands, data + "/backup")
            return {kind: {name for name in names if not BY_CHANCE.search(name)}
                    for kind, names in found.items()}

        yield ask


def stored(version):
    """Returns {kind: names} of those that a release has added."""
    found = collections.defaultdict(set)
    for line in (FOLDER / (version + ".txt")).read_text().splitlines():
        if line.startswith("# "):
            names = found[line[2:]]
        elif line:
            names.add(line)
    return found
