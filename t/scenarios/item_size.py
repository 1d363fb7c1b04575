#!/usr/bin/python3
"""item_size_max changes while a node runs. It limits the writes of clients, and nothing else."""

import os
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import resp  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from cluster import Cluster  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402

STORED = b"STORED\r\n"
VALUE = os.urandom(1500000).hex().encode()


def set_limit(size, *servers):
    for s in servers:
        assert s.once(b"config set item_size_max=%d\r\n" % size) == b"OK\r\n"
    for s in servers:
        with s.conn() as c:
            assert wait_until(lambda c=c: c.stats(b"settings")["item_size_max"] == str(size))


def accepts(s):
    """Returns for each protocol whether it stores VALUE."""
    with s.conn() as c, resp.connect(resp.port_of(s)) as r:
        return [
            c.set(b"text", VALUE) == STORED,
            resp.ask(r, "SET", "redis", VALUE) == b"+OK\r\n",
            web.status(s, "POST", "/set?key=http", VALUE) == 200,
        ]


def all_protocols_follow_the_limit():
    with Server(resp.PORT, "--http=127.0.0.1:0") as s:
        tap.is_(accepts(s), [False] * 3, "the default refuses the value")
        set_limit(4 << 20, s)
        tap.is_(accepts(s), [True] * 3, "a raised limit admits it")
        set_limit(1024, s)
        tap.is_(accepts(s), [False] * 3, "a lowered limit refuses it again")


def value_above_all_buffers_stays_readable():
    value = VALUE * 20
    bulk = b"$%d\r\n%s\r\n" % (len(value), value)
    with Server(resp.PORT, "--http=127.0.0.1:0", "-m", 128) as s, s.conn() as c:
        set_limit(64 << 20, s)
        with resp.connect(resp.port_of(s)) as r:
            tap.is_(resp.ask(r, "SET", "k", value), b"+OK\r\n", "the buffers grow with the limit")
            set_limit(1024, s)
            tap.is_(c.ask(b"append k 0 0 1\r\nx\r\n"), b"NOT_STORED\r\n", "it cannot grow")
            tap.is_(c.ask(b"touch k 999\r\n"), b"TOUCHED\r\n", "touch")
            tap.ok(c.get(b"k") == value, "get")
            tap.is_(web.status(s, "GET", "/get/k"), 200, "HTTP")
            tap.ok(resp.ask(r, "GETDEL", "k") == bulk, "GETDEL")


def queued_commands_parse_under_a_lowered_limit():
    word = VALUE[:200000]
    with Server(resp.PORT) as s, resp.connect(resp.port_of(s)) as r:
        for command in ["MULTI"], ["SET", "k", "v"], ["DELIFEQ", "k", word]:
            resp.ask(r, *command)
        set_limit(1024, s)
        tap.is_(resp.ask(r, "EXEC"), b"*2\r\n+OK\r\n:0\r\n", "EXEC runs all of them")


def restart_under_another_limit_keeps_the_item():
    for option in "--data-dir=%s", "--memory-file=%s/memory", "--flash-path=%s/flash:96m":
        with tempfile.TemporaryDirectory() as folder:
            for limit in "1m", "1k", "16m":
                with Server(option % folder, "-I", limit) as s, s.conn() as c:
                    assert wait_until(lambda c=c: c.set(b"ready", b"") == STORED)
                    if limit == "1m":
                        set_limit(4 << 20, s)
                        c.set(b"k", VALUE)
                    tap.ok(c.get(b"k") == VALUE, f"{option.split('=')[0]} with -I {limit}")


def new_replica_gets_an_item_above_the_limit():
    with Cluster(1) as cluster:
        set_limit(4 << 20, cluster.node(0))
        with cluster.conn(0) as c:
            tap.is_(c.set(b"k", VALUE), STORED, "one node has the item")
        set_limit(1 << 20, cluster.node(0))
        cluster.add()
        cluster.agree()
        cluster.rest()
        cluster.kill(0)
        cluster.agree()
        with cluster.conn(1) as c:
            tap.ok(wait_until(lambda: c.get(b"k") == VALUE), "it outlives that node")


if __name__ == "__main__":
    program_exists()
    tap.run(
        [
            all_protocols_follow_the_limit,
            value_above_all_buffers_stays_readable,
            queued_commands_parse_under_a_lowered_limit,
            restart_under_another_limit_keeps_the_item,
            new_replica_gets_an_item_above_the_limit,
        ]
    )
