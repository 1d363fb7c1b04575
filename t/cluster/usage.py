#!/usr/bin/python3
"""Tests the reports on the use of a cache: magpiectl prefixes and top, /prefixes, metrics."""

import json
import os
import re
import socket
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import compressing  # noqa: E402
import flashing  # noqa: E402
import releases  # noqa: E402
import tap  # noqa: E402
import values  # noqa: E402
import web  # noqa: E402
from cluster import AGREE, CTL, Cluster  # noqa: E402
from server import Conn, Server, program_exists, wait_until  # noqa: E402

HOSTILE = b'<b>\x1b\\"x\xff:'
# The prefix, the number of keys, the length of their values and their TTL.
FAMILIES = [
    (b"app:cache:user:", 3000, 20, 0),
    (b":1:views.page.", 800, 300, 900),
    (b"img_", 200, 9000, 900),
    (HOSTILE, 100, 1, 0),
]
KEYS = {"app:cache:user:": 3000, ":1:views.page.": 800, "img_": 200, '<b>%1B\\"x%FF:': 100}
TOTAL = sum(KEYS.values())


def ctl(server, *words):
    """Returns the exit code, the output and the errors of magpiectl."""
    done = subprocess.run(
        [CTL, "-s", f"127.0.0.1:{server.port}", *words],
        check=False,
        capture_output=True,
        text=True,
        timeout=2 * AGREE,
    )
    return done.returncode, done.stdout, done.stderr


def fill(server):
    """Stores all families."""
    with server.conn() as conn:
        for prefix, count, size, ttl in FAMILIES:
            for first in range(0, count, 100):
                for i in range(first, first + 100):
                    conn.send(b"set %s%d 0 %d %d\r\n%s\r\n" % (prefix, i, ttl, size, b"x" * size))
                assert {conn.line() for _ in range(100)} == {b"STORED\r\n"}


def keys_in(rows):
    """Returns the keys by prefix."""
    return {row["prefix"]: row["keys"] for row in rows if row["keys"] > 0}


def prefixes(server):
    """Returns the rows of magpiectl."""
    return json.loads(ctl(server, "prefixes", "--json")[1])


def counts_each_key_once(cluster, gateway):
    """A cluster of this size is counted exactly, as soon as the last write is answered."""
    fill(cluster.node(0))
    rows = prefixes(cluster.node(1))
    tap.is_(keys_in(rows), KEYS, "distinct keys by prefix")
    tap.is_(keys_in(prefixes(gateway)), KEYS, "the same through a gateway")
    tap.is_([rows[0]["prefix"], rows[0]["no_ttl_share"]], ["img_", 0], "the most memory is first")
    tap.between(rows[0]["bytes"] / (200 * 9000), 1, 1.01, "bytes are those of one copy")
    tap.is_(rows[0]["largest"][0]["bytes"], 9000, "with the largest values")
    text = ctl(cluster.node(0), "prefixes")[1]
    tap.ok(re.search(r"^img_ +200 ", text, re.MULTILINE) and "\x1b" not in text, "a table", text)
    for server in cluster.node(2), gateway:
        answer = web.ask(server, "GET", "/prefixes")[2]
        tap.is_([keys_in(answer["prefixes"]), answer["missing"]], [KEYS, []], "/prefixes")
    metrics = "".join(web.ask(n, "GET", "/metrics")[2].decode() for n in cluster.running())
    for label, count in ('"img_"', 200), (r'"<b>%1B\\\"x%FF:"', 100):
        found = re.findall(rf"\nmagpie_prefix_keys{{prefix={re.escape(label)}}} (\d+)", metrics)
        tap.is_(sum(map(int, found)), count, "the metrics of all nodes add up")
    line = f"{TOTAL} distinct keys, {2 * TOTAL} with their copies"
    tap.ok(wait_until(lambda: line in ctl(gateway, "status")[1], AGREE), "status has the total")
    tap.is_(json.loads(ctl(gateway, "status", "--json")[1])["distinct_keys"], TOTAL, "in JSON too")


def top_names_clients_and_keys(cluster):
    """One client sends many commands, and another one reads many bytes."""
    node = cluster.node(0)

    def connect(source):
        return Conn(socket.create_connection(("127.0.0.1", node.port), AGREE, (source, 0)))

    def first(rows, name, by):
        return max(rows, key=lambda row: row[by])[name] if rows else None

    def look():
        for _ in range(20):
            chatty.ask(b"get" + b" app:cache:user:1" * 500 + b"\r\n", b"END\r\n")
            greedy.get(b"video")
        top = json.loads(ctl(cluster.node(1), "top", "--count", "1", "--json")[1])
        return [
            first(top[table], name, by)
            for table, name in (("clients", "address"), ("hot_keys", "key"))
            for by in ("ops_per_second", "bytes_per_second")
        ] == ["127.0.0.2", "127.0.0.3", "app:cache:user:1", "video"]

    with connect("127.0.0.2") as chatty, connect("127.0.0.3") as greedy:
        greedy.set(b"video", bytes(500000))
        tap.ok(wait_until(look, AGREE), "top ranks clients and keys by commands and by bytes")
        ctl(node, "config", "set", "slow_log=100us", "--all")

        def is_listed():
            for _ in range(5):
                greedy.set(b"video", bytes(900000))
                greedy.get(b"video")
            text = ctl(node, "top", "--count", "1")[1]
            return re.search(r"(?s)distinct keys.*127\.0\.0\.3.*SLOW.*\n\w+ +video", text)

        tap.ok(wait_until(is_listed, AGREE), "and shows the last slow commands")
        greedy.ask(b"delete video\r\n")


