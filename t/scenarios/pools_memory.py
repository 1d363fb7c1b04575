#!/usr/bin/python3
"""Idle sessions in a pool with a reserve outlast a neighbour's flood, and the loss of nodes."""

import contextlib
import itertools
import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import changes  # noqa: E402
import tap  # noqa: E402
from bulk import MIB, noise  # noqa: E402
from cluster import Cluster, poll  # noqa: E402
from flash_files import Files  # noqa: E402
from gateway_checks import forwards  # noqa: E402
from server import Server, program_exists  # noqa: E402

POOLS = """
sessions prefix=session_ level=all reserve=20%
carts    prefix=cart_ reserve=12m
"""
NUMBERS = itertools.count()


def idle(prefix):
    """Returns 1,000 values; the smaller ones cannot go to flash."""
    return {b"%b_%d" % (prefix, n): noise(n, 1500 if n % 2 else 60) for n in range(1000)}


def fill(gateway, values):
    with gateway.conn() as conn:
        conn.send(b"".join(b"set %b 0 0 %d\r\n%b\r\n" % (key, len(value), value)
                           for key, value in values.items()))
        replies = {conn.line() for _ in values}
    assert replies == {b"STORED\r\n"}, replies


def found(gateway, values):
    """Counts the keys by their sizes, which needs no read from flash."""
    with gateway.conn() as conn:
        conn.send(b"".join(b"mg %b s\r\n" % key for key in values))
        return sum(conn.line() == b"HD s%d\r\n" % len(value) for value in values.values())


def pool_rows(node):
    with node.conn() as conn:
        return conn.stats(b"pools")


def flood(gateway, mib):
    for size in itertools.islice(itertools.cycle((700, 9000, 40000)), mib):
        keys = itertools.islice(NUMBERS, MIB // size)
        fill(gateway, {b"thumb_%d" % n: os.urandom(size) for n in keys})


@contextlib.contextmanager
def site(pools, has_flash):
    """Yields three nodes and their gateway."""
    with Files() as files:
        path = os.path.join(files.folder, "pools")
        with open(path, "w") as file:
            file.write(pools)
        with Cluster(3, "-m", 16, "-t", 2, env=files.env, pools_file=path,
                     flash_path=files.path + "%d:16m" if has_flash else None) as c, \
                c.gateway() as gateway:
            tap.ok(forwards(gateway), "the gateway forwards")
            yield c, gateway


def sessions_outlast(has_flash):
    mib = 100 if has_flash else 60
    with site(POOLS, has_flash) as (c, gateway):
        flood(gateway, mib)  # a full replica would decline the copies of the carts
        values, unreserved = idle(b"session") | idle(b"cart"), idle(b"other")
        fill(gateway, values | unreserved)

        def check(event):
            c.agree()
            poll(lambda: all(node.has_settled() for node in c.running()))
            flood(gateway, mib)
            tap.ok(poll(lambda: not c.astray(values)), "all have both copies " + event,
                   list(c.astray(values))[:10])
            parts = sum(int(pool_rows(node)["carts:reserve_bytes"]) for node in c.running())
            tap.is_(round(parts / MIB, 1), 12, "the nodes' parts add up to the size")

        check("after a flood")
        tap.ok(found(gateway, unreserved) < 900, "other idle keys are evicted")
        c.kill(0)
        c.agree()
        c.restart(0)
        check("after a resync")
        c.add()
        check("after a join")
        tap.is_((c.node(1).ctl("drain")[0], c.node(1).wait()), (0, 0), "a node drains")
        c.leave(1)
        check("after a drain")
        c.kill(2)
        c.agree()
        flood(gateway, mib)
        tap.is_(found(gateway, values), len(values), "all outlast a killed node")


def reserved_sessions_outlast_a_flood_in_memory():
    sessions_outlast(has_flash=False)


def reserved_sessions_outlast_a_flood_with_full_flash():
    sessions_outlast(has_flash=True)


def new_reserve_brings_the_copies_back():
    for reserve in "20%", "12m":
        with site("# none\n", has_flash=False) as (c, gateway):
            flood(gateway, 60)
            values = idle(b"cart")
            fill(gateway, values)
            flood(gateway, 6)
            tap.ok(len(c.astray(values)) > 100, "full nodes lack copies")
            with open(c.settings["pools_file"], "w") as file:
                file.write(f"carts prefix=cart_ reserve={reserve}\n")
            changes.says(c.node(0), "reserve=", "pools")
            changes.sync(c)
            tap.is_(len(c.astray(values)), 0, f"with {reserve}, all are there after sync-status")


def flood_at_level_all_above_its_max_evicts_no_other_key():
    for has_flash in (False, True):
        with site("thumbs prefix=thumb_ level=all max=30%\n", has_flash) as (c, gateway):
            values = idle(b"other")
            fill(gateway, values)
            flood(gateway, 150)
            tap.is_(found(gateway, values), len(values),
                    f"all other keys are there; flash: {has_flash}")


def recovery_into_less_memory_keeps_and_counts_the_reserved_items():
    with Files() as files:
        with open(files.path, "w") as file:
            file.write("sessions prefix=session_ reserve=20%\n")
        options = ("--pools-file=" + files.path, "--data-dir=" + os.path.join(files.folder, "data"))
        values = idle(b"session")
        with Server("-m", 64, *options) as node:
            fill(node, values)
            flood(node, 40)
        with Server("-m", 8, *options) as node:
            tap.ok(poll(lambda: found(node, values) == len(values)), "all sessions are back")
            tap.is_(pool_rows(node)["sessions:items"], "1000", "they are counted")


if __name__ == "__main__":
    program_exists()
    tap.run([reserved_sessions_outlast_a_flood_in_memory,
             reserved_sessions_outlast_a_flood_with_full_flash,
             new_reserve_brings_the_copies_back,
             flood_at_level_all_above_its_max_evicts_no_other_key,
             recovery_into_less_memory_keeps_and_counts_the_reserved_items])
