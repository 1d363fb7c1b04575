#!/usr/bin/python3
"""Nodes without node_id and host start after their address has changed, or while it is unknown.

Each machine has a network of its own, without a default route. Needs root, iproute2 and nft.
"""

import contextlib
import os
import pathlib
import shutil
import sys
import tempfile
from collections.abc import Iterator

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster, Node, poll  # noqa: E402
from machines import read, records, run, store  # noqa: E402
from network import Network  # noqa: E402

MACHINES = 4
# As ProcSubset=pid in the systemd unit. Without that capability, it also hides /proc/self/net.
HIDE_PROC = ["setpriv", "--bounding-set=-net_admin", "unshare", "--mount", "sh", "-c",
             'mount -t proc -o subset=pid proc /proc && exec "$@"', "sh"]


class Site(Cluster):
    """All machines have the same settings. A file stands for the DNS name in join."""

    def __init__(self, network: Network, folder: pathlib.Path, **settings: object) -> None:
        self.network, self.folder = network, folder
        settings = {"data_dir": f"{folder}/data-%d", "fsync": "always", "replicas": 3,
                    "write_levels": "session:=all,lock:=quorum", **settings}
        super().__init__(0, "-t", "1", "-l", "0.0.0.0", wait=False, **settings)
        self.hosts = list(network.hosts)
        self.under = [[*network.under(i), *HIDE_PROC] for i in range(MACHINES)]
        self.client_ports, self.cluster_ports = [11211] * MACHINES, [21211] * MACHINES
        self.nodes = [None] * MACHINES

    def seeds(self, _index: int | None) -> str:
        return f"file:{self.folder}/name"

    def publish(self, *indices: int) -> None:
        (self.folder / "next").write_text("".join(self.hosts[i] + "\n" for i in indices))
        (self.folder / "next").rename(self.folder / "name")

    def start_all(self, *indices: int) -> None:
        self.publish(*indices)
        for index in indices:
            self.start(index)
        self.agree()
        self.rest()

    def move(self, numbers: dict[int, int]) -> None:
        """Gives these machines other addresses."""
        for index, number in numbers.items():
            self.hosts[index] = f"10.77.0.{number}"
            self.network.inside(index, f"ip addr flush dev wire{index}",
                                f"ip addr add {self.hosts[index]}/24 dev wire{index}")
        self.network.shell("ip neighbour flush all")
        for index in range(MACHINES):
            self.network.inside(index, "ip neighbour flush all")

    def ids(self) -> list[str]:
        return [node.cluster()["self"] for node in self.running()]

    def fill(self) -> dict:
        tap.ok(poll(lambda: all(node.cluster()["quorum"] == "served" for node in self.running())),
               "locks are served")
        return store(self.node(0), records(b"session:", 50) | records(b"lock:", 50))

    def expect(self, values: dict, name: str) -> None:
        tap.ok(poll(lambda: all(read(node, values) == values for node in self.running())), name)


@contextlib.contextmanager
def site(**settings: object) -> Iterator[Site]:
    with contextlib.closing(Network(MACHINES)) as network, \
            tempfile.TemporaryDirectory() as folder, \
            Site(network, pathlib.Path(folder), **settings) as c:
        yield c


def sessions_and_locks_outlast_new_addresses_of_all_nodes() -> None:
    """Two nodes get the former address of another one."""
    with site() as c:
        c.start_all(0, 1, 2)
        values, ids = c.fill(), c.ids()
        c.power_off()
        c.move({0: 2, 1: 3, 2: 13})
        c.start_all(0, 1, 2)
        tap.is_(c.ids(), ids, "each node keeps its ID")
        c.expect(values, "all sessions and locks are back")


