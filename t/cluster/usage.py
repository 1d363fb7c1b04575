#!/usr/bin/python3
"""Tests the reports on the use of a cache: magpiectl prefixes and top, /prefixes, metrics."""

import json
import os
import re
import socket
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import flashing  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from cluster import AGREE, Cluster  # noqa: E402
from prefix_reports import KEYS, TOTAL, ctl, fill, keys_in, prefixes  # noqa: E402
from server import Conn, Server, program_exists, wait_until  # noqa: E402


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
        text = ctl(node, "top", "--count", "1")[1]
        tap.ok(re.search(r"(?s)distinct keys.*127\.0\.0\.3", text), "also as text", text)
        greedy.ask(b"delete video\r\n")


def top_shows_slow_commands():
    """The slowest of a minute lead the list, so this cluster gets no other load."""
    with Cluster(2) as cluster, cluster.conn() as conn:
        cluster.rest()
        ctl(cluster.node(0), "config", "set", "slow_log=1us", "--all")
        conn.set(b"video", bytes(900000))
        conn.get(b"video")
        text = ctl(cluster.node(1), "top", "--count", "1")[1]
        tap.ok(re.search(r"(?s)SLOW.*\n\w+ +video", text), "top shows the slow commands", text)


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


if __name__ == "__main__":
    program_exists()
    tap.run([in_a_cluster, standalone_node_and_stats_detail, http_requests_count_as_a_client,
             values_on_flash_take_little_memory, x_hides_prefixes, top_shows_slow_commands])
