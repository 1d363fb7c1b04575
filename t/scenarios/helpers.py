#!/usr/bin/python3
"""A node with many threads shares the work on its files among them, and loses nothing by that."""

import contextlib
import glob
import os
import signal
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import bulk  # noqa: E402
import compressing  # noqa: E402
import tap  # noqa: E402
import values  # noqa: E402
from flash_files import Files, fill, served, shared_memory_exists, stat, value  # noqa: E402
from server import REFERENCE, Server, program_exists, wait_until  # noqa: E402


def wakes(node, name):
    """How often the least used thread of that name has slept."""
    found = []
    for path in glob.glob("/proc/%d/task/*/status" % node.pid):
        with open(path) as lines:
            rows = dict(line.split(":", 1) for line in lines)
        if name in rows["Name"]:
            found.append(int(rows["voluntary_ctxt_switches"]))
    return min(found)


def serves_all(node, items):
    return len(served(node, items)) == stat(node, "curr_items")


def flash():
    """More values than the file holds, then a clean stop and a crash."""
    items = {b"k%d" % n: value(b"k%d" % n, 70000 if n % 999 == 0 else 700) for n in range(40000)}
    with Files() as files:
        options = ("-m", "8", "-t", "8", "--flash-path=%s:16m" % files.path)
        with Server(*options, env=files.env) as node:
            fill(node, items)
            tap.ok(wakes(node, "mp-spill") > 10, "all helpers have worked")
            tap.ok(stat(node, "extstore_objects_evicted") > 0, "regions were evicted")
            newest = dict(list(items.items())[-8000:])
            tap.is_(len(served(node, newest)), len(newest), "the newest values stay")
        for end in "a stop", "a crash":
            node = Server("-v", *options, env=files.env)
            node.logs("values restored")
            # A full node goes on making room after its start, so the first pass may count too many.
            # On a busy machine, that pass alone can use up the time of the wait.
            tap.ok(serves_all(node, items) or wait_until(lambda n=node: serves_all(n, items)),
                   "right after " + end)
            tap.ok(stat(node, "curr_items") > 8000, "and there are many")
            node.kill()


def log():
    """Large blocks have several frames, in the log and in the last snapshot."""
    items = [(b"k%d" % n, v) for n, v in enumerate(values.kind("json").many(0, 90000))]
    large = {b"d%d" % n: values.document(n, 300000) for n in range(3)}
    with Files() as files:
        options = ("-t", "8", "--data-dir=" + files.folder, "--fsync=always")
        node = Server("-m", "16", *options)
        if not compressing.is_built_in(node):
            node.kill()
            tap.skip("compressed log", "built without libzstd")
            return
        compressing.fill(node, items)

        def has_shared():
            with node.conn() as conn:
                for key, document in large.items():
                    conn.set(key, document)
            return wakes(node, "mp-zstd") > 3
        tap.ok(wait_until(has_shared), "all threads have compressed")
        node.kill()
        for source in "the log", "a snapshot":
            with Server("-m", "64", *options) as node, node.conn() as conn:
                wait_until(lambda: conn.stats(b"persist")["state"] == "ok")
                wanted = {**large, **dict(items[-1000:])}
                tap.ok(all(conn.get(key) == wanted[key] for key in wanted), "values from " + source)


def prefixes():
    """A file keeps no deletion by prefix, so the sweep ends before a stop, or before the reply."""
    items = {b"p%d:" % n: value(b"p%d" % n, 700) for n in range(20000)}
    with Files() as files:
        options = ("-m", "8", "-t", "6", "--flash-path=%s:32m" % files.path)
        node = Server(*options, env=files.env)
        fill(node, items)
        tap.is_(node.once(b"delete_prefix p no_count\r\n"), b"DELETED\r\n", "deleted")
        node.kill()
        with Server("-v", *options, env=files.env) as node:
            tap.ok(node.logs("values restored") and stat(node, "curr_items") == 0, "after a crash")
        options = ("-t", "6", "-o", "hashpower=21", "-e", files.shared + "/memory")
        with Server(*options) as node, node.conn() as conn:
            bulk.put_many(conn, items.items())
            deleted = []
            with contextlib.suppress(OSError):
                for key in items:
                    if conn.ask(b"delete_prefix %b no_count\r\n" % key) != b"DELETED\r\n":
                        break
                    deleted.append(key)
                    if len(deleted) == 10:
                        os.kill(node.pid, signal.SIGTERM)
            tap.ok(node.wait() == 0 and len(deleted) < len(items), "deletions do not hold a stop")
        with Server(*options) as node, node.conn() as conn:
            tap.ok(conn.get(b"p19999:") and not any(map(conn.get, deleted)), "after a stop")


if __name__ == "__main__":
    program_exists()
    shared_memory_exists()
    if REFERENCE:
        tap.skip_all("memcached has no such threads")
    tap.run((flash, log, prefixes))
