#!/usr/bin/python3
"""Sizes, memory, connections: what happens at every limit."""

import os
import select
import sys
import threading
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from bulk import MIB, noise, put_many  # noqa: E402
from server import OURS, REFERENCE, Server, pattern, program_exists, rows, wait_until  # noqa: E402

LARGE = b"SERVER_ERROR object too large for cache\r\n"


def item_size():
    """-I."""
    for option, largest in (("1k", 1024), ("2m", 2 * MIB), ("3145728", 3 * MIB)):
        if REFERENCE and option == "1k":
            tap.skip("-I 1k", OURS)
            continue
        with Server("-I", option) as s:
            over = b"set a 0 0 %d\r\n%s\r\nget a\r\n" % (largest, b"v" * largest)
            fits = largest - 200
            rows(s, [("-I %s: a value of that size is too large" % option,
                      b"set a 0 0 1\r\nx\r\n" + over,
                      b"STORED\r\n" + LARGE + b"END\r\n"),
                     ("-I %s: 200 bytes less fit" % option,
                      b"set a 0 0 %d\r\n%s\r\n" % (fits, b"v" * fits), b"STORED\r\n")])
            with s.conn() as c:
                tap.is_(c.stats(b"settings")["item_size_max"], str(largest),
                        "-I %s in stats settings" % option)


