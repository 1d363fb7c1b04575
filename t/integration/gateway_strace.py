#!/usr/bin/python3
"""Traces the system calls of a node that serves gateways."""

import os
import shutil
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from gateway_checks import forwards, path  # noqa: E402
from server import program_exists, wait_until  # noqa: E402


def traced_sends():
    with open(path("trace")) as calls:
        return calls.read()


def copy_leaves_before_the_reply():
    """Otherwise a kill between the two would undo an acknowledged write."""
    trace = ["strace", "-D", "-fqq", "-s", "5000", "-e", "trace=/^(send|epoll_p?wait)",
             "-o", path("trace")]
    if not shutil.which("strace") or subprocess.run([*trace, "true"], check=False).returncode:
        tap.skip("the order of copy and reply", "strace does not work here")
        return
    sent = []

    def write_through_both(conns, keys):
        numbers = [b"%05d" % (len(sent) + i) for i in (0, 1)]
        for conn, key, number in zip(conns, keys, numbers):
            conn.send(b"ms %s 9 Oreply%s\r\ncopy%s\r\n" % (key, number, number))
        sent.extend(conn.ask(b"").split()[1][6:].decode() for conn in conns)

    def count_batches():
        return sum(line.count("copy") == 2 for line in traced_sends().splitlines())

    # strace does not show the bytes that go through a ring.  A batch has the same order without it.
    with Cluster(2, "-t", "1", "--io-uring=no", under=[trace, ()]) as c, \
            c.gateway() as one, c.gateway() as other:
        tap.ok(forwards(one) and forwards(other), "the gateways forward")
        keys = c.keys_of(0, 2)
        with one.conn() as first, other.conn() as second:
            # The node reads both gateways in a batch if their writes arrive together.
            tap.ok(wait_until(lambda: write_through_both((first, second), keys) or
                              count_batches() > 5), "writes")
    calls = traced_sends()
    tap.is_([number for number in sent
             if not 0 <= calls.find("copy" + number) < calls.find("Oreply" + number)], [],
            "the order")
    tap.is_([number for number in sent if polls_between(calls, "copy" + number, "Oreply" + number)],
            [], "the worker does not poll between the two")


def polls_between(calls, first, second):
    """True if the thread that sends the first text calls epoll before the second one is sent."""
    start = calls.rfind("\n", 0, calls.find(first)) + 1
    lines = [line.split(None, 1) for line in calls[start:calls.rfind("\n", 0, calls.find(second))]
             .splitlines()]
    return any(thread == lines[0][0] and "epoll" in call for thread, call in lines)


if __name__ == "__main__":
    program_exists()
    tap.run([copy_leaves_before_the_reply])
