#!/usr/bin/python3
"""A changed key file is loaded without a signal."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from keyrings import deliver, expect, new_cluster, new_key  # noqa: E402


def changed_file_causes_a_rotation():
    with new_cluster(2) as c:
        new = new_key("new")
        deliver("new", 0)
        expect("the file of one node replaces the key on both", c.nodes, new)


if __name__ == "__main__":
    tap.run([changed_file_causes_a_rotation])
