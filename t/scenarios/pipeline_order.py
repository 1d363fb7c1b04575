#!/usr/bin/python3
"""Pipelined commands on one key run in their order while nodes come and go, with any replicas."""

import contextlib
import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import AGREE, Cluster  # noqa: E402
from machines import Load  # noqa: E402
from server import program_exists, wait_until  # noqa: E402

KEYS, DEPTH = 20, 10


class Appender(Load):
    """Appends the digits to new keys in one pipeline, and reads the keys in the same pipeline."""

    def __init__(self, conn, name):
        super().__init__(self.append)
        self.conn, self.name, self.whole, self.wrong = conn, name, 0, []

    def append(self, number):
        keys = [b"%s-%d-%d" % (self.name, number, i) for i in range(KEYS)]
        self.conn.send(b"".join(b"ms %s 1 MA N60\r\n%d\r\n" % (key, digit)
                                for digit in range(DEPTH) for key in keys) +
                       b"".join(b"mg %s v\r\n" % key for key in keys))
        replies = [self.conn.line() for _ in range(DEPTH * KEYS)]
        for i in range(KEYS):
            value = self.conn.line().strip() if self.conn.line().startswith(b"VA ") else b""
            stored = [ord("0") + digit for digit in range(DEPTH)
                      if replies[digit * KEYS + i] == b"HD\r\n"]
            found = [digit for digit in value if digit in stored]
            self.whole += len(found) == DEPTH
            # The key starts again if its only node has gone, so the first digits may be missing.
            if found != stored[len(stored) - len(found):]:
                self.wrong.append((value, bytes(stored)))

    def go_on(self):
        wanted = self.whole + 10 * KEYS
        tap.ok(wait_until(lambda: self.whole >= wanted or self.error, AGREE), "pipelines succeed")


def order_holds(replicas):
    with Cluster(3, replicas=replicas) as c, c.gateway() as gateway, \
            contextlib.ExitStack() as stack:
        loads = [stack.enter_context(Appender(stack.enter_context(server.conn()), name))
                 for server, name in ((c.node(0), b"node"), (gateway, b"gateway"))]

        def settle(count):
            c.agree(count)
            for load in loads:
                load.go_on()

        c.add()
        settle(4)
        c.leave(len(c.nodes) - 1)
        settle(3)
        for stop in c.kill, c.leave:
            stop(1)
            c.restart(1)
            settle(3)
        c.pause(2)
        c.agree(2, [c.node(0), c.node(1)])
        c.resume(2)
        settle(3)
    for load in loads:
        tap.ok(not load.wrong, f"replicas={replicas}: no command overtakes another",
               (len(load.wrong), load.whole, load.wrong[:10]))


def order_holds_with_one_replica():
    order_holds(1)


def order_holds_with_two_replicas():
    order_holds(2)


if __name__ == "__main__":
    program_exists()
    tap.run([order_holds_with_one_replica, order_holds_with_two_replicas])
