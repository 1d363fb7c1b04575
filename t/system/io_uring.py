#!/usr/bin/python3
"""Connections that are ready together get the same replies with and without io_uring."""

import contextlib
import ctypes
import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from batches import CLIENTS, exchange, shown  # noqa: E402
from server import PROGRAM, Server, program_exists  # noqa: E402
from tls_world import WORLD, connect  # noqa: E402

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


def ring_operations(node):
    """Returns how many operations the node's rings have completed."""
    total = 0
    for fd in os.listdir(f"/proc/{node.pid}/fd"):
        with contextlib.suppress(FileNotFoundError), open(f"/proc/{node.pid}/fdinfo/{fd}") as info:
            total += sum(int(line.split()[1]) for line in info if line.startswith("CqTail:"))
    return total


def both_paths_answer_alike():
    for setting in ("yes", "no"):
        is_used = setting == "yes" and is_available()
        with Server("-t", "1", "-r", "--io-uring=" + setting) as node:
            tap.is_(shown(node), "yes" if is_used else "no", setting + ": stats settings")
            exchange(node, setting)
            tap.is_(ring_operations(node) >= CLIENTS, is_used, setting + ": the ring is used")


def tls_clients_share_the_ring():
    with Server("-t", "1", "-r", "-Z", *WORLD.words()) as node:
        exchange(node, "TLS", connect)
        tap.is_(ring_operations(node) >= CLIENTS, is_available(), "TLS: the ring is used")


if __name__ == "__main__":
    program_exists()
    tap.run([both_paths_answer_alike, tls_clients_share_the_ring])
