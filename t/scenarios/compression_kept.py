#!/usr/bin/python3
"""Memory files, data directories and clusters keep more items than fit without compression."""

import json
import os
import re
import shutil
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import compressing  # noqa: E402
import datadirs  # noqa: E402
import tap  # noqa: E402
import values  # noqa: E402
import web  # noqa: E402
from cluster import CTL, Cluster  # noqa: E402
from compressed_items import FLAGS, ITEMS, SMALL, TTL, compressed, held  # noqa: E402
from compressing import figure  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402

NEARLY_ALL = 0.95 * len(ITEMS)  # 16 MiB hold 0.7 of them without compression


def statistics_agree(node):
    """No item is being compressed meanwhile."""
    with node.conn() as c:
        rows, general = c.stats(b"compression"), c.stats()
    stored, saved = int(rows["bytes"]), int(rows["saved_bytes"])
    for name in ("compressed_items", "saved_bytes"):
        tap.is_(sum(int(value) for key, value in rows.items() if key.endswith(":" + name)),
                int(rows[name]), "the classes' %s add up" % name)
    tap.is_(rows["bytes"], general["bytes"], "bytes are those of stats")
    tap.is_(rows["ratio"], "%.2f" % (1 + saved / stored), "the ratio follows from the bytes")
    tap.between((stored + saved) / int(general["curr_items"]), 245, 270,
                "stored and saved bytes together are those of plain items")
    metrics = web.ask(node, "GET", "/metrics")[2].decode()
    for key, metric in (("compressed_items", "compressed_items"), ("ratio", "compression_ratio"),
                        ("saved_bytes", "compression_saved_bytes")):
        tap.is_(re.findall(r'^magpie_slab_%s\{class="(\d+)"\} (\S+)' % metric, metrics, re.M),
                [(name.split(":")[0], value) for name, value in rows.items()
                 if name.endswith(":" + key)], "/metrics has %s by class" % key)
    tap.is_(web.ask(node, "GET", "/stats?of=compression")[2]["stats"]["saved_bytes"], saved,
            "/stats has the group")
    status = subprocess.run([CTL, "-s", "127.0.0.1:%d" % node.port, "status"], check=False,
                            stdout=subprocess.PIPE, text=True).stdout
    tap.ok("compression  %s items; without it, all items would take %.1f MiB\n" % (
        rows["compressed_items"], (stored + saved) / (1 << 20)) in status,
        "magpiectl status shows the size without compression", status)


def switched_off(node):
    """Turns compression off. Returns the items that the node holds."""
    before = figure(node, "decompressions")
    tap.is_(node.once(b"config set compression=no\r\n"), b"OK\r\n", "compression=no is live")
    tap.ok(node.once(b"stats compression\r\n").startswith(
        b"STAT state off\r\nSTAT reason compression=no\r\n"), "stats compression says so")
    found = held(node)
    tap.between(len(found), NEARLY_ALL, len(ITEMS), "the items stay readable")
    tap.between(figure(node, "decompressions") - before, 20000, len(ITEMS), "many are compressed")
    return found


def memory_file_keeps_compressed_items():
    """A node with compression=no reads them too."""
    folder = tempfile.mkdtemp(prefix="magpie-t-")
    options = (*SMALL, "--http=127.0.0.1:0", "-e", os.path.join(folder, "items"))
    try:
        with Server(*options) as node:
            compressing.fill(node, ITEMS, FLAGS, TTL)
            found = switched_off(node)
            tap.guarded(statistics_agree, node)
            count = figure(node, "compressed_items")
        with Server(*options, "--compression=no") as node:
            tap.is_(figure(node, "compressed_items"), count, "a warm restart counts them again")
            tap.is_(len(held(node, found)), len(found), "and keeps every item")
    finally:
        shutil.rmtree(folder)


def random_values_are_left_alone():
    """Twice the memory."""
    noise = values.kind("random")
    with Server(*SMALL) as node, node.conn() as c:
        for at in range(0, 100000, 1000):
            compressing.store(c, ((b"%d" % (at + i), value)
                                  for i, value in enumerate(noise.many(at, 1000))))
        rows = c.stats(b"compression")
        tap.ok(c.stats()["evictions"] != "0", "random values fill the memory")
        tap.is_([rows[name] for name in ("state", "compressions", "compressions_no_gain",
                                         "dictionary_trainings")], ["on", "0", "0", "0"],
                "none is tried, and no dictionary is trained")


