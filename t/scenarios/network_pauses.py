#!/usr/bin/python3
"""The network of a gateway, or of all nodes, drops all packets for some seconds.

Needs root, iproute2 and nft.  The nodes have the default timers.
"""

import concurrent.futures
import contextlib
import itertools
import os
import subprocess
import sys
import threading
import time
from collections.abc import Iterator

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster, Node, poll  # noqa: E402
from machines import read, records, write  # noqa: E402
from network import Network  # noqa: E402
from server import program_exists  # noqa: E402

GATEWAY = 3  # its machine; the nodes have those before it
STORED = b"STORED\r\n"
NUMBERS = itertools.count()


@contextlib.contextmanager
def site(count: int = 3) -> Iterator[tuple[Network, Cluster, Node]]:
    """Returns the network, the cluster and its gateway."""
    try:
        network = Network(GATEWAY + 1)
    except (OSError, subprocess.CalledProcessError) as error:
        tap.skip_all(f"no network namespaces: {error}")
    try:
        with Cluster(count, "-t", 2, hosts=network.hosts[:count], replicas=count,
                     under=[network.under(i) for i in range(count)], gossip_profile=None,
                     peer_timeout=None, write_levels="session:=all,lock:=quorum") as c, \
                c.gateway(host=network.hosts[GATEWAY], under=network.under(GATEWAY)) as gateway:
            poll(lambda: all(node.has_settled() and node.cluster()["quorum"] == "served"
                             for node in c.running()))
            rows = records(b"row", 100)
            poll(lambda: write(gateway, rows) == rows)
            yield network, c, gateway
    finally:
        network.close()


def drop(network: Network, machines: list[int], near: tuple[int, ...] = ()) -> None:
    """Only the clients still reach these machines, and the gateway those that are near it."""
    kept = [{GATEWAY, node} for node in near]
    for i in range(GATEWAY + 1):
        others = [k for k in range(GATEWAY + 1)
                  if k != i and {i, k} & set(machines) and {i, k} not in kept]
        if others:
            network.deaf(i, others)


def browse(server: Node, size: int, over: threading.Event) -> list[str]:
    """Reads and writes a session under a lock.  Returns the wrong replies."""
    name = b"%d" % next(NUMBERS)
    session, lock, value, wrong = b"session:" + name, b"lock:" + name, None, []
    with server.conn() as conn:
        while not over.wait(0.05):
            got = [conn.ask(b"add %s 0 0 1\r\n1\r\n" % lock),
                   conn.ask(b"add %s 0 0 1\r\n2\r\n" % lock), conn.get(session) == value]
            value = os.urandom(size)
            got += [conn.set(session, value), conn.ask(b"delete %s\r\n" % lock)]
            if got != [STORED, b"NOT_STORED\r\n", True, STORED, b"DELETED\r\n"]:
                wrong.append(repr(got))
    return wrong


def outlasts(network: Network, c: Cluster, gateway: Node, machines: list[int],
             seconds: float, near: tuple[int, ...] = ()) -> None:
    """Pauses the network of these machines.  Each delete comes from a client that closes."""
    rows, over, name = records(b"row", 100), threading.Event(), f"a pause of {seconds} s"
    write(gateway, rows)
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        users = [pool.submit(browse, server, size, over)
                 for server in (gateway, c.node(0)) for size in (10, 10, 1000, 100000)]
        try:
            drop(network, machines, near)
            for key in rows:  # these sleeps are the pause
                with gateway.conn() as conn:
                    conn.send(b"set %s 0 0 1 noreply\r\n2\r\ndelete %s noreply\r\n" % (key, key))
                time.sleep(seconds / len(rows))
            network.heal()
            tap.ok(poll(lambda: not any(read(gateway, rows).values())), name + " loses no delete")
            poll(lambda: all(node.has_settled() for node in c.running()))
        finally:
            over.set()
        tap.is_([reply for user in users for reply in user.result()], [],
                "sessions and locks get no miss and no error")
    tap.is_([node.figure("died") for node in c.running()], [0] * len(c.running()),
            "no node is declared dead")


def gateway_pauses() -> None:
    with site() as (network, c, gateway):
        for seconds in (1.5, 4.5):
            outlasts(network, c, gateway, [GATEWAY], seconds)


def switch_pauses() -> None:
    for count in (2, 3):
        with site(count) as (network, c, gateway):
            for seconds in (1.5, 4.5):
                outlasts(network, c, gateway, list(range(count)), seconds)


def switch_pauses_while_the_gateway_hears_nodes() -> None:
    """The gateway shares the machine of one node, or reaches all over another network."""
    for near in (0,), (0, 1, 2):
        with site() as (network, c, gateway):
            outlasts(network, c, gateway, [0, 1, 2], 3, near)


def lock_of_a_client_that_has_given_up_is_not_taken() -> None:
    """Each client closes after a second, before or after the links have been given up."""
    with site() as (network, c, gateway):
        drop(network, [GATEWAY])
        locks = [b"lock:%d" % i for i in range(4)]
        for lock in locks:
            with gateway.conn() as conn:
                conn.send(b"add %s 0 0 1\r\n1\r\n" % lock)
                time.sleep(1)  # these sleeps are the pause
        network.heal()
        rows = records(b"row", 100)
        poll(lambda: write(gateway, rows) == rows)
        tap.is_(read(gateway, dict.fromkeys(locks)), dict.fromkeys(locks), "no lock is held")


def long_outage_is_a_finding() -> None:
    with site() as (network, c, gateway), gateway.conn() as conn:
        drop(network, [GATEWAY])
        conn.send(b"delete row-1 noreply\r\n")
        tap.is_(conn.get(b"row-2"), None, "a read misses in the end")
        network.heal()
        tap.ok(poll(lambda: "writes_dropped" in c.node(0).ctl("status", "--json")[1]),
               "the status of a node reports the dropped delete", c.node(0).ctl("status")[1])


if __name__ == "__main__":
    program_exists()
    tap.run([gateway_pauses, switch_pauses, switch_pauses_while_the_gateway_hears_nodes,
             lock_of_a_client_that_has_given_up_is_not_taken, long_outage_is_a_finding])