def follows_a_death_and_a_flush(cluster):
    """The replicas of a dead node's keys count in its place."""
    cluster.kill(2)
    cluster.agree()
    code, out, _ = ctl(cluster.node(0), "prefixes", "--json")
    tap.is_([code, keys_in(json.loads(out))], [0, KEYS], "a dead node leaves no gap")
    ctl(cluster.node(0), "flush")
    tap.is_(prefixes(cluster.node(1)), [], "nothing is left after a flush")


def in_a_cluster():
    """Three nodes and a gateway."""
    with Cluster(3, http="127.0.0.1:0") as cluster:
        cluster.serves()
        ctl(cluster.node(0), "flush")
        cluster.rest()
        with cluster.gateway("--http=127.0.0.1:0") as gateway:
            wait_until(lambda: gateway.cluster().get("ready") == "yes", AGREE)
            tap.guarded(counts_each_key_once, cluster, gateway)
        tap.guarded(top_names_clients_and_keys, cluster)
        tap.guarded(follows_a_death_and_a_flush, cluster)


def standalone_node_and_stats_detail():
    """memcached's counts by prefix are printed as they come."""
    with Server() as node:
        ctl(node, "stats", "detail", "on")
        fill(node)
        tap.is_(keys_in(prefixes(node)), KEYS, "a standalone node")
        code, out, _ = ctl(node, "stats", "detail", "dump")
        tap.ok(code == 0 and "PREFIX app get 0 hit 0 set 3000 del 0\n" in out, "detail dump", out)
        rows = json.loads(ctl(node, "stats", "detail", "dump", "--json")[1])["prefixes"]
        tap.is_([(r["prefix"], r["set"]) for r in rows[:2]], [("app", 3000), ("", 800)], "as JSON")


def http_requests_count_as_a_client():
    with Server("--http", "127.0.0.1:0") as node:
        def is_listed():
            web.ask(node, "GET", "/get/key")
            return b":address http\r\n" in node.once(b"stats clients\r\n")

        tap.ok(wait_until(is_listed), "HTTP is among the clients")


def compressed_values_count_with_both_sizes():
    """19 MiB of items are in 16."""
    with Server("-m", "16") as node:
        if not compressing.is_built_in(node):
            tap.skip("compressed values", "built without libzstd")
            return
        users = values.kind("json").many(0, 78000)
        items = [(b"user:%d" % i, value) for i, value in enumerate(users)]
        compressing.fill(node, items)
        (row,) = prefixes(node)
        plain = sum(len(key) + len(value) for key, value in items) / len(items)
        tap.between(row["bytes"] / row["keys"] / plain, 0.97, 1.03, "bytes are uncompressed")
        tap.ok(row["memory_bytes"] < min(row["bytes"], 16 << 20), "memory is as stored", row)


def values_on_flash_take_little_memory():
    """They still count as bytes of their prefix."""
    with flashing.node() as node, node.conn() as conn:
        flashing.fill(conn, 100)
        rows = prefixes(node)
        plain, memory, flash = (
            sum(row[name] for row in rows) for name in ("bytes", "memory_bytes", "flash_bytes")
        )
        tap.ok(flash > 0 and memory < plain, "some values are on flash", rows)
        tap.between((memory + flash) / plain, 0.9, 1.1, "both tiers add up")


def x_hides_prefixes():
    """Only the number of keys is left."""
    with Server("-X", "--http=127.0.0.1:0") as node:
        fill(node)
        code, out, errors = ctl(node, "prefixes")
        tap.ok(code == 3 and not out and "-X" in errors, "magpiectl says why", errors)
        answer = web.ask(node, "GET", "/prefixes")[2]
        tap.is_(
            [answer["hidden"], answer["prefixes"], answer["distinct_keys"]],
            [True, [], TOTAL],
            "/prefixes",
        )
        tap.ok(b"img_" not in web.ask(node, "GET", "/metrics")[2], "/metrics")


def older_node_makes_the_answer_partial():
    """Beside the last release."""
    old = releases.magpied(releases.LAST)
    with Cluster(1, http="127.0.0.1:0") as cluster:
        cluster.more["program"] = old
        cluster.add(node_id="old")
        cluster.agree()
        cluster.serves()
        node = cluster.node(0)
        fill(node)
        code, out, errors = ctl(node, "prefixes", "--json")
        tap.ok(code == 3 and "1 of 2 nodes\nold: " in errors, "magpiectl names the node", errors)
        tap.between(keys_in(json.loads(out))["app:cache:user:"], 1, 2999, "and shows the rest")
        answer = web.ask(node, "GET", "/prefixes")[2]
        tap.is_(
            [answer["missing"], answer["distinct_keys"]],
            [[{"name": "old", "error": "it runs an older release"}], None],
            "/prefixes",
        )
        text = ctl(node, "top", "--count", "1")[1]
        tap.ok("only 1 of 2 nodes" in text and "1 of 2 servers are too old" in text, "top", text)


program_exists()
tap.run(
    [
        in_a_cluster,
        standalone_node_and_stats_detail,
        http_requests_count_as_a_client,
        compressed_values_count_with_both_sizes,
        values_on_flash_take_little_memory,
        x_hides_prefixes,
        older_node_makes_the_answer_partial,
    ]
)
