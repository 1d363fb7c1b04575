#!/usr/bin/python3
"""Tests pools on one server: their file, their counts, and where those are shown."""

import json
import os
import pathlib
import re
import signal
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
import web  # noqa: E402
from prefix_reports import ctl  # noqa: E402
from server import OURS, REFERENCE, Server, exits, program_exists, wait_until  # noqa: E402

FOLDER = tempfile.TemporaryDirectory()
POOLS, CONF, USERS = (pathlib.Path(FOLDER.name, name) for name in ("pools", "conf", "users"))


def figures(conn, pool, *names):
    rows = conn.stats(b"pools")
    return [rows.get(f"{pool}:{name}") for name in names]


def reload(server, path, text):
    path.write_text(text)
    os.kill(server.pid, signal.SIGHUP)


def counts_are_exact_and_shown_everywhere():
    POOLS.write_text("a prefix=a: reserve=10%\n7 prefix=a:b:\n")
    with Server(f"--pools-file={POOLS}", "--http=127.0.0.1:0") as s, s.conn() as c:
        for key in b"a:1", b"a:2", b"a:b:1", b"other":
            c.set(key, b"v")
        c.ask(b"get a:1 a:no a:b:1\r\ngat 0 a:1 a:no\r\ntouch a:1 0\r\nmg a:2 v\r\nmg a:2 T9\r\n"
              b"mg a:no T9\r\nmn\r\n", b"MN\r\n")
        tap.is_(figures(c, "a", "items", "hits", "misses"), ["2", "4", "3"], "each read counts")
        report = json.loads(ctl(s, "pools", "--json")[1])["pools"]
        tap.is_([(row["name"], row["items"], row["hits"]) for row in report],
                [("7", 1, 1), ("a", 2, 4), ("default", 1, 0)], "magpiectl pools")
        tap.is_(web.ask(s, "GET", "/pools")[2]["pools"], report, "/pools")
        text = ctl(s, "pools")[1]
        tap.ok(re.search(r"(?s)\na +2 .*\na +prefix=a: reserve=10%\n", text), "as text", text)
        metrics = web.ask(s, "GET", "/metrics")[2]
        tap.ok(b'\nmagpie_pool_misses_total{pool="a"} 3\n' in metrics, "/metrics")
        tap.is_(json.loads(ctl(s, "explain", "a:b:9", "--json")[1])["pool"], "7", "explain")
        tap.ok("\npool default\n" in ctl(s, "explain", "other")[1], "also as text")

        reload(s, POOLS, "new prefix=o\na prefix=a:\n")
        tap.ok(wait_until(lambda: figures(c, "new", "counting") == ["no"]), "a change is loaded")
        tap.is_(figures(c, "a", "items", "hits"), ["3", "4"], "a pool that stays keeps its counts")
        tap.is_(figures(c, "new", "items", "hits"), ["1", "0"], "a new one inherits none")


def invalid_file_changes_nothing():
    USERS.write_text("admin:pw\n")
    POOLS.write_text("a prefix=a near=1s users=shop\n")
    base = f"auth_file = {USERS}\nrequire_login = no\n"
    CONF.write_text(base)
    with Server(f"--config={CONF}") as s, s.conn() as c:
        tap.ok("no pools" in ctl(s, "pools")[1], "a server starts without pools")
        tap.ok("only the configuration file" in str(ctl(s, "config", "set", f"pools_file={USERS}")),
               "a client cannot make it read a file")
        USERS.write_text("admin:pw\nshop:pw\n")
        reload(s, CONF, base + f"pools_file = {POOLS}\n")
        tap.ok(wait_until(lambda: c.stats(b"pools")["pools"] == "2"), "and gets them live")
        tap.ok("unknown user" not in s.stderr(), "together with their user", s.stderr())
        tap.ok("cannot have near" in str(ctl(s, "config", "set", "write_level=quorum")),
               "another setting must fit them")
        for path, text, error in (
                (POOLS, "b prefix=b\nc prefix=b\n", 'line 2: prefix "b" is already in pool b'),
                (POOLS, "a prefix=a users=shpo\n", 'line 1: unknown user "shpo"'),
                (CONF, base, "all tenants would lose their rights")):
            reload(s, path, text)
            tap.ok(s.logs(error), error, s.stderr())
            tap.is_(figures(c, "a", "options"), ["prefix=a near=1s users=shop"], "the pools stay")
        POOLS.write_text("b prefix=b users=shop\n")
        tap.ok(wait_until(lambda: "a:items" not in c.stats(b"pools")), "no signal is needed")


def config_check_reports_all_errors_with_their_lines():
    USERS.write_text("shop:pw\n")
    CONF.write_text(f"auth_file = {USERS}\npools_file = {POOLS}\nmemory_limit = 100m\n")
    POOLS.write_text("a prefix=a reserve=60% users=shop\nb prefix=b maxi=1%\nc prefix=c users=x\n"
                     "d prefix=d reserve=31%\ne prefix=a\nf prefix=f reserve=31m\n")
    with Server() as s:
        for path, want in (CONF, "23456"), (POOLS, "245"):
            code, _, said = ctl(s, "config", "check", path)
            tap.is_((code, "".join(re.findall(r"/pools:(\d): ", said))), (1, want), path.name, said)
        code, said = exits(f"--config={CONF}", "-l", "127.0.0.1", "-p", s.port)
        tap.ok(code and "line 2: unknown option" in said, "a server does not start with it", said)
        POOLS.write_text("a prefix=a users=shop\n")
        tap.is_(ctl(s, "config", "check", CONF)[0], 0, "a valid file passes")


if __name__ == "__main__":
    program_exists()
    if REFERENCE:
        tap.skip_all(OURS)
    tap.run([counts_are_exact_and_shown_everywhere, invalid_file_changes_nothing,
             config_check_reports_all_errors_with_their_lines])
