#!/usr/bin/python3
"""Tests pools with near through a gateway with several threads."""

import contextlib
import os
import signal
import sys
import tempfile
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import flashing  # noqa: E402
import packets  # noqa: E402
import resp  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from cluster import Cluster, poll  # noqa: E402
from server import program_exists  # noqa: E402

THREADS = 4


def is_near(gateway):
    before = gateway.figure("near_misses")
    gateway.once(b"get n:absent\r\n" * 2)
    return gateway.figure("near_misses") > before


@contextlib.contextmanager
def running(count, *options, tenant="", **settings):
    """Yields a cluster, a gateway, and a connection to each of its threads."""
    with contextlib.ExitStack() as stack:
        pools = stack.enter_context(tempfile.NamedTemporaryFile("w"))
        print("catalog prefix=n prefix=flash: near=60s", tenant and "users=" + tenant,
              file=pools, flush=True)
        c = stack.enter_context(Cluster(count, *options, pools_file=pools.name, **settings))
        gateway = stack.enter_context(
            c.gateway("-t", str(THREADS), "--resp-port=-1", "--http=127.0.0.1:0",
                      "--tenant=" + tenant))
        tap.ok(poll(lambda: is_near(gateway)), "the gateway has the pools")
        conns = [stack.enter_context(gateway.conn()) for _ in range(THREADS)]
        tap.ok(poll(lambda: all(one.set(b"n:0", b"x") == b"STORED\r\n" for one in conns)),
               "each thread forwards")
        yield c, gateway, conns


def all_protocols_share_a_copy():
    with running(1) as (c, gateway, conns), resp.connect(resp.port_of(gateway)) as redis:
        def near(read):
            """Returns a reply from the copy. Any single read may be one that renews it."""
            for _ in range(3):
                before, reply = gateway.figure("forwarded"), read()
                if gateway.figure("forwarded") == before:
                    return reply
            return None

        conns[0].set(b"n:1", b"one", flags=7)
        binary = packets.packet("getk", b"n:1", opaque=9)
        for request in (b"get n:1 n:absent\r\n", b"mg n:1 v f k s\r\n", binary):
            tap.is_(near(lambda r=request: gateway.once(r)), c.node(0).once(request), repr(request))
        tap.is_(near(lambda: resp.ask(redis, b"MGET", b"n:1", b"n:absent")),
                b"*2\r\n$3\r\none\r\n$-1\r\n", "Redis")
        page = near(lambda: web.ask(gateway, "GET", "/get/n:1")[2])
        tap.ok("one" in str(page), "HTTP", page)
        cas = packets.answers(gateway.once(binary))[0].cas
        c.node(0).once(b"set n:1 0 0 3\r\ntwo\r\n")
        lost, again = packets.answers(
            gateway.once(packets.store("set", b"n:1", b"x", cas=cas) + binary))
        tap.ok(lost.status != 0 and again.value == b"two", "an outdated cas value fails once")
        conns[1].get(b"n:1")
        for line in (b"MULTI", b"SET n:1 three", b"EXPIRE n:1 99", b"EXEC"):
            resp.ask(redis, *line.split())
        tap.is_(conns[2].get(b"n:1"), b"three", "a transaction shows")
        node, own = c.conn().stats(), conns[0].stats()
        tap.is_(int(own["get_hits"]), int(node["get_hits"]) - 3 + gateway.figure("near_hits"),
                "stats has each hit once")
        reads = gateway.figure("near_hits") + gateway.figure("near_misses")
        tap.ok(poll(lambda: conns[0].stats() and
                    int(c.conn().stats(b"pools")["catalog:near_reads"]) == reads),
               "the node gets the counts of the pool")


def flush_of_a_tenant_shows():
    with running(1, tenant="shop") as (_, _, conns):
        for flush in (b"flush_all\r\n", b"flush_all 1\r\n"):
            conns[0].set(b"n:1", b"x")
            conns[1].get(b"n:1")
            tap.is_(conns[2].ask(flush), b"OK\r\n", repr(flush))
            conns[1].get(b"n:1")
            poll(lambda: conns[0].ask(b"mg n:1 c\r\n") == b"EN\r\n")
            tap.is_(conns[3].get(b"n:1"), None, "the copy ends with the item")


def write_shows_on_all_threads():
    with running(1) as (_, gateway, conns):
        wrong = 0
        for i in range(60):
            value = b"%d" % i * (1, 2000, 100000)[i % 3]
            writer, racer = conns[i % THREADS], conns[(i + 1) % THREADS]
            writer.ask(b"touch n:1 0\r\n")
            racer.send(b"get n:1\r\n")
            writer.set(b"n:1", value)
            racer.until(b"END\r\n")
            wrong += sum(one.get(b"n:1") != value for one in conns)
        tap.is_(wrong, 0, "no read is older than the last write")
        tap.ok(gateway.figure("near_hits") > 60, "although copies answer")


def hot_key_reaches_its_primary_rarely():
    with running(1) as (c, gateway, conns), gateway.clock_paused():
        conns[0].set(b"n:hot", b"x")
        for key in (b"n:hot", b"n:none"):
            before, began = c.stat("cmd_get"), time.monotonic()
            for _ in range(20):
                for one in conns:
                    one.send(b"get %b\r\n" % key * 100 + b"mn\r\n")
                for one in conns:
                    one.until(b"MN\r\n")
            reads, took = c.stat("cmd_get") - before, time.monotonic() - began
            tap.ok(reads <= 1 + 10 * took, key.decode(), reads)


def value_on_flash_becomes_a_copy():
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder, \
            running(1, "-m", "8", flash_path=folder + "/flash:64m") as (c, gateway, conns), \
            c.conn() as direct:
        keys = flashing.fill(direct, 100)[:12]
        request = b"get %b\r\n" % b" ".join(keys)
        first = conns[0].ask(request, b"END\r\n")
        tap.ok(c.stat("get_extstore") > 0, "values come from flash")
        tap.ok(conns[1].ask(request, b"END\r\n") == first, "the copies are the same")
        tap.is_(gateway.figure("near_hits"), len(keys), "each key has one")


def copies_follow_a_failover_and_the_pools():
    with running(3, write_level="all") as (c, gateway, conns):
        c.rest()
        key = c.keys_of(2, 1, b"n")[0]
        conns[0].set(key, b"old")
        conns[0].get(key)
        c.kill(2)
        tap.is_(conns[1].get(key), b"old", "a read during the failover")
        tap.ok(poll(lambda: conns[2].set(key, b"new") == b"STORED\r\n"), "a write")
        tap.is_(conns[3].get(key), b"new", "it shows")
        c.start(2)
        with open(c.settings["pools_file"], "w") as pools:
            print("catalog prefix=n:", file=pools)
        for node in c.running():
            os.kill(node.pid, signal.SIGHUP)
        tap.ok(poll(lambda: not is_near(gateway)), "near ends with its option")


if __name__ == "__main__":
    program_exists()
    tap.run([all_protocols_share_a_copy, flush_of_a_tenant_shows, write_shows_on_all_threads,
             hot_key_reaches_its_primary_rarely, value_on_flash_becomes_a_copy,
             copies_follow_a_failover_and_the_pools])
