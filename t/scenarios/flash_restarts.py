#!/usr/bin/python3
"""A cluster with flash files: commands by every route, restarts, a join and a drain."""

import os
import signal
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import flash_commands  # noqa: E402
import tap  # noqa: E402
from flash_cluster import change, check, cluster, settle, some  # noqa: E402
from flash_files import (  # noqa: E402
    MB, Files, fill, shared_memory_exists, stat)
from server import Server, program_exists, wait_until  # noqa: E402


def every_command_works_by_every_route():
    """A rolling restart has moved all values to flash."""
    options, count = flash_commands.OPTIONS, flash_commands.KEYS
    with Files() as files, Server(*options) as reference, \
            cluster(files, 2, *options, memory=32) as c:
        keys = {"local": c.keys_of(0, count, b"local"), "forwarded": c.keys_of(1, count, b"far"),
                "gateway": [b"gateway%d" % n for n in range(count)]}
        for node in (reference, c.node(0)):
            for those in keys.values():
                flash_commands.store(node, those)
        for index in range(2):
            tap.is_(c.leave(index), 0, "node %d stops" % index)
            c.restart(index)
            settle(c)
        with c.gateway(*options) as gateway:
            wait_until(lambda: gateway.once(b"set ready 0 0 1\r\nx\r\n") == b"STORED\r\n")
            for route, those in keys.items():
                flash_commands.compare(route, gateway if route == "gateway" else c.node(0),
                                       reference, those, c.running())


def restart_copies_only_changes(c, values, index, how):
    """Stops or kills a node, changes some values, and starts it again."""
    held = stat(c.node(index), "extstore_bytes_used")
    in_memory = stat(c.node(index), "bytes")
    if how == "kill":
        c.kill(index)
    else:
        tap.is_(c.leave(index), 0, "node %d stops" % index)
    c.agree()
    change(c, values, index)
    node = c.restart(index)
    settle(c)
    lost = in_memory if how == "kill" else 0
    tap.ok(held > 2 * MB and node.figure("copied_bytes") < lost + MB,
           "after a %s, node %d copies no value that it has on flash" % (how, index),
           "%d bytes on flash, %d copied" % (held, node.figure("copied_bytes")))
    check(c, values, "after its return all values are current")


def nodes_restart_join_and_drain():
    """Each node has more than its memory."""
    values = some(750)
    with Files() as files, cluster(files, 3) as c:
        fill(c.node(0), values, c.running())
        for index, how in enumerate(("stop", "stop", "kill")):
            restart_copies_only_changes(c, values, index, how)

        joined = c.node(c.add())
        settle(c)
        tap.ok(stat(joined, "extstore_objects_used") > 0, "a new node moves its copies to flash")
        node, c.nodes[0] = c.nodes[0], None
        with node:
            node.proc.send_signal(signal.SIGUSR1)
            settle(c)
        check(c, values, "a join and a drain lose nothing")
        c.kill(1)
        c.agree()
        check(c, values, "and every value has a second copy")


if __name__ == "__main__":
    program_exists()
    shared_memory_exists()
    tap.run([every_command_works_by_every_route, nodes_restart_join_and_drain])
