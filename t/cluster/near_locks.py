#!/usr/bin/python3
"""Tests that near does not defeat an application's own lock against stampedes.

After a miss, dogpile.cache takes a lock with add and reads the key again. It computes the value
only if that read misses too. So the second read must not get a miss that the gateway has kept.
"""

import contextlib
import os
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import resp  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster, poll  # noqa: E402
from server import program_exists  # noqa: E402

GATEWAYS = 6
POOLS = """near   prefix=near:   near=60s
brief  prefix=brief:  near=60s refill=10ms
refill prefix=refill: near=60s refill=800ms
"""
LOCKS = (b"_lock%b", b"%b:lock")  # dogpile.cache's is outside the key's pool, and cacheops' inside


class Memcached:
    """The commands of an application, in the text protocol."""

    def __init__(self, gateway):
        self.conn = gateway.conn()

    def begin_read(self, key):
        self.conn.send(b"get %b\r\n" % key)

    def has_missed(self):
        return self.conn.until(b"END\r\n") == b"END\r\n"

    def add(self, key):
        return self.conn.ask(b"add %b 0 30 1\r\nx\r\n" % key) == b"STORED\r\n"

    def set(self, key):
        return self.conn.set(key, b"page") == b"STORED\r\n"

    def delete(self, key):
        return self.conn.ask(b"delete %b\r\n" % key) == b"DELETED\r\n"


class Redis:
    """The same in the Redis protocol."""

    def __init__(self, gateway):
        self.conn = resp.connect(resp.port_of(gateway))

    def begin_read(self, key):
        self.conn.send(resp.encode("GET", key))

    def has_missed(self):
        return resp.answer(self.conn) == b"$-1\r\n"

    def add(self, key):
        return resp.ask(self.conn, "SET", key, "x", "NX", "EX", 30) == b"+OK\r\n"

    def set(self, key):
        return resp.ask(self.conn, "SET", key, "page") == b"+OK\r\n"

    def delete(self, key):
        return resp.ask(self.conn, "DEL", key) == b":1\r\n"


def misses(client, key):
    client.begin_read(key)
    return client.has_missed()


def computes_under_lock(client, key, lock):
    """Does what follows the first miss. True if the client has to compute the value."""
    assert client.add(lock % key)
    is_missing = misses(client, key)
    assert not is_missing or client.set(key)
    assert client.delete(lock % key)
    return is_missing


def after_all_have_missed(clients, key, lock):
    """Returns the computations if the first one ends after all clients have got their misses."""
    assert all(misses(client, key) for client in clients)
    return sum(computes_under_lock(client, key, lock) for client in clients)


def while_others_wait(clients, key, lock):
    """Returns the computations if the first one runs during the reads of the other clients."""
    first, *others = clients
    assert misses(first, key)
    for client in others:
        client.begin_read(key)
    return computes_under_lock(first, key, lock) + sum(
        client.has_missed() and computes_under_lock(client, key, lock) for client in others)


def is_near(gateway):
    before = gateway.figure("near_misses")
    gateway.once(b"get near:absent\r\n" * 2)
    return gateway.figure("near_misses") > before


def key_is_computed_once_at_six_gateways():
    with contextlib.ExitStack() as stack:
        pools = stack.enter_context(tempfile.NamedTemporaryFile("w"))
        print(POOLS, file=pools, flush=True)
        c = stack.enter_context(Cluster(1, pools_file=pools.name))
        gateways = [stack.enter_context(c.gateway("-t", "1", resp.PORT)) for _ in range(GATEWAYS)]
        tap.ok(poll(lambda: all(map(is_near, gateways))), "the gateways have the pools")
        for protocol in Memcached, Redis:
            clients = list(map(protocol, gateways))
            for client in clients:
                stack.enter_context(client.conn)
            for prefix, play, why in (("near", after_all_have_missed, "without refill"),
                                      ("brief", after_all_have_missed, "refill has run out"),
                                      ("refill", while_others_wait, "within refill")):
                keys = [f"{prefix}:{protocol.__name__}{i}".encode() for i in range(len(LOCKS))]
                tap.is_([play(clients, *one) for one in zip(keys, LOCKS)], [1] * len(LOCKS),
                        f"{protocol.__name__}: {why}")


if __name__ == "__main__":
    program_exists()
    tap.run([key_is_computed_once_at_six_gateways])
