#!/usr/bin/python3
"""Runs the commands of t/cluster/basics.py in a cluster that stores each key on one node."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
sys.path.append(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "cluster"))

import basics  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from server import program_exists  # noqa: E402


def commands_work_with_one_replica():
    with Cluster(3, "-U", "-1", replicas=1) as c:
        for function in (basics.write_is_readable_through_every_node, basics.text, basics.meta,
                         basics.binary, basics.sizes, basics.multiget, basics.noreply_order,
                         basics.counters, basics.versions, basics.flushing, basics.half_close):
            tap.guarded(function, c)


if __name__ == "__main__":
    program_exists()
    tap.run([commands_work_with_one_replica])
