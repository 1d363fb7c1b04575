#!/usr/bin/env python3
"""Large values that are compressed: every command by every route, restarts, resync and flash."""

import os
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import compressing  # noqa: E402
import tap  # noqa: E402
import values  # noqa: E402
from cluster import Cluster  # noqa: E402
from flash_commands import CASES, OPTIONS  # noqa: E402
from flash_files import Files  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402


def documents(prefix, count, size):
    """Returns {key: value}."""
    return {b"%s%d" % (prefix, n): values.document(n, size) for n in range(count)}


def store(node, items, holders):
    """Stores {key: value} through node, no faster than the holders make room."""
    def has_room(holder):
        with holder.conn() as c:
            return compressing.free_share(c) > 1 / 40

    with node.conn() as c:
        for key, value in items.items():
            if not wait_until(lambda: all(map(has_room, holders))):
                raise AssertionError("no room: %s" % c.stats(b"compression"))
            if c.set(key, value, flags=7) != b"STORED\r\n":
                raise AssertionError("%r is not stored" % key)


def is_ready(node):
    return node.once(b"set ready 0 0 1\r\nx\r\n") == b"STORED\r\n"


def missing(node, items):
    """Counts the keys without their value."""
    with node.conn() as c:
        return sum(c.ask(b"mg %s v\r\nmn\r\n" % key, b"MN\r\n") !=
                   b"VA %d\r\n%s\r\nMN\r\n" % (len(value), value) for key, value in items.items())


def every_command_works_by_every_route():
    """The second size is beyond a reader's window, and beyond what UDP delivers reliably."""
    cases = [(name, run, size) for name, run in CASES
             for size in (5000, 40000 if name.startswith("UDP") else 150000)]
    with Server(*OPTIONS) as reference, Cluster(2, "-m", 16, "-t", 2, *OPTIONS) as c, \
            c.gateway(*OPTIONS) as gateway:
        routes = {"local": (c.node(0), c.keys_of(0, len(cases), b"local")),
                  "forwarded": (c.node(0), c.keys_of(1, len(cases), b"far")),
                  "gateway": (gateway, [b"gateway%d" % n for n in range(len(cases))])}
        items = {key: values.document(n, cases[n][2])
                 for _, keys in routes.values() for n, key in enumerate(keys)}
        store(reference, items, [])
        store(c.node(0), {**items, **documents(b"filler", 200, 100000)}, c.running())
        wait_until(lambda: is_ready(gateway))
        for route, (node, keys) in routes.items():
            before = sum(compressing.figure(one, "decompressions") for one in c.running())
            for key, (name, run, size) in zip(keys, cases):
                got, want = run(node, key), run(reference, key)
                tap.ok(got == want, "%s, %d bytes: %s" % (route, size, name),
                       "got:  %.300r\nwant: %.300r" % (got, want))
            read = sum(compressing.figure(one, "decompressions") for one in c.running()) - before
            tap.ok(read >= len(cases) * 3 // 4, route + ": the values were compressed", read)


def twice_the_memory_survives_restarts():
    items = documents(b"k", 160, 200000)
    for name, option in ("memory file", "-e%s/items"), ("data directory", "--data-dir=%s/data"):
        with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
            with Server("-m", 16, option % folder) as s:
                wait_until(lambda: is_ready(s))
                store(s, items, [s])
            with Server("-m", 16, option % folder) as s:
                wait_until(lambda: is_ready(s))
                tap.is_(missing(s, items), 0, name)


def new_node_copies_them():
    items = documents(b"k", 120, 200000)
    with Cluster(1, "-m", 16, "-t", 2) as c:
        store(c.node(0), items, c.running())
        tap.ok(compressing.figure(c.node(0), "compressed_items") > 0, "some are compressed")
        c.args = ("-m", 64, "-t", 2)
        c.add()
        c.agree()
        c.rest()
        c.kill(0)
        tap.ok(wait_until(lambda: missing(c.node(1), items) == 0), "it has all of them")


def they_move_to_flash():
    items = documents(b"k", 60, 500000)
    with Files() as files:
        options = ("-m", 16, "-o", "ext_path=%s:256m" % files.path)
        with Server(*options, env=files.env) as s:
            store(s, items, [s])
            tap.ok(compressing.figure(s, "compressed_items") > 0, "some are compressed")
        with Server(*options, env=files.env) as s:
            wait_until(lambda: is_ready(s))
            tap.is_(missing(s, items), 0, "a stop has saved them")


program_exists()
with Server() as probe:
    if not compressing.is_built_in(probe):
        tap.skip_all("built without libzstd")
tap.run([
    every_command_works_by_every_route,
    twice_the_memory_survives_restarts,
    new_node_copies_them,
    they_move_to_flash,
])
