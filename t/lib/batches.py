"""Has the requests of many connections wait for the same loop iteration, and checks the replies."""

import contextlib
import os
import signal

import tap
from server import wait_until

CLIENTS = 100  # more than one batch
SIZES = (1, 100, 4096, 8100, 8192, 20000, 70000)  # around the limit of a batched read and send


def shown(node):
    with node.conn() as conn:
        return conn.stats(b"settings")["io_uring"]


def is_stopped(node):
    def state(task):
        with open(f"/proc/{node.pid}/task/{task}/stat") as line:
            return line.read().rpartition(") ")[2][0]

    return all(state(task) == "T" for task in os.listdir(f"/proc/{node.pid}/task"))


def ask_together(node, conns, requests, replies):
    """Has all requests wait for the same loop iteration.  Returns the number of wrong replies."""
    os.kill(node.pid, signal.SIGSTOP)
    try:
        wait_until(lambda: is_stopped(node))
        for conn, request in zip(conns, requests):
            conn.send(request[:30000])  # fits into the socket
    finally:
        os.kill(node.pid, signal.SIGCONT)
    for conn, request in zip(conns, requests):
        conn.send(request[30000:])
    return sum(conn.exact(len(reply)) != reply for conn, reply in zip(conns, replies))


def exchange(node, name, connect=None):
    values = [(b"%d," % i * SIZES[-1])[:SIZES[i % len(SIZES)]] for i in range(CLIENTS)]
    sets = [b"set k%d 0 0 %d\r\n%s\r\n" % (i, len(v), v) for i, v in enumerate(values)]
    gets = [b"get k%d\r\n" % i for i in range(CLIENTS)]
    hits = [b"VALUE k%d 0 %d\r\n%s\r\nEND\r\n" % (i, len(v), v) for i, v in enumerate(values)]
    with contextlib.ExitStack() as stack:
        conns = [stack.enter_context(connect(node) if connect else node.conn())
                 for _ in range(CLIENTS)]
        for conn in conns:
            conn.ask(b"mn\r\n")
        tap.is_(ask_together(node, conns, sets, [b"STORED\r\n"] * CLIENTS), 0, name + ": sets")
        tap.is_(ask_together(node, conns, [get + get[:5] for get in gets], hits), 0,
                name + ": gets, each with the start of another")
        tap.is_(ask_together(node, conns, [get[5:] + b"quit\r\n" for get in gets], hits), 0,
                name + ": their ends, and quit")
        tap.ok(all(conn.closed() for conn in conns), name + ": all are closed")
