#!/usr/bin/python3
"""Tests "explain" on one node: the command, magpiectl and HTTP."""

import os
import re
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import flashing  # noqa: E402
import resp  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from explaining import as_json, each_removal_is_named, explain, store, why  # noqa: E402
from prefix_reports import ctl  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402

HTTP = "--http=127.0.0.1:0"


def removals_are_named():
    with Server() as node, node.conn() as conn:
        each_removal_is_named(conn)
        conn.set(b"short", b"x", exptime=1)
        conn.set(b"long", b"x", exptime=1000)
        conn.ask(b"flush_all 4\r\n")
        tap.is_(why(conn, b"long"), "present memory", "before a delayed flush")
        conn.wait_seconds(5)
        wait_until(lambda: conn.stats()["curr_items"] == "0")
        got = [why(conn, b"short"), why(conn, b"long")]
        tap.is_(got, ["expired ttl", "flushed flush_all"], "what came first counts")
        tap.is_(ctl(node, "explain", "short")[1], re.compile(r"expired \d+ s ago\n"), "as text")
        never = as_json(node, "never")
        tap.ok(never["state"] == "unknown" and never["remembers_seconds"] >= 4, "reach", never)


def forgotten_key_names_the_last_flush():
    keys = [b"k%d" % i for i in range(20000)]
    with Server("-m", 4) as node, node.conn() as conn:
        store(conn, keys, b"x")
        conn.ask(b"flush_all\r\n")
        wait_until(lambda: conn.stats()["curr_items"] == "0")
        rows = [explain(conn, key) for key in keys[::200]]
        got = {(row["state"], "flushed" in row["summary"]) for row in rows}
        tap.is_(got, {("flushed", True), ("unknown", True)}, "each answer names the flush")


def explaining_is_no_read():
    with Server(HTTP) as node, node.conn() as conn:
        conn.set(b"k", b"value", exptime=1000)
        web.ask(node, "GET", "/explain/absent")
        tap.is_(web.ask(node, "GET", "/get?key=k&peek=1")[2]["value"], "value", "peek")
        for got in web.ask(node, "GET", "/explain/k")[2], as_json(node, "k"):
            facts = [got[name] for name in ("key", "state", "size", "fetched", "location")]
            tap.is_(facts, ["k", "present", 5, False, "memory"], "a present key")
            tap.between(got["ttl"] + got["age"], 998, 1001, "its TTL and age")
        tap.is_([conn.stats()[name] for name in ("cmd_get", "get_misses")], ["0", "0"], "no get")
        conn.get(b"k")
        tap.is_(explain(conn, b"k")["fetched"], "yes", "a read shows")


def any_key_can_be_explained():
    with Server(HTTP, resp.PORT) as node, node.conn() as conn:
        conn.ask(b"ms AP8gCg== 1 b\r\nx\r\n")
        with resp.connect(resp.port_of(node)) as redis:
            redis.ask(b"SET %s x\r\n" % (b"k" * 900))
        for words, path in (["--base64", "AP8gCg=="], "%00%FF+%0A"), (["k" * 900], "k" * 900):
            got = [as_json(node, *words), web.ask(node, "GET", "/explain?key=" + path)[2]]
            tap.is_([one["state"] for one in got], ["present"] * 2, "a binary or long key")
        for line in b"explain", b"explain k x", b"explain ! b", b"explain aw== b b":
            tap.ok(conn.ask(line + b"\r\n").startswith(b"CLIENT_ERROR"), line.decode())
        for path in "/explain", "/explain/%f", "/explain/" + "k" * 1501:
            tap.is_(web.status(node, "GET", path), 400, path[:12])


def full_memory_compresses_and_evicts():
    with Server("-m", 16) as node, node.conn() as conn:
        keys = [b"k%d" % i for i in range(2000)]
        store(conn, keys, os.urandom(10000))
        got = {(why(conn, key), conn.get(key) is None) for key in keys}
        tap.is_(got, {("present memory", False), ("evicted memory_full", True)}, "evictions")

        def has_compressed():
            store(conn, [key + b"t" for key in keys], b"text " * 2000)
            return "present compressed" in {why(conn, key + b"t") for key in keys}

        if conn.stats(b"compression")["state"] == "on":
            tap.ok(wait_until(has_compressed), "a compressed value")


def flash_holds_and_evicts():
    with flashing.node() as node, node.conn() as conn:
        keys = flashing.fill(conn, 100)
        tap.ok("present flash" in {why(conn, key) for key in keys}, "a value on flash")
        tap.is_(conn.stats()["get_extstore"], "0", "is not read")
        flashing.fill(conn, 1500)
        tap.ok("evicted flash_full" in {why(conn, key) for key in keys}, "a full file evicts")


def restart_brings_no_outdated_cause():
    with tempfile.TemporaryDirectory() as folder:
        with Server("--data-dir", folder) as node, node.conn() as conn:
            wait_until(lambda: conn.set(b"k", b"x") == b"STORED\r\n")
            conn.ask(b"delete k\r\n")
            conn.set(b"k", b"x", exptime=-1)
            conn.set(b"kept", b"x")
        with Server("--data-dir", folder) as node, node.conn() as conn:
            wait_until(lambda: conn.ask(b"mg kept\r\n") == b"HD\r\n")
            got = [why(conn, b"k"), why(conn, b"kept")]
            tap.is_(got, ["unknown not_remembered", "present memory"], "after a restart")


def a_login_is_required():
    with tempfile.NamedTemporaryFile() as users:
        users.write(b"app:secret\n")
        users.flush()
        with Server("-Y", users.name) as node, node.conn() as conn:
            tap.ok(node.once(b"explain k\r\n").startswith(b"CLIENT_ERROR"), "without a login")
            conn.set(b"login", b"app secret")
            tap.is_(why(conn, b"k"), "unknown not_remembered", "with one")


def x_refuses_keys_and_keeps_the_total_of_misses():
    with Server("-X", HTTP) as node, node.conn() as conn:
        code, out, errors = ctl(node, "explain", "k")
        tap.ok(code == 3 and not out and "dump_enabled" in errors, "magpiectl", errors)
        tap.is_(web.status(node, "GET", "/explain/k"), 403, "HTTP")
        conn.ask(b"get" + b" secret:1" * 2000 + b"\r\n")
        tap.is_(web.ask(node, "GET", "/prefixes")[2]["miss_causes"]["never_stored"], 1, "misses")
        tap.ok(b"secret" not in web.ask(node, "GET", "/metrics")[2], "without prefixes")


if __name__ == "__main__":
    program_exists()
    tap.run(
        [
            removals_are_named,
            forgotten_key_names_the_last_flush,
            explaining_is_no_read,
            any_key_can_be_explained,
            full_memory_compresses_and_evicts,
            flash_holds_and_evicts,
            restart_brings_no_outdated_cause,
            a_login_is_required,
            x_refuses_keys_and_keeps_the_total_of_misses,
        ]
    )
