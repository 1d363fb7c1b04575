#!/usr/bin/python3
"""A Redis MULTI on one key is atomic at its primary, also through a gateway."""

import os
import sys
import threading

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import resp  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from gateway_checks import forwards  # noqa: E402
from resp import PORT, connect, port_of  # noqa: E402
from server import program_exists  # noqa: E402


def multi(conn, *commands):
    """Returns the reply to EXEC."""
    commands = [["MULTI"], *commands, ["EXEC"]]
    conn.send(b"".join(resp.encode(*words) for words in commands))
    return [resp.answer(conn) for _ in commands][-1]


def no_client_sees_a_part(ports):
    """Each transaction leaves the counter at 0, and with a TTL."""
    seen = set()
    steps = ["DEL", "n"], ["INCR", "n"], ["DECR", "n"], ["EXPIRE", "n", 99]

    def run(port):
        with connect(port) as conn:
            for _ in range(100):
                seen.add(multi(conn, *steps))
                seen.add(resp.ask(conn, "GET", "n"))

    with connect(ports[0]) as conn:
        resp.ask(conn, "SET", "n", 0)
    threads = [threading.Thread(target=run, args=(port,)) for port in ports]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    tap.is_(seen, {b"*4\r\n:1\r\n:1\r\n:0\r\n:1\r\n", b"$1\r\n0\r\n"}, "no client sees a part")


def long_requests_and_replies_travel(port):
    value = os.urandom(700000)
    bulk = b"$%d\r\n%s\r\n" % (len(value), value)
    with connect(port) as conn:
        got = multi(conn, ["SET", "k", value[::-1]], ["SET", "k", value], *[["GET", "k"]] * 2)
        tap.ok(got == b"*4\r\n+OK\r\n+OK\r\n" + 2 * bulk, "both may exceed item_size_max", got[:80])
        got = multi(conn, ["PERSIST", "k"], *[["GET", "k"]] * 40, ["DEL", "k"])
        tap.ok(got.startswith(b"-OOM"), "a reply beyond the limit fails the whole", got[:80])
        tap.ok(resp.ask(conn, "GETDEL", "k") == bulk, "and changes nothing")
        tap.is_(resp.ask(conn, "TYPE", "k"), b"+none\r\n", "GETDEL has deleted the key")


def through_nodes_and_a_gateway():
    with Cluster(3, PORT, write_level="all") as c, c.gateway(PORT) as gateway:
        tap.ok(forwards(gateway), "the gateway forwards")
        no_client_sees_a_part([port_of(one) for one in (gateway, *c.running())])
        long_requests_and_replies_travel(port_of(gateway))


def a_full_cache_still_replies():
    """Without eviction, there is no room for an item that holds the reply."""
    value = os.urandom(20000)
    with Cluster(1, PORT, "-M", "-m", "16") as c, c.gateway(PORT) as gateway:
        tap.ok(forwards(gateway), "the gateway forwards")
        for server in (*c.running(), gateway):
            with connect(port_of(server)) as conn:
                resp.ask(conn, "SET", "k", value)
                for i in range(2000):
                    resp.ask(conn, "SET", f"fill:{i}", value, "NX")
                tap.ok(resp.ask(conn, "SET", "more", value).startswith(b"-OOM"), "it is full")
                got = resp.ask(conn, "GETDEL", "k")
                tap.ok(got == b"$20000\r\n%s\r\n" % value, "GETDEL returns the value", got[:80])


if __name__ == "__main__":
    program_exists()
    tap.run([through_nodes_and_a_gateway, a_full_cache_still_replies])
