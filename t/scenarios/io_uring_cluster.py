#!/usr/bin/python3
"""Nodes with and without io_uring are one cluster."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from batches import exchange, shown  # noqa: E402
from cluster import Cluster  # noqa: E402
from server import program_exists  # noqa: E402


def both_paths_work_in_one_cluster():
    with Cluster(3, "-t", "1", under=[(), (), ("env", "MAGPIE_IO_URING=no")]) as cluster:
        tap.is_(shown(cluster.node(2)), "no", "one node makes plain system calls")
        for index in (0, 2):
            exchange(cluster.node(index), f"node {index}")


if __name__ == "__main__":
    program_exists()
    tap.run([both_paths_work_in_one_cluster])
