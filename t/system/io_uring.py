#!/usr/bin/python3
"""Connections that are ready together get the same replies with and without io_uring."""

import contextlib
import ctypes
import os
import shutil
import signal
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from server import PROGRAM, SANITIZED, Server, program_exists, wait_until  # noqa: E402

CLIENTS = 100  # more than one batch
SIZES = (1, 100, 4096, 8100, 8192, 20000, 70000)  # around the limit of a batched read and send
SYS_IO_URING_SETUP = 425
IORING_SETUP_SUBMIT_ALL = 1 << 7


def is_available():
    """True if the build has liburing, and the kernel gives this process a ring."""
    with open(PROGRAM, "rb") as program:
        if b"liburing.so" not in program.read():
            return False
    parameters = (ctypes.c_uint32 * 30)(0, 0, IORING_SETUP_SUBMIT_ALL)
    ring = ctypes.CDLL(None).syscall(SYS_IO_URING_SETUP, 1, parameters)
    if ring >= 0:
        os.close(ring)
    return ring >= 0


def shown(node):
    with node.conn() as conn:
        return conn.stats(b"settings")["io_uring"]


def ring_operations(node):
    """Returns how many operations the node's rings have completed."""
    total = 0
    for fd in os.listdir(f"/proc/{node.pid}/fd"):
        with contextlib.suppress(FileNotFoundError), open(f"/proc/{node.pid}/fdinfo/{fd}") as info:
            total += sum(int(line.split()[1]) for line in info if line.startswith("CqTail:"))
    return total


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


def exchange(node, name):
    values = [(b"%d," % i * SIZES[-1])[:SIZES[i % len(SIZES)]] for i in range(CLIENTS)]
    sets = [b"set k%d 0 0 %d\r\n%s\r\n" % (i, len(v), v) for i, v in enumerate(values)]
    gets = [b"get k%d\r\n" % i for i in range(CLIENTS)]
    hits = [b"VALUE k%d 0 %d\r\n%s\r\nEND\r\n" % (i, len(v), v) for i, v in enumerate(values)]
    with contextlib.ExitStack() as stack:
        conns = [stack.enter_context(node.conn()) for _ in range(CLIENTS)]
        for conn in conns:
            conn.ask(b"mn\r\n")
        tap.is_(ask_together(node, conns, sets, [b"STORED\r\n"] * CLIENTS), 0, name + ": sets")
        tap.is_(ask_together(node, conns, [get + get[:5] for get in gets], hits), 0,
                name + ": gets, each with the start of another")
        tap.is_(ask_together(node, conns, [get[5:] + b"quit\r\n" for get in gets], hits), 0,
                name + ": their ends, and quit")
        tap.ok(all(conn.closed() for conn in conns), name + ": all are closed")


def both_paths_answer_alike():
    for setting in ("yes", "no"):
        is_used = setting == "yes" and is_available()
        with Server("-t", "1", "-r", "--io-uring=" + setting) as node:
            tap.is_(shown(node), "yes" if is_used else "no", setting + ": stats settings")
            exchange(node, setting)
            tap.is_(ring_operations(node) >= CLIENTS, is_used, setting + ": the ring is used")


def both_paths_work_in_one_cluster():
    with Cluster(3, "-t", "1", under=[(), (), ("env", "MAGPIE_IO_URING=no")]) as cluster:
        tap.is_(shown(cluster.node(2)), "no", "one node makes plain system calls")
        for index in (0, 2):
            exchange(cluster.node(index), f"node {index}")


def node_falls_back_under_valgrind():
    if SANITIZED or not shutil.which("valgrind"):
        tap.skip("valgrind", "it is missing, or the build has a sanitizer")
        return
    with Server("-t", "1", "-o", "no_drop_privileges",
                under=["valgrind", "--tool=none", "-q"]) as node:
        tap.is_(shown(node), "no", "valgrind")


if __name__ == "__main__":
    program_exists()
    tap.run((both_paths_answer_alike, both_paths_work_in_one_cluster,
             node_falls_back_under_valgrind))
