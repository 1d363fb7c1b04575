#!/usr/bin/python3
"""Tests watch through a gateway, and magpiectl watch --all."""

import contextlib
import os
import pathlib
import re
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import flash_cluster  # noqa: E402
import flash_files  # noqa: E402
import tap  # noqa: E402
from cluster import AGREE, CTL, Cluster  # noqa: E402
from gateway_checks import forwards, path  # noqa: E402
from server import program_exists, wait_until  # noqa: E402


@contextlib.contextmanager
def watching(server, *logs):
    """Yields a function that returns the output so far."""
    output = pathlib.Path(path(f"events-{server.port}{''.join(logs)}"))
    words = [CTL, "-s", f"127.0.0.1:{server.port}", "watch", *logs]
    with output.open("w") as file, subprocess.Popen(words, stdout=file, stderr=file) as process:
        try:
            yield output.read_text
        finally:
            process.kill()


def gateway_shows_its_clients_and_the_members():
    with Cluster(3) as c, c.gateway() as gateway, gateway.conn() as watcher:
        c.rest()
        tap.ok(forwards(gateway), "the gateway forwards")
        tap.is_(watcher.ask(b"watch fetchers mutations deletions\r\n"), b"OK\r\n", "watch")
        gateway.once(b"set a 0 60 3\r\nabc\r\nadd a 0 0 1\r\nx\r\nget a\r\nmd a\r\nmg a v\r\n")
        for event in (b"item_store key=a status=stored cmd=set ttl=6[01] .* size=3",
                      b"item_store key=a status=not_stored cmd=add .*",
                      b"item_get key=a status=found .* size=3", b"item_get key=a status=found .*",
                      b"deleted key=a cmd=md .*", b"item_get key=a status=not_found .*"):
            tap.is_(watcher.line(), re.compile(b"ts=.* type=%b\n" % event), event.decode())
        with gateway.conn() as members:
            members.ask(b"watch sysevents\r\n")
            c.kill(2)
            tap.ok(wait_until(lambda: b"event=died" in members.line()), "a death")
        with c.gateway("-W") as closed:
            code, text = closed.ctl("watch", "--all")
            tap.ok(code != 0 and "not allowed" in text, "-W holds for --all", text)


def all_shows_each_event_once_while_nodes_change():
    with Cluster(3) as c, c.gateway() as gateway:
        def check(name):
            keys = [f"{name}{i}" for i in range(40)]
            c.agree()
            wait_until(lambda: c.stat("log_watchers") == len(c.running()))
            gateway.once("".join(f"set {key} 0 0 1\r\nx\r\n" for key in keys).encode())
            wait_until(lambda: output().count("store key=" + name) >= len(keys))
            tap.is_(sorted(re.findall(rf"store key=({name}\d+) .* server=\S+\n", output())),
                    sorted(keys), name)

        tap.ok(forwards(gateway), "the gateway forwards")
        with watching(gateway, "--all", "mutations", "evictions", "sysevents") as output:
            check("start")
            c.kill(0)
            check("death")
            tap.ok(wait_until(lambda: "warning: no events of" in output()), "a warning", output())
            wait_until(lambda: "event=died" in output())
            tap.is_(output().count("event=died"), 1, "and one line tells of the death")
            c.restart(0)
            c.add()
            check("join")
        code, text = c.node(1).ctl("watch", "--all", "nothing")
        tap.ok(code != 0, "an unknown log is an error", text)


def each_evicted_key_is_shown_once():
    with Cluster(2, memory_limit="8m", compression="no") as c, c.gateway() as gateway, \
            c.gateway("-X") as hiding:
        def shown(output):
            return sorted(re.findall(r"type=eviction key=(big\d+) ", output()))

        def lost():
            with gateway.conn() as conn:
                return [key for key in keys if conn.ask(b"me %b\r\n" % key.encode()) == b"EN\r\n"]

        keys = sorted(f"big{i}" for i in range(600))
        c.rest()
        tap.ok(forwards(gateway) and forwards(hiding), "the gateways forward")
        with watching(gateway, "evictions") as relayed, watching(hiding, "evictions") as hidden, \
                watching(c.node(0), "--all", "evictions") as merged:
            tap.ok(wait_until(lambda: c.stat("log_watchers") == 6), "each node has three watchers")
            with gateway.conn() as conn:
                for key in keys:
                    conn.set(key.encode(), bytes(40000))
            tap.ok(0 < len(lost()) < c.stat("evictions"), "keys and replicas are evicted")
            wait_until(lambda: lost() == shown(relayed) == shown(merged))
            tap.is_(shown(relayed), lost(), "a gateway shows the lost keys")
            tap.is_(shown(merged), lost(), "so does --all")
            tap.ok(wait_until(lambda: " key=(hidden) fetch=" in hidden()) and "big" not in hidden(),
                   "-X at the gateway hides them")
        tap.ok(wait_until(lambda: c.stat("log_watchers") == 0, AGREE), "the nodes' watchers end")


def node_that_refuses_says_why():
    for options, others, reason in (["-W"], 0, b"disabled"), ([], 20, b"too_many"):
        with Cluster(1, *options) as c, c.gateway() as gateway, contextlib.ExitStack() as stack:
            for _ in range(others):
                stack.enter_context(c.conn()).ask(b"watch\r\n")
            watcher = stack.enter_context(gateway.conn())
            watcher.send(b"watch evictions\r\n")
            tap.is_(watcher.line() + watcher.line(),
                    re.compile(rb"OK\r\nts=.* type=watch_refused name=\S+ reason=%b\n" % reason),
                    reason.decode())


def evictions_from_flash_are_shown():
    with flash_files.Files() as files, flash_cluster.cluster(files, 1) as c, \
            watching(c.node(0), "evictions") as output, c.conn() as conn:
        wait_until(lambda: c.stat("log_watchers") == 1)
        for i in range(2000):
            conn.set(b"big%d" % i, os.urandom(40000))
        tap.ok(wait_until(lambda: 0 < c.stat("evictions") == output().count("type=eviction")),
               "each has a line")


if __name__ == "__main__":
    program_exists()
    tap.run([gateway_shows_its_clients_and_the_members, each_evicted_key_is_shown_once,
             node_that_refuses_says_why, evictions_from_flash_are_shown,
             all_shows_each_event_once_while_nodes_change])
