#!/usr/bin/python3
"""Gateways and nodes without a data directory find their cluster after its seeds are gone."""

import contextlib
import os
import pathlib
import sys
import tempfile
from collections.abc import Iterator

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster, Node, free_ports, poll  # noqa: E402
from machines import read, records, run, store, write  # noqa: E402

MEMBERS = (1, 2)


class Replaced(Cluster):
    """All processes have node 0 as their only seed, and a state directory, as under systemd."""

    def __init__(self, state: pathlib.Path) -> None:
        self.state = state
        self.gateway_port = free_ports(1)[0]
        super().__init__(3, "-t", "1", env={"STATE_DIRECTORY": str(state)})

    def seeds(self, _index: int | None) -> str:
        return f"127.0.0.1:{self.cluster_ports[0]}"

    def own_gateway(self) -> Node:
        return self.gateway("-p", self.gateway_port, env=self.more["env"])

    def await_files(self, ports: list[int]) -> None:
        """Waits until the processes with these client ports have saved both members."""
        def has_both(port: int) -> bool:
            path = self.state / f".members-{port}"
            return path.exists() and all(
                any(self.cluster_ports[i].to_bytes(2, order) in path.read_bytes()
                    for order in ("little", "big")) for i in MEMBERS)

        tap.ok(poll(lambda: all(map(has_both, ports))), "the members are saved")


@contextlib.contextmanager
def cluster() -> Iterator[Replaced]:
    with tempfile.TemporaryDirectory() as state, Replaced(pathlib.Path(state)) as c:
        yield c


def remove_seed(c: Replaced) -> None:
    tap.is_(c.node(0).ctl("drain")[0], 0, "the seed drains")
    c.node(0).wait()
    c.kill(0)
    c.agree()


def restarted_gateway_finds_the_members() -> None:
    with cluster() as c:
        with c.own_gateway() as gateway:
            values = store(gateway, records(b"key", 20))
            remove_seed(c)
        with c.own_gateway() as gateway:
            tap.ok(poll(lambda: read(gateway, values) == values), "it serves", gateway.stderr())


def nodes_and_gateway_meet_again_after_a_power_cut() -> None:
    with cluster() as c, c.own_gateway() as gateway:
        values = store(gateway, records(b"key", 20))
        remove_seed(c)
        c.await_files([c.client_ports[i] for i in MEMBERS])
        c.power_off()
        for index in MEMBERS:
            c.restart(index)
        c.agree()
        tap.ok(poll(lambda: write(gateway, values) == values == read(c.node(1), values)),
               "they are one cache", gateway.stderr())


def stranger_at_the_address_of_a_member_stays_apart() -> None:
    with cluster() as c:
        with c.own_gateway() as gateway:
            store(gateway, records(b"key", 20))
            remove_seed(c)
        c.await_files([c.client_ports[i] for i in MEMBERS])
        c.power_off()
        stranger = c.restart(2, join=f"127.0.0.1:{c.cluster_ports[2]}")
        node = c.restart(1)
        with c.own_gateway() as gateway:
            tap.ok(poll(lambda: stranger.figure("gossip_strangers") > 0), "the node is refused")
            tap.ok(poll(lambda: write(gateway, {b"a": b"b"}) and read(node, [b"a"])[b"a"]),
                   "the gateway uses the member", gateway.stderr())
            tap.is_(read(stranger, [b"a"]), {b"a": None}, "and not the stranger")
            tap.is_((node.figure("alive"), stranger.figure("alive")), (1, 1), "both stay alone")


if __name__ == "__main__":
    run([restarted_gateway_finds_the_members, nodes_and_gateway_meet_again_after_a_power_cut,
         stranger_at_the_address_of_a_member_stays_apart], sys.argv[1:])
