#!/usr/bin/python3
"""A node warns when its settings begin not to fit its files or its cluster, and not before."""

import os
import re
import shutil
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
import tenants  # noqa: E402
from cluster import CTL, Cluster, Node  # noqa: E402
from server import OURS, REFERENCE, program_exists  # noqa: E402


def count(node, text):
    """Counts the text once the log has caught up."""
    mark = 1000 + len(node.stderr())
    node.ctl("config", "set", f"failed_logins={mark}")
    assert node.logs(f" to {mark} ")
    return node.stderr().count(text)


def warns_after(node, change, text):
    """Checks that the change causes the warning, once."""
    before = count(node, text)
    said = node.ctl("config", "set", change)
    tap.ok(node.logs(text), text, said)
    tap.is_((before, count(node, text)), (0, 1), f"once, after {change}")


def live_changes_that_outgrow_a_file():
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o777)
        with Node(0, f"--flash-path={folder}/flash:32m") as node:
            warns_after(node, "item_size_max=8m", "exceeds a region of the flash file")
        with Node(0, "-e", f"{folder}/memory") as node:
            warns_after(node, "memory_limit=32m", "empties the memory file")


def disk_that_is_too_small():
    """A tmpfs is small enough beside the memory that a node may ask for."""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder:
        os.chmod(folder, 0o777)
        free = shutil.disk_usage(folder).free >> 20
        for limit, want in (8, free < 207), (max(8, free // 3), True):
            with Node(0, "-m", limit, f"--data-dir={folder}/data") as node:
                tap.is_(count(node, "a full cache may need"), int(want), f"-m {limit}")


def nodes_beside_a_witness():
    with Cluster(2, write_levels="lock:=quorum", rereplicate_after="1m") as c:
        tap.is_(count(c.node(0), "beside a witness"), 0, "no warning without one")
        witness = c.node(c.add(witness="yes"))
        tap.ok(c.node(0).logs("no data_dir beside a witness"), "a node needs a directory")
        warns_after(c.node(0), "rereplicate_after=0", "rereplicate_after=0 beside a witness")
        tap.is_(count(witness, "beside a witness"), 0, "the witness needs none")


def pool_without_users_inside_a_tenants():
    text = "pool locks takes keys away from the tenants of pool shop"
    good = "shop prefix=s: users=shop\nin prefix=s:i: users=bank\nout prefix=o\n"
    with tenants.files(good) as f, Node(0, f.options[0]) as node:
        tap.is_(count(node, "takes keys away"), 0, "other pools cause no warning")
        f.change(good + "locks prefix=s:lock:\n", node)
        tap.ok(node.logs(text), "the log")
        code, said = node.ctl("config", "check", f.pools)
        tap.ok(code == 0 and text in said, "config check", said)


def pool_that_does_not_say_how_it_travels():
    outer = "blog prefix=b: regions=deletes lag=30s\n"
    with tenants.files(outer) as f:
        for line, warns, why in (
            ("in prefix=b:a: refill=300ms", True, "its deletes would stay at home"),
            ("in prefix=o prefix=b:a:", True, "one prefix suffices"),
            ("in prefix=b:a: regions=none", False, "that is intended"),
            ("in prefix=b:a: regions=writes", False, "it travels"),
            ("in prefix=b:a: level=quorum", False, "locks cannot travel"),
            ("in prefix=b:a: regions=deletes", True, "its second delete would come too early"),
            ("in prefix=b:a: regions=deletes lag=10s", False, "that lag is intended"),
            ("in prefix=o regions=deletes", False, "these keys had no longer lag"),
            ("in prefix=o", False, "these keys did not travel before"),
        ):
            with open(f.pools, "w") as out:
                out.write(outer + line + "\n")
            done = subprocess.run([CTL, "config", "check", f.pools], capture_output=True, text=True,
                                  check=False)
            said = done.stdout + done.stderr
            names_both = re.search("pool in .* pool blog", said) is not None
            tap.ok((done.returncode, names_both) == (0, warns), why, said)


if __name__ == "__main__":
    program_exists()
    if REFERENCE:
        tap.skip_all(OURS)
    tap.run([live_changes_that_outgrow_a_file, disk_that_is_too_small, nodes_beside_a_witness,
             pool_without_users_inside_a_tenants, pool_that_does_not_say_how_it_travels])
