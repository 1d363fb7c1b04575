#!/usr/bin/python3
"""A node makes plain system calls where io_uring does not work."""

import os
import shutil
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from server import SANITIZED, Server, program_exists  # noqa: E402


def node_falls_back_under_valgrind():
    if not shutil.which("valgrind"):
        tap.skip("valgrind", "it is missing")
        return
    with Server("-t", "1", "-o", "no_drop_privileges",
                under=["valgrind", "--tool=none", "-q"]) as node, node.conn() as conn:
        tap.is_(conn.stats(b"settings")["io_uring"], "no", "valgrind")


if __name__ == "__main__":
    program_exists()
    if SANITIZED:
        tap.skip_all("valgrind cannot run a build with a sanitizer")
    tap.run([node_falls_back_under_valgrind])
