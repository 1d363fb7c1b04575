#!/usr/bin/python3
"""doc/statistics.md has a row for every key and metric that a node shows, and no other row."""

import os
import re
import sys
import tempfile

sys.dont_write_bytecode = True
TOP = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
sys.path.insert(0, os.path.join(TOP, "t", "lib"))

import compressing  # noqa: E402
import tap  # noqa: E402
import values  # noqa: E402
import web  # noqa: E402
from cluster import Cluster  # noqa: E402
from regions import Regions  # noqa: E402
from released_names import documented_keys  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402

PLACEHOLDERS = {"ID": "[0-9a-f]{16}", "N": r"\d+", "COMMAND": r"\w+", "BOUND": '[^"]+',
                "NAME": '[^"]+', "VERSION": r"[\d.]+", "CAUSE": r"\w+", "POOL": r"[\w.]+",
                "LEVEL": r"\w+", "SUBJECT": ".*", "NAMES": '[^"]+', "ALERT": r"[\w ]*",
                "REGION": r"[\w.-]+", "STATE": r"\w+",
                "KIND": "(get|store|delete|arith|touch|other|forwarded)"}
GROUPS = ("", "cluster", "ring", "peers", "persist", "latency", "hotkeys", "items", "slabs",
          "sizes", "conns", "settings", "node", "history", "compression", "flash", "prefixes",
          "clients", "slow", "sizing", "apps", "totals", "pools", "regions", "extstore")
NEED_TLS = {"ssl_new_sessions", "ssl_handshake_errors", "ssl_proto_errors",
            "time_since_server_cert_refresh"}
NEED_FAULT = {  # t/integration/findings.py
    "problem", "critical_zone", "ID:crashes", "ID:last_crash", "certificate_ends",
    "certificate_begins", "pending_settings", "missing_seeds", "refusal"}
NEED_GATEWAY_OR_DELAY = {  # t/cluster/apps.py
    "client_N:address", "client_N:via", "client_N:rate", "client_N:byte_rate", "delay_N:name",
    "delay_N:cause", "delay_N:longest_us", 'magpie_app_delay_seconds{peer="NAME",cause="CAUSE"}'}
NEED_ZSTD = {"N:compressed_items", "N:ratio", "N:saved_bytes",
             *('magpie_slab_%s{class="N"}' % name for name in (
                 "compressed_items", "compression_ratio", "compression_saved_bytes"))}


def page(name):
    """The text of a page in doc/."""
    with open(os.path.join(TOP, "doc", name)) as file:
        return file.read()


def compare(what, shown, rows, absent):
    """Every name matches a row, and every row that is not absent a name."""
    covered, unused = set(), set()
    for row in rows:
        pattern = re.sub("[A-Z]+", lambda m: PLACEHOLDERS.get(m[0], m[0]), re.escape(row))
        matches = set(filter(re.compile(pattern).fullmatch, shown))
        covered |= matches
        if not matches:
            unused.add(row)
    tap.is_(sorted(shown - covered), [], what + ": every key has a row")
    tap.is_(sorted(unused - absent), [], what + ": every row has a key")


def collect(node, shown):
    """Puts load on a node and adds its keys to shown."""
    with node.conn() as conn:
        for i in range(50):
            conn.set(b"key%d" % i, b"value")

        def has_hot_key():
            for _ in range(200):
                conn.get(b"key0")
            return conn.stats(b"hotkeys")
        if not shown["hotkeys"]:
            wait_until(has_hot_key)

        def has_slow_command():
            conn.set(b"large", bytes(900000))
            return "0:us" in conn.stats(b"slow") and conn.stats(b"clients")
        conn.ask(b"config set slow_log=100us\r\n")
        wait_until(has_slow_command)
        for group in GROUPS[:-1]:
            shown[group] |= set(conn.stats(group.encode()))


