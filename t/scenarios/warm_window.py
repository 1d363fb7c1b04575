#!/usr/bin/python3
"""A full cache keeps its new items across a restart, as long as doc/sizing.md says."""

import os
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from server import Server, wait_until  # noqa: E402

MEMORY = 16 << 20
ARGS = ("-m", "16", "-t", "2", "--compression=no")


def ask_all(node, lines):
    """Returns the replies to quiet commands."""
    replies = []
    with node.conn() as c:
        for at in range(0, len(lines), 200):
            c.send(b"".join(lines[at:at + 200]) + b"mn\r\n")
            replies += iter(c.line, b"MN\r\n")
    return replies


def write(node, prefix, size, share, reads=0):
    keys = [b"%s%d" % (prefix, n) for n in range(int(share * MEMORY / (size + 30)))]
    value = os.urandom(size)
    ask_all(node, [b"ms %s %d q\r\n%s\r\n" % (key, size, value) + b"mg %s q\r\n" % key * reads
                   for key in keys])
    return keys


def new_items_stay(node, restart, later=0.25, scale=1):
    """restart() returns a node, and the keys written meanwhile. scale: nodes that share a write."""
    write(node, b"old", 1000, 1.3 * scale, reads=3)
    before = write(node, b"before", 20000, 0.1 * scale)
    node, during = restart()
    wait_until(lambda: node.once(b"set k 0 0 1\r\nx\r\n") == b"STORED\r\n")
    after = write(node, b"after", 20000, later * scale)
    for keys, when in (before, "before"), (during, "during"), (after, "after"):
        if keys:
            hits = ask_all(node, [b"mg %s q\r\n" % key for key in keys])
            tap.is_(len(hits), len(keys), f"the items from {when} the restart stay")


def standalone(option):
    with tempfile.TemporaryDirectory() as folder:
        nodes = [Server(*ARGS, option, folder + "/files")]

        def restart():
            nodes[0].stop()
            nodes[0] = Server(*ARGS, option, folder + "/files")
            return nodes[0], []
        try:
            new_items_stay(nodes[0], restart)
        finally:
            nodes[0].stop()


def members(restarted, option=None, missed=0, level="all"):
    """missed: the share of the memory that is written during each stop."""
    with tempfile.TemporaryDirectory() as folder, \
            Cluster(2, *ARGS, write_level=level, gossip_profile="lan",
                    **{option: folder + "/%d"} if option else {}) as c:
        def restart():
            during = []
            for index in restarted:
                c.leave(index)
                during += write(c.node(1 - index), b"during%d:" % index, 20000, missed)
                c.restart(index)
                c.agree()
                c.rest()
            return c.node(0), during
        new_items_stay(c.node(0), restart, later=0.25 - missed * len(restarted),
                       scale=2 if level == "one" else 1)


def data_directory():
    standalone("--data-dir")


def memory_file():
    standalone("--memory-file")


def member_returns_with_its_files():
    members([0], "data_dir")


def member_returns_empty():
    members([0])


def rolling_restart_with_memory_files():
    members([0, 1], "memory_file", missed=0.1)


def member_at_level_one_takes_what_it_has_missed():
    members([0], "memory_file", missed=0.1, level="one")


def rolling_restart_without_files():
    members([0, 1])


if __name__ == "__main__":
    tap.run([data_directory, memory_file, member_returns_with_its_files, member_returns_empty,
             rolling_restart_with_memory_files, member_at_level_one_takes_what_it_has_missed,
             rolling_restart_without_files])
