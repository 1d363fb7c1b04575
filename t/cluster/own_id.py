#!/usr/bin/python3
"""A node without node_id starts at another address, or from another node's data directory.

t/scenarios/new_addresses.py has the cases that need several machines.
"""

import os
import pathlib
import shutil
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import free_ports  # noqa: E402
from machines import Machines, records, run, store  # noqa: E402
from server import NotStarted  # noqa: E402


def directory(c: Machines, index: int) -> pathlib.Path:
    return pathlib.Path(c.folder, f"data-{index}")


def copy_of_a_directory_joins_as_a_new_node() -> None:
    with Machines(3, disks=True, replicas=3, write_level="quorum", fsync="always") as c:
        c.quorum_is("served")
        values = store(c.node(0), records(b"key", 100))
        index = c.reserve()
        c.hosts[index], c.client_ports[index] = "127.0.0.2", c.client_ports[0]
        c.pause(0)
        shutil.copytree(directory(c, 0), directory(c, index))
        c.resume(0)
        values.update(store(c.node(0), {b"key-1": b"second", b"key-2": None}))
        c.start(index)
        c.synced()
        tap.is_(len({node.cluster()["self"] for node in c.running()}), 4, "each has its own ID")
        c.expect(values, "no value of the copy returns")
        aside = {path.name.partition(".")[0] for path in directory(c, index).glob("aside*other/*")}
        tap.ok({"log", "facts", "votes"} <= aside, "the original's files are kept", aside)


def expect_refusal(c: Machines) -> None:
    try:
        c.restart(0).wait()
        said = c.node(0).stderr()
        c.kill(0)
    except NotStarted as error:
        said = str(error)
    tap.ok("give each its own" in said, "the start fails", said)
    tap.is_(list(directory(c, 0).glob("aside*")), [], "the files stay in place")


def second_node_of_a_machine_cannot_use_the_directory() -> None:
    with Machines(1, disks=True) as c:
        c.leave(0)
        c.client_ports[0] = free_ports(1)[0]
        expect_refusal(c)


def directory_of_an_earlier_release_is_refused_at_another_address() -> None:
    with Machines(1, disks=True) as c:
        c.leave(0)
        (directory(c, 0) / ".machine").unlink()
        c.hosts[0] = "127.0.0.2"
        expect_refusal(c)


def moved_directory_without_its_owner_file_is_adopted() -> None:
    with Machines(1, disks=True, fsync="always") as c:
        values, was = store(c.node(0), records(b"key", 10)), c.node(0).cluster()["self"]
        c.leave(0)
        directory(c, 0).rename(directory(c, 9))
        shutil.copytree(directory(c, 9), directory(c, 0))
        (directory(c, 0) / "owner").unlink()
        c.hosts[0] = "127.0.0.2"
        c.restart(0)
        c.synced()
        tap.is_(c.node(0).cluster()["self"], was, "the node keeps its ID")
        c.expect(values, "and its values")


if __name__ == "__main__":
    run([copy_of_a_directory_joins_as_a_new_node,
         second_node_of_a_machine_cannot_use_the_directory,
         directory_of_an_earlier_release_is_refused_at_another_address,
         moved_directory_without_its_owner_file_is_adopted], sys.argv[1:])