def inspect(folder, *options):
    """The output of magpiectl inspect."""
    return subprocess.run([CTL, "inspect", folder.path, *options], check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.DEVNULL).stdout


def formats(folder):
    """The formats of all files."""
    return {json.loads(line)["format"] for line in inspect(folder, "--json").splitlines()}


def gets_format(node, folder, number):
    """True once all files have that format.  Waits for as long as the snapshot grows: its thread
    has a low priority, and gets little time on a busy machine."""
    def is_done():
        return not datadirs.figure(node, "snapshot_running") and formats(folder) == {number}

    most = 0
    while not wait_until(is_done):
        size = folder.unfinished_bytes()
        if size <= most:
            return wait_until(is_done)  # it may just be removing the older files
        most = size
    return True


def data_directory_restores_more_than_fits_plainly():
    """The files are compressed as long as the items are."""
    with datadirs.Folder() as folder:
        node = datadirs.start(folder, *SMALL)
        try:
            compressing.fill(node, ITEMS, FLAGS, TTL)
            node.once(b"set last 0 0 1\r\nx\r\n")
            wait_until(lambda: b"record key=last " in inspect(folder, "--dump"))
        finally:
            datadirs.crash(node)
        for end in ("a crash", "a clean stop"):
            with datadirs.start(folder, *SMALL) as node:
                tap.between(len(held(node)), NEARLY_ALL, len(ITEMS),
                            "nearly all are back after " + end)
        tap.is_(formats(folder), {2}, "the files are compressed")
        tap.between(os.path.getsize(folder.files("snapshot.")[-1]), 1, 8 << 20,
                    "the snapshot takes less than half of the memory")
        with datadirs.start(folder, *SMALL) as node:
            node.once(b"config set compression=no\r\n")
            tap.ok(gets_format(node, folder, 1),
                   "compression=no replaces them by files that every release reads")
        with datadirs.start(folder, *SMALL) as node:
            tap.between(len(held(node)), NEARLY_ALL, len(ITEMS), "those have the items too")
            tap.ok(gets_format(node, folder, 2), "and are compressed again")


def nodes_with_and_without_compression_share_items():
    """The items pass from a node with compression to one without, and on to one with."""
    with Cluster(1, "-t", 1, memory_limit="16m") as cluster:
        compressing.fill(cluster.node(0), ITEMS, FLAGS, TTL)
        changed = list(zip(range(20), compressed(cluster.node(0), ITEMS[1::100])))
        cluster.add(memory_limit="64m", compression="no")
        cluster.agree()
        with cluster.conn(1) as c:
            replies = {c.ask(b"touch %s 5000\r\nappend %s 0 0 1\r\nx\r\n" % (key, key)) + c.line()
                       for _, (key, _) in changed}
        tap.is_(replies, {b"TOUCHED\r\nSTORED\r\n"}, "either primary changes compressed items")
        now = list({**dict(ITEMS), **{key: value + b"x" for _, (key, value) in changed}}.items())
        tap.is_(cluster.leave(0), 0, "the first node leaves")
        cluster.agree()
        tap.between(len(held(cluster.node(1), now)), NEARLY_ALL, len(ITEMS),
                    "the node without compression has got nearly all")
        tap.is_(figure(cluster.node(1), "compressed_items"), 0, "and stores them plainly")
        cluster.add()
        cluster.agree()
        tap.is_(cluster.leave(1), 0, "a small node joins, and the second leaves")
        cluster.agree()
        tap.between(len(held(cluster.node(2), now)), NEARLY_ALL, len(ITEMS),
                    "the small node has compressed them as they came")


if __name__ == "__main__":
    program_exists()
    with Server() as probe:
        if not compressing.is_built_in(probe):
            tap.skip_all("built without libzstd")
    tap.run([memory_file_keeps_compressed_items, random_values_are_left_alone,
             data_directory_restores_more_than_fits_plainly,
             nodes_with_and_without_compression_share_items])