def large_values():
    """Values of 512 KiB to 5 MB come back as they were."""
    with Server("-I", "128m", "-m", "1024") as s, s.conn() as c:
        for size in (512 * 1024 - 1, 512 * 1024, MIB - 1, MIB, MIB + 1, 5000000):
            value = noise(size, size)
            tap.is_(c.set(b"big", value, 7), b"STORED\r\n", "set of %d bytes" % size)
            tap.ok(c.get(b"big") == value, "get of %d bytes" % size)
        c.set(b"big", b"small")
        tap.is_(c.get(b"big"), b"small", "a small value over a large one")
        one = noise(1, 3 * MIB)
        c.set(b"join", one)
        tap.is_(c.ask(b"append join 0 0 %d\r\n%s\r\n" % (MIB, one[:MIB])), b"STORED\r\n",
                "append to 3 MiB")
        tap.is_(c.ask(b"prepend join 0 0 %d\r\n%s\r\n" % (MIB, one[MIB:2 * MIB])), b"STORED\r\n",
                "prepend to 4 MiB")
        tap.ok(c.get(b"join") == one[MIB:2 * MIB] + one + one[:MIB], "and the whole is right")
        tap.is_(c.ask(b"incr join 1\r\n"),
                pattern(rb"CLIENT_ERROR cannot increment or decrement non-numeric value\r\n"),
                "incr of it")
        value = noise(2, 2 * MIB)
        head = b"set slow 3 0 %d\r\n" % len(value)
        stream = head + value + b"\r\nget slow\r\n"
        for at in range(0, len(stream), 65537):
            c.send(stream[at:at + 65537])
            if at % 8 == 0:
                time.sleep(0.002)
        want = b"STORED\r\nVALUE slow 3 %d\r\n%s\r\nEND\r\n" % (len(value), value)
        tap.ok(c.exact(len(want)) == want, "2 MiB written in odd pieces")
        values = {b"m%d" % i: noise(i, 700000 + i) for i in range(8)}
        tap.ok(put_many(c, values.items()), "8 values of 700 kB without answers")
        c.send(b"get " + b" ".join(values) + b"\r\n")
        want = b"".join(b"VALUE %s 0 %d\r\n%s\r\n" % (k, len(v), v) for k,
                        v in values.items()) + b"END\r\n"
        tap.ok(c.exact(len(want)) == want,
               "and one get of all of them: %d MB" % (len(want) // 1000000))


def connections():
    """-c with maxconns_fast and without."""
    with Server("-c", "100") as s:
        held, refused, said = [], 0, set()
        for _ in range(130):
            c = s.conn()
            try:
                c.send(b"mn\r\n")
                answer = c.line()
            except ConnectionError:
                answer = b"closed"
            if answer == b"MN\r\n":
                held.append(c)
            else:
                refused += 1
                said.add(answer)
                c.close()
        tap.between(len(held), 60, 100, "-c 100: connections that are served")
        tap.ok(refused == 130 - len(held) and said <= {b"ERROR Too many open connections\r\n",
                                                       b"closed"}, "the others are told", said)
        tap.ok(b"ERROR Too many open connections\r\n" in said, "in words")
        tap.ok(all(c.ask(b"mn\r\n") == b"MN\r\n" for c in held), "those served go on")
        tap.ok(wait_until(lambda: held[0].stats()["rejected_connections"] == str(refused)),
               "rejected_connections counts", (held[0].stats()["rejected_connections"], refused))
        for c in held[1:]:
            c.close()
        wait_until(lambda: int(held[0].stats()["curr_connections"]) <= 5)
        tap.is_(s.once(b"mn\r\n"), b"MN\r\n", "there is room again when they have gone")


def waiting_connections():
    """-c with no_maxconns_fast: a client beyond the limit waits."""
    with Server("-c", "60", "-o", "no_maxconns_fast") as s:
        began, last = time.monotonic(), s.conn()
        served, late = [], []
        wait_until(lambda: last.stats()["curr_connections"] == "1")  # not the start's probe
        while not late and len(served) < 90:
            c = s.conn()
            c.send(b"mn\r\n")
            wait_until(lambda: select.select([c.sock], [], [], 0.01)[0] or
                       last.stats()["accepting_conns"] == "0")
            is_served = select.select([c.sock], [], [], 0)[0] and c.line() == b"MN\r\n"
            (served if is_served else late).append(c)
        tap.between(len(served) + 1, 20, 60, "no_maxconns_fast: served at first")
        answers = []

        def try_late():
            with s.conn() as c:
                answers.append(c.ask(b"mn\r\n"))
        threads = [threading.Thread(target=try_late) for _ in range(2)]
        for thread in threads:
            thread.start()
        time.sleep(0.3)
        tap.is_(answers, [], "the others wait")
        for c in served:
            c.close()
        for thread in threads:
            thread.join()
        for c in late:
            answers.append(c.line())
            c.close()
        tap.is_(answers, [b"MN\r\n"] * (2 + len(late)), "until there is room")
        stats = last.stats()
        tap.ok(int(stats["listen_disabled_num"]) >= 1, "listen_disabled_num counts")
        paused = int(stats["time_in_listen_disabled_us"])
        tap.between(paused, 250000, (time.monotonic() - began) * 1e6,
                    "time_in_listen_disabled_us is the wait")


def no_eviction():
    """-M."""
    with Server("-M", "-m", "8") as s, s.conn() as c:
        value = b"x" * 20000
        first = None
        for i in range(1000):
            answer = c.set(b"k%d" % i, value)
            if answer != b"STORED\r\n":
                first = i
                break
        tap.is_(answer, b"SERVER_ERROR out of memory storing object\r\n",
                "-M refuses when memory is full")
        tap.between(first or 0, 150, 420, "after so many items of 20 kB")
        tap.is_(c.stats()["evictions"], "0", "nothing is evicted")
        tap.ok(c.get(b"k0") == value and c.get(b"k%d" % (first - 1)) == value,
               "the first and the last are there")
        tap.is_(c.ask(b"add other 0 0 20000\r\n" + value + b"\r\n"),
                b"SERVER_ERROR out of memory storing object\r\n",
                "add is refused, too")
        tap.is_(c.ask(b"ms other2 20000\r\n" + value + b"\r\n"),
                b"SERVER_ERROR out of memory storing object\r\n", "so is ms")
        tap.is_(c.ask(b"set other3 0 0 20000 noreply\r\n" + value + b"\r\nmn\r\n"), b"MN\r\n",
                "quietly if noreply")
        tap.ok(int(c.stats()["store_no_memory"]) >= 3, "store_no_memory counts",
               c.stats()["store_no_memory"])
        for i in range(20):
            c.ask(b"delete k%d\r\n" % i)
        stored = sum(c.set(b"new%d" % i, value) == b"STORED\r\n" for i in range(20))
        tap.between(stored, 18, 20, "of 20 deleted items are replaced")
        c.ask(b"flush_all\r\n")
        c.wait_seconds(2)
        tap.is_(c.set(b"after", value), b"STORED\r\n", "there is room behind flush_all")


def main():
    """Every function of this file."""
    program_exists()
    tap.run((item_size, large_values, connections, waiting_connections, no_eviction))


main()