def collect_compressed(shown):
    """Adds the keys of a node with compressed items.  Returns its metrics; None without libzstd."""
    with Server("-m", 16, "--http=127.0.0.1:0") as node, node.conn() as conn:
        if not compressing.is_built_in(node):
            return None
        compressing.fill(node, [(b"%d" % i, b"%1000b" % value)
                                for i, value in enumerate(values.kind("json").many(0, 18000))])
        conn.ask(b"config set compression=no\r\n")
        shown["compression"] |= set(conn.stats(b"compression"))
        return web.ask(node, "GET", "/metrics")[2].decode()


def collect_flash(shown):
    """Adds the keys of a node with flash.  Returns its metrics."""
    with tempfile.TemporaryDirectory() as folder, \
            Server("-o", f"ext_path={folder}/flash:64m", "--http=127.0.0.1:0") as node, \
            node.conn() as conn:
        for group in ("", "flash", "extstore", "latency"):
            shown[group] |= set(conn.stats(group.encode()))
        return web.ask(node, "GET", "/metrics")[2].decode()


def collect_survival() -> str:
    """Returns the metrics of a cluster that has measured its hits, and would lose some."""
    def measured() -> str:
        conn.ask(b"get" + b" key" * 1000 + b"\r\n", b"END\r\n")
        metrics = web.ask(cluster.node(0), "GET", "/metrics")[2].decode()
        names = ("cluster_worst_node", 'cluster_sizing_hit_ratio{memory="0.25"}')
        return metrics if all("\nmagpie_" + name in metrics for name in names) else ""

    with Cluster(1, http="127.0.0.1:0", replicas=1) as cluster, cluster.conn() as conn:
        conn.set(b"key", b"value")
        return wait_until(measured)


def collect_regions(shown):
    """Adds the keys of a node that is in sync with another region.  Returns its metrics."""
    with Regions("eu", "us", http="127.0.0.1:0") as r, r["eu"].conn() as conn:
        shown["regions"] |= set(conn.stats(b"regions"))
        return web.ask(r["eu"].node(0), "GET", "/metrics")[2].decode()


def page_matches_running_nodes():
    """A node with optional features on, a cluster node, one with flash, one that compresses."""
    shown = {group: set() for group in GROUPS}
    with tempfile.TemporaryDirectory() as folder, \
            Server("--data-dir", folder, "-U", "-1",
                   "-o", "track_sizes,idle_timeout=600,temporary_ttl=10") as node:
        # The first sample also means that recovery is over, and writes are accepted.
        wait_until(lambda: b"samples:" in node.once(b"stats history\r\n"))
        collect(node, shown)
    with Cluster(2, http="127.0.0.1:0", write_levels="s:=all") as cluster:
        collect(cluster.node(0), shown)
        with cluster.gateway() as gateway, gateway.conn() as conn:
            shown["totals"] |= set(conn.stats(b"totals"))
        with cluster.gateway("--tenant=shop") as gateway, gateway.conn() as conn:
            shown["conns"] |= set(conn.stats(b"conns"))
        metrics = web.ask(cluster.node(0), "GET", "/metrics")[2].decode()
    more = collect_compressed(shown)
    metrics += collect_survival() + collect_flash(shown) + collect_regions(shown) + (more or "")
    absent = NEED_TLS | NEED_GATEWAY_OR_DELAY | NEED_FAULT | (set() if more else NEED_ZSTD)
    text = page("statistics.md")
    sections = dict(part.split("\n", 1) for part in text.split("\n## "))
    shown["settings"] -= set(re.findall(r"^\| `.* `(\w+)` \|$", page("settings.md"), re.M))
    for group in GROUPS:
        title = ("stats " + group).strip()
        compare(title, shown[group], documented_keys(sections[title]), absent)
    cells = re.findall(r"\| (`magpie_[^`]+`(?:, `magpie_[^`]+`)*) \|$", text, re.M)
    compare("/metrics", set(re.findall(r"^magpie_\S+", metrics, re.M)),
            re.findall(r"`([^`]+)`", " ".join(cells)), absent)


program_exists()
tap.run([page_matches_running_nodes])