def guess_is_corrected_when_the_name_resolves() -> None:
    for name, settings in ("with files", {}), ("without files", {"data_dir": None}):
        with site(**settings) as c:
            for index in 0, 1:
                c.start(index)
            c.publish(0, 1)
            c.agree()
            rows = set(c.node(0).cluster().values())
            tap.ok({f"{c.hosts[i]}:{port}" for i in (0, 1) for port in (11211, 21211)} <= rows,
                   name + ": both advertise their addresses", rows)
            if not settings:
                ids = c.ids()
                c.power_off()
                c.start_all(0, 1)
                tap.is_(c.ids(), ids, "they keep their IDs at a start that resolves the name")


def reboot_without_the_name_keeps_the_data() -> None:
    with site() as c:
        c.start_all(0, 1, 2)
        values = c.fill()
        c.power_off()
        (c.folder / "name").unlink()
        for index in range(3):
            c.start(index)
        c.agree()
        c.expect(values, "the remembered members are enough")


def disk_of_another_machine_makes_a_new_node() -> None:
    """The directory is the same, as in a clone of the whole disk."""
    with site() as c:
        c.start_all(0, 1, 2)
        values, ids = c.fill(), c.ids()
        c.kill(2)
        values.update(store(c.node(0), {b"session:-1": None, b"lock:-1": b"second"}))
        clone = c.start(3, data_dir=c.folder / "data-2")
        c.agree()
        tap.ok(clone.cluster()["self"] not in ids, "it has an ID of its own")
        tap.ok(list(c.folder.glob("data-2/aside-*-other/votes")), "the votes are set aside")
        c.expect(values, "no outdated value returns")


def new_node_at_a_former_address_takes_another_id() -> None:
    with site() as c:
        c.start_all(0, 1, 2)
        values, ids = c.fill(), c.ids()
        c.kill(2)
        c.move({2: 13, 3: 3})
        c.restart(2)
        c.agree()
        c.publish(0, 1)
        new: Node = c.start(3)
        tap.is_(new.wait(), os.EX_TEMPFAIL, "the new node exits, to be restarted", new.stderr())
        c.kill(3)
        c.restart(3)
        c.agree()
        tap.ok(c.ids()[:3] == ids and c.ids()[3] not in ids, "only its own ID changes", c.ids())
        c.expect(values, "all keys are served")


def node_of_another_installation_at_a_former_address_takes_no_id() -> None:
    """That address is still a seed."""
    with site(installation="first") as c:
        c.start_all(0, 1, 2)
        values, ids = c.fill(), c.ids()
        c.kill(2)
        c.move({2: 13, 3: 3})
        c.publish(3)
        stranger = c.start(3, installation="second")
        c.restart(2)
        tap.ok(poll(lambda: c.node(2).cluster()["quorum"] == "served"), "the moved node serves")
        tap.is_(c.ids()[:3], ids, "it keeps its ID")
        tap.is_(read(c.node(2), values), values, "and its keys")
        tap.is_(stranger.proc.poll(), None, "the other node stays too")


def memory_file_and_flash_file_start_at_a_new_address() -> None:
    for name, value in ("memory_file", "%s/items-%%d"), ("flash_path", "%s/flash-%%d:64m"):
        with site(data_dir=None, write_levels=None, write_level="all", replicas=2) as c:
            c.settings[name] = value % c.folder
            c.start_all(0, 1)
            values = store(c.node(0), records(b"key", 50))
            c.leave(1)
            values.update(store(c.node(0), {b"key-1": None, b"key-2": b"second"}))
            c.move({1: 12})
            c.restart(1)
            c.agree()
            c.expect(values, name + ": no outdated value returns")


if __name__ == "__main__":
    if os.geteuid() != 0 or not shutil.which("ip") or not shutil.which("nft"):
        tap.skip_all("needs root, iproute2 and nft")
    run([sessions_and_locks_outlast_new_addresses_of_all_nodes,
         guess_is_corrected_when_the_name_resolves, reboot_without_the_name_keeps_the_data,
         disk_of_another_machine_makes_a_new_node, new_node_at_a_former_address_takes_another_id,
         node_of_another_installation_at_a_former_address_takes_no_id,
         memory_file_and_flash_file_start_at_a_new_address], sys.argv[1:])
