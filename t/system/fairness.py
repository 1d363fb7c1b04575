#!/usr/bin/python3
"""One client keeps neither the worker nor the memory from the others.

Turns are judged by the worker's CPU time, which a loaded machine changes little.
"""

import glob
import os
import socket
import statistics
import sys
import tempfile
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import hogs  # noqa: E402
import tap  # noqa: E402
from server import REFERENCE, SANITIZED, Server, program_exists, wait_until  # noqa: E402

SCALE = 0.04 if SANITIZED else 0.1
TURN_MS = 10 if SANITIZED else 1
STORED = b"STORED\r\n"


def cpu_ms(s, thread="mp-worker-0"):
    """CPU time of the threads with that name."""
    total = 0
    for task in glob.glob("/proc/%d/task/*" % s.pid):
        with open(task + "/comm") as name, open(task + "/schedstat") as times:
            total += int(times.read().split()[0]) if name.read().strip() == thread else 0
    return total / 1e6


def cost(s, c, step):
    """The worker's CPU time for one step, and the number of turns."""
    turns, before = int(c.stats(b"latency")["turn_count"]), cpu_ms(s)
    step()
    took = cpu_ms(s) - before  # without the turn of the next line, which is not counted either
    turns = int(c.stats(b"latency")["turn_count"]) - turns - 1
    return took, max(turns, 1)


def turns_are_short():
    """Walks the list of loads."""
    for load, options in hogs.loads(SCALE):
        if load is hogs.long_append:
            continue  # see append_time_is_linear
        with Server(*options) as s, hogs.connect(s) as c:
            step = load(s, SCALE)
            costs = [cost(s, c, step) for _ in range(9)]
            turn = statistics.median(ms / turns for ms, turns in costs)
            tap.ok(turn < TURN_MS, load.__doc__, costs)
            tap.note("%.2f ms per turn" % turn)
            if load is hogs.handshakes:
                tap.ok(cpu_ms(s, "mp-tls") > 0.1 * len(costs), "another thread computes them")
            if load is hogs.appends:
                tap.ok("turn_longest_us:append" in c.stats(b"latency"), "the command is named")


def append_time_is_linear():
    """Small pieces make a copy that searches for each piece stand out."""
    with Server("-t", 1, "-m", 200, "-I", "32m", "-o", "slab_chunk_max=4") as s, s.conn() as c:
        took = []
        for scale in (0.01, 0.2):
            step = hogs.long_append(s, scale)
            took.append(statistics.median(cost(s, c, step)[0] for _ in range(5)))
        tap.ok(took[1] < 100 * took[0], "20 times the length, far from 400 times the CPU", took)


def start_readers(s, c, count, value):
    """Connections that each have received the first line of a value of their own."""
    readers = []
    for i in range(count):
        if c.set(b"k%d" % i, value) != STORED:
            break
        readers.append(s.conn())
        readers[-1].send(b"get k%d\r\n" % i)
        readers[-1].sock.recv(1, socket.MSG_PEEK)
    return readers


def is_whole(reader, value):
    """Reads the reply to its end, and closes."""
    with reader:
        return reader.line().startswith(b"VALUE") and \
            reader.exact(len(value) + 7) == value + b"\r\nEND\r\n"


def slow_readers_do_not_block_writes():
    """The values in flight exceed the cache: the kernel takes them."""
    value = os.urandom(900000)
    with Server("-m", 16) as s, s.conn() as c:
        readers = start_readers(s, c, 30, value)
        tap.is_(len(readers), 30, "no write is refused")
        tap.ok(all([is_whole(r, value) for r in readers]), "each reader gets its value")


def only_stalled_readers_are_closed():
    """A Unix socket takes little, so memory does run out."""
    value = os.urandom(1000000)
    with tempfile.TemporaryDirectory() as folder, \
            Server("-m", 8, "-t", 1, "-s", folder + "/s", tcp=False, unix=folder + "/s") as s, \
            s.conn() as c:
        slow, *stalled = start_readers(s, c, 20, value)
        begin = time.monotonic()

        def recovered():
            while len(slow.have) < min(len(value), 180000 * (time.monotonic() - begin)):
                got = slow.sock.recv(8192)
                slow.have += got
                if not got:
                    break
            return c.set(b"new", value) == STORED
        tap.ok(len(stalled) < 19 and wait_until(recovered), "writes fail, then work again")
        tap.ok(is_whole(slow, value), "the slow reader gets its value")
        tap.ok(not all([is_whole(r, value) for r in stalled]), "stalled readers are closed")


if __name__ == "__main__":
    program_exists()
    certs.program_exists()
    if REFERENCE or not os.path.exists("/proc/self/schedstat"):
        tap.skip_all("needs magpied, and the CPU time of its threads")
    tap.run([turns_are_short, append_time_is_linear, slow_readers_do_not_block_writes,
             only_stalled_readers_are_closed])
