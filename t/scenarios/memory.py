#!/usr/bin/python3
"""Tests that slow clients and slow replicas take a bounded amount of memory, which returns to the
system."""

import os
import signal
import sys
import threading

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from server import SANITIZED, wait_until  # noqa: E402

TOTAL = 28  # MiB of buffers, with -m 32


def resident(node, which="VmRSS"):
    """MiB."""
    return node.status(which) >> 10


def stays_within_total(node, before):
    """The node's peak, and what it keeps afterwards."""
    if SANITIZED:  # its memory says nothing
        return
    tap.between(resident(node, "VmHWM") - before, -2, TOTAL, "MiB at the peak")
    tap.ok(wait_until(lambda: resident(node) <= before + 8), "the memory returns to the system",
           (before, resident(node)))


def late_readers_get_all_forwarded_values():
    """Clients ask for ten times the total, and read one after the other, the last one first."""
    for size, count in ((1000000, 2), (40000, 40)):
        with Cluster(2, "-m", 32, replicas=1) as c, c.conn() as conn:
            keys = c.keys_of(1, 10)
            values = {key: os.urandom(size) for key in keys}
            for key in keys:
                conn.set(key, values[key])
            node, readers = c.node(0), [c.conn() for _ in range(150)]
            before = resident(node)
            asked = [[keys[(i + j) % 10] for j in range(count)] for i in range(len(readers))]
            for reader, names in zip(readers, asked):
                reader.send(b"get " + b" ".join(names) + b"\r\n")
            wait_until(lambda readers=readers:
                       int(conn.stats()["response_obj_count"]) >= len(readers))
            tap.is_(conn.get(keys[0]), values[keys[0]], "another client is served meanwhile")
            right = 0
            for reader, names in reversed(list(zip(readers, asked))):
                want = b"".join(b"VALUE %s 0 %d\r\n%s\r\n" % (key, size, values[key])
                                for key in names) + b"END\r\n"
                right += reader.exact(len(want)) == want
                reader.close()
            tap.is_(right, len(readers), "all get their values of %d bytes" % size)
            stays_within_total(node, before)


def many_late_readers_stay_connected():
    """The floor of each client is small enough for almost max_connections of them."""
    with Cluster(2, "-m", 32, replicas=1) as c, c.conn() as conn:
        key, value = c.keys_of(1, 1)[0], os.urandom(400000)
        conn.set(key, value)
        readers = [c.conn() for _ in range(200 if SANITIZED else 900)]
        for reader in readers:
            reader.send(b"get %s\r\n" % key)
        wait_until(lambda: int(conn.stats()["response_obj_count"]) >= len(readers))
        want = b"VALUE %s 0 %d\r\n%s\r\nEND\r\n" % (key, len(value), value)
        most = right = 0
        for number, reader in enumerate(readers):
            right += reader.exact(len(want)) == want
            reader.close()
            if number % 20 == 0:
                most = max(most, int(conn.stats()["response_obj_bytes"]))
        tap.is_(right, len(readers), "all get their value")
        tap.between(most >> 20, 0, TOTAL * 7 // 8 - 1, "below the MiB at which clients are closed")


def write(c, keys, size, count):
    """Each command has a frame of its own."""
    with c.conn() as conn:
        for i in range(count):
            conn.set(keys[i % len(keys)], b"v" * size)


def suspended_replica_takes_bounded_memory():
    """Writes go on, and the replica catches up afterwards."""
    for size, count in ((100, 6000), (30000, 600)):
        with Cluster(2, "-m", 32, replicas=2) as c:
            keys, node = c.keys_of(0, 10), c.node(0)
            write(c, keys, size, 100)
            before = resident(node)
            c.node(1).proc.send_signal(signal.SIGSTOP)
            writers = [threading.Thread(target=write, args=(c, keys, size, count))
                       for _ in range(4)]
            for thread in writers:
                thread.start()
            for thread in writers:
                thread.join()
            c.node(1).proc.send_signal(signal.SIGCONT)
            with c.conn() as conn:
                tap.is_(conn.get(keys[0]), b"v" * size, "values of %d bytes are written" % size)
            c.agree()
            stays_within_total(node, before)


if __name__ == "__main__":
    tap.run([late_readers_get_all_forwarded_values, many_late_readers_stay_connected,
             suspended_replica_takes_bounded_memory])
