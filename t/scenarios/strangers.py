#!/usr/bin/python3
"""Tests that two clusters with default names stay apart when an address changes hands."""

import os
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import AGREE, Cluster, Node, alive  # noqa: E402
from server import program_exists, wait_until  # noqa: E402

KEYS = [b"key-%d" % i for i in range(200)]
REFUSED = "is not of this cluster"


def fill(cluster: Cluster, value: bytes) -> None:
    with cluster.conn() as conn:
        for key in KEYS:
            conn.set(key, value)


def values(node: Node) -> list[bytes]:
    with node.conn() as conn:
        return conn.ask(b"get " + b" ".join(KEYS) + b"\r\n", b"END\r\n").split(b"\r\n")[1:-2:2]


def move_address(giver: Cluster, taker: Cluster, **settings: object) -> Node:
    """Node 2 of taker starts at the address of giver's node 2. The nodes of giver are paused
    meanwhile, so they find the stranger in the place of a live member."""
    taker.kill(2)
    for index in range(2):
        giver.pause(index)
    giver.kill(2)
    taker.client_ports[2], taker.cluster_ports[2] = giver.client_ports[2], giver.cluster_ports[2]
    stranger = taker.start(2, **settings)
    for index in range(2):
        giver.resume(index)
    return stranger


def stranger_with_a_members_address_and_name_gets_nothing() -> None:
    settings = {"node_id": "magpie-%d", "write_level": "all"}
    with Cluster(3, **settings) as production, Cluster(3, **settings) as staging:
        fill(production, b"production")
        fill(staging, b"staging")
        stranger = move_address(production, staging)
        tap.is_(values(production.node(0)).count(b"staging"), 0, "no read reaches the stranger")
        production.agree()
        staging.agree()
        tap.is_(values(production.node(0)), [b"production"] * len(KEYS), "replicas take over")
        fill(production, b"later")
        place = "127.0.0.1:%d %s" % (stranger.cluster_port, REFUSED)
        tap.ok(production.node(0).logs(place), "the log has its address")
        tap.is_(values(stranger), [b"staging"] * len(KEYS), "no write reaches the stranger")
        tap.is_([alive(c.node(0))[0] for c in (production, staging)], [2, 3], "they stay apart")


def stranger_without_join_stays_alone_until_an_operator_joins_it() -> None:
    with Cluster(3) as c:
        c.kill(2)
        stranger = c.start(2, join=None)
        tap.ok(c.node(0).logs(REFUSED), "a seed that a member has had admits no stranger")
        tap.ok(wait_until(lambda: alive(c.node(0))[0] == 2, AGREE), "the member counts as dead")
        tap.is_(alive(stranger)[0], 1, "the stranger is alone")
        c.node(0).ctl("join", "127.0.0.1:%d" % stranger.cluster_port)
        c.agree(3)


def first_node_without_join_returns_without_its_data() -> None:
    with Cluster(1) as c:
        for _ in range(2):
            c.add(join="127.0.0.1:%d" % c.cluster_ports[0])
        c.agree()
        c.kill(0)
        c.start(0, join=None)
        c.agree(3)
        tap.ok(all(REFUSED not in node.stderr() for node in c.running()), "without a warning")


def names_of_an_operators_join_are_resolved_again() -> None:
    with Cluster(1) as one, Cluster(1) as first, Cluster(1) as second, \
            tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o755)
        path = os.path.join(folder, "seeds")
        for count, other in [(2, first), (3, second)]:
            with open(path + ".new", "w") as out:
                out.write("127.0.0.1:%d\n" % other.cluster_ports[0])
            os.rename(path + ".new", path)
            if other is first:
                tap.is_(one.node(0).ctl("join", "file:" + path)[0], 0, "magpiectl join")
            tap.ok(wait_until(lambda count=count: alive(one.node(0))[0] == count, AGREE),
                   "%d nodes" % count)


def seed_of_another_installation_is_refused() -> None:
    with Cluster(2, installation="namespace-%d/magpie", wait=False) as c:
        for node in c.running():
            tap.ok(node.logs("belongs to another installation"), "the log names the setting")
            tap.is_(alive(node)[0], 1, "the node is alone")


def status_names_a_node_of_another_installation() -> None:
    with Cluster(3, installation="production", wait=False) as c:
        c.agree()
        c.kill(2)
        odd = c.restart(2, installation="prodcution")
        said = f":{odd.cluster_port} has another value of the setting installation"
        tap.ok(wait_until(lambda: said in c.node(0).ctl("status")[1], AGREE),
               "the other nodes name it and the setting", c.node(0).ctl("status")[1])
        tap.ok(wait_until(lambda: "setting installation" in odd.ctl("status")[1], AGREE),
               "so does the node", odd.ctl("status")[1])
        c.kill(2)
        c.restart(2, installation="production")
        tap.ok(wait_until(lambda: "refusal" not in c.node(0).cluster(), AGREE), "that ends with it")


if __name__ == "__main__":
    program_exists()
    tap.run([stranger_with_a_members_address_and_name_gets_nothing,
             stranger_without_join_stays_alone_until_an_operator_joins_it,
             first_node_without_join_returns_without_its_data,
             names_of_an_operators_join_are_resolved_again,
             seed_of_another_installation_is_refused,
             status_names_a_node_of_another_installation])
