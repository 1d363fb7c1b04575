#!/usr/bin/env python3
"""A cluster with flash files serves its values again after a crash."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from flash_cluster import change, check, cluster, settle, some  # noqa: E402
from flash_files import (  # noqa: E402
    Files, fill, shared_memory_exists)
from server import program_exists  # noqa: E402


def data_dir_and_flash_survive_the_kill_of_all_nodes():
    """Snapshots have only what is in memory."""
    values = some(420)
    with Files() as files, cluster(files, 2, data_dir=files.folder + "/data%d", fsync="always",
                                   snapshot_after="1m", snapshot_rate="1g") as c:
        fill(c.node(0), values, c.running())
        change(c, values, 0)
        c.power_off()
        for index in range(2):
            c.restart(index)
        settle(c)
        check(c, values, "with data_dir, the kill of all nodes loses nothing")


if __name__ == "__main__":
    program_exists()
    shared_memory_exists()
    tap.run([data_dir_and_flash_survive_the_kill_of_all_nodes])
