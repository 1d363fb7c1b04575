#!/usr/bin/python3
"""Defaults that are written out change nothing, empty values open nothing, and a setting that turns
a feature off says so."""

import os
import re
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
TOP = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
sys.path.insert(0, os.path.join(TOP, "t", "lib"))

import tap  # noqa: E402
from server import NotStarted, Server, program_exists  # noqa: E402

CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))


def check(text):
    """The exit code and messages of `config check`."""
    done = subprocess.run([CTL, "config", "check", "-"], input=text, text=True, capture_output=True,
                          timeout=60, check=False)
    return done.returncode, done.stderr


def config_file(text):
    """A temporary file with this text."""
    file = tempfile.NamedTemporaryFile("w", suffix=".conf")
    file.write(text)
    file.flush()
    return file


def documented_defaults():
    """A file that sets each setting to the default in doc/settings.md."""
    with open(os.path.join(TOP, "doc", "settings.md")) as page:
        rows = re.findall(r"^\| `(\w+)` \| *`?([^|`]*)`? *\|", page.read(), re.M)
    tap.ok(len(rows) > 100 and ("memory_limit", "64m") in rows, "the manual lists defaults", rows)
    return "".join("%s = %s\n" % row for row in rows)


def behaviour(text):
    """What a node with this file shows of its settings, slab classes and compression."""
    with config_file(text) as file, Server("--config", file.name) as node, node.conn() as conn:
        conn.ask(b"set k 0 0 1000\r\n" + bytes(1000) + b"\r\n")
        shown = {**conn.stats(b"settings"), **conn.stats(b"settings all"), **conn.stats(b"slabs"),
                 "compression state": conn.stats(b"compression")["state"], "log": node.stderr()}
    return {key: value for key, value in shown.items() if key not in ("config", "tcpport", "port")}


def written_defaults_change_nothing():
    """Also where a setting depends on another."""
    text = documented_defaults()
    tap.is_(sorted(behaviour(text).items() - behaviour("").items()), [], "a node behaves the same")
    for more in ("", "sasl = yes\n", "item_size_max = 64k\n", "port = 8080\n", "unix_socket = s\n"):
        tap.is_(check(text + more), check(more), "config check says the same with %r" % more)


def auto_is_restored_at_run_time():
    """memcached's statistics keep showing a number."""
    with Server() as node, node.conn() as conn:
        for value, number in (("30", "30"), ("20", "20"), ("auto", "20")):
            conn.ask(b"config set hot_lru_pct=%s\r\n" % value.encode())
            tap.is_((conn.stats(b"settings all")["hot_lru_pct"],
                     conn.stats(b"settings")["hot_lru_pct"]), (value, number), value)


def side_effects_are_reported():
    """At the start and by `config check`."""
    for line, warning in (("growth_factor = 1.25", "compression=auto has no effect"),
                          ("chunk_size = 48", "compression=auto has no effect"),
                          ("slab_reassign = no", "compression=auto has no effect"),
                          ("memory_limit = 8m", "compression=auto has no effect"),
                          ("preallocate = yes", "memory_limit cannot change")):
        with config_file(line) as file, Server("--config", file.name) as node:
            tap.ok(node.logs(warning), line + ": the log warns", node.stderr())
        tap.ok(warning in check(line)[1], line + ": config check warns")
    for text, warning in (("unix_socket = s", "dashboard and metrics are off"),
                          ("unix_socket = s\nudp_port = 1", "turns TCP and UDP off"),
                          ("sasl = yes", "turns the text protocol off"),
                          ("listen =", "listens on all addresses")):
        tap.ok(warning in check(text)[1], "%r: config check warns" % text)
    tap.is_(check("growth_factor = 1.25\ncompression = no"), (0, ""), "compression = no confirms")


def empty_entries_are_skipped():
    """For each kind of listener."""
    for lists in (["127.0.0.1,"], [",127.0.0.1"], [" ; 127.0.0.1,, "], ["127.0.0.1", ""],
                  ["", "127.0.0.1"], ["127.0.0.1", "127.0.0.1"]):
        options = [word for text in lists for word in ("-l", text)]
        # -r lets the node's user read /proc/PID/fd.
        with Server(*options, "-r", "-U", -1, "--resp-port=-1", "--cluster=yes") as node:
            own = {os.readlink(fd.path) for fd in os.scandir("/proc/%d/fd" % node.pid)
                   if os.path.exists(fd.path)}
            bound = set()
            for table in ("tcp", "udp", "tcp6", "udp6"):
                if os.path.exists("/proc/net/" + table):
                    with open("/proc/net/" + table) as rows:
                        bound |= {row[1].split(":")[0] for row in map(str.split, rows)
                                  if "socket:[%s]" % row[9] in own}
            tap.is_((len(bound), len(node.ports["TCP INET"])), (1, 1), "-l %s" % lists, bound)


def refusal(*options, env=None):
    """Why the node does not start."""
    try:
        with Server(*options, env=env):
            return "it starts"
    except NotStarted as error:
        return str(error)


def empty_values_are_refused():
    """Where they would open the node."""
    for options, why in ((["-l", ""], "listen (-l): the value is empty"),
                         (["-l", ","], "an address is missing"),
                         (["-l", "127.0.0.1,:0"], "an address is missing"),
                         (["-l", "notls:"], "an address is missing"),
                         (["-s", ""], "unix_socket (-s): the value is empty"),
                         (["-Y", ""], "auth_file (-Y): the value is empty"),
                         (["--join=file:"], "a name is missing"),
                         (["--join=127.0.0.1,srv:"], "a name is missing")):
        said = refusal(*options)
        tap.ok(why in said, "%s" % options, said)
    with config_file("listen = 127.0.0.1") as file:
        said = refusal("--config", file.name, env={"MAGPIE_LISTEN": ""})
        tap.ok("would override listen" in said, "an empty variable does not undo the file", said)
    tap.is_([check("listen = " + text)[0] for text in (",", ":11211", "127.0.0.1,")], [1, 1, 0],
            "config check agrees")


def empty_variables_are_reported():
    """They are valid, because they are the defaults."""
    for name in ("auth_file", "http_token", "join", "data_dir", "unix_socket"):
        with Server(env={"MAGPIE_" + name.upper(): ""}) as node:
            tap.ok(node.logs(name + " is empty"), name, node.stderr())


program_exists()
tap.run([written_defaults_change_nothing, auto_is_restored_at_run_time, side_effects_are_reported,
         empty_entries_are_skipped, empty_values_are_refused, empty_variables_are_reported])
