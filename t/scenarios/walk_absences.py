#!/usr/bin/python3
"""Keys that are deleted by prefix stay deleted if a node was cut off or stopped.

Arguments name the scenarios to run.
"""

import os
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

from machines import Machines, records, run, write  # noqa: E402
from prefix_deletion import AWAY, GONE, LEVELS, away_and_back  # noqa: E402


def only_the_absent_node_has_the_keys() -> None:
    """The other side of a cut has never seen the keys that the minority wrote."""
    def leave():
        c.cut([0, 1], [AWAY])
        c.until(lambda: c.node(AWAY).cluster()["acting"] == "1", "it skips the others")
        c.until(lambda: len(write(c.node(AWAY), own)) == len(own), "the minority stores")

    own = records(b"app:minority", 100)
    with Machines(3, **LEVELS) as c:
        away_and_back(c, GONE, leave, c.heal)
        c.expect(dict.fromkeys(own), "so are the keys of the minority")


def absent_node_has_a_memory_or_flash_file() -> None:
    """The node stops cleanly."""
    for setting, name in ("memory_file", "items-%d"), ("flash_path", "flash-%d:64m"):
        with tempfile.TemporaryDirectory() as folder, \
                Machines(3, write_level="all", rereplicate_after="9m",
                         **{setting: os.path.join(folder, name)}) as c:
            away_and_back(c, GONE, lambda: c.leave(AWAY), lambda: c.restart(AWAY))


if __name__ == "__main__":
    run([only_the_absent_node_has_the_keys, absent_node_has_a_memory_or_flash_file], sys.argv[1:])
