#!/usr/bin/python3
"""The traps of a re-implementation that only show under load.  t/system/traps*.py have the rest.
"""

import os
import random
import sys
import threading

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from packets import answers, packet  # noqa: E402
from server import (DEADLINE, NEW, REFERENCE, SANITIZED, Server, pattern,  # noqa: E402
                    program_exists, rows, wait_until)

END = b"END\r\n"
NOOP = packet("noop")


def thousands_of_gets_of_one_key_in_one_go():
    """Each queued reply references the item: memcached's 16-bit reference count overflowed."""
    for size, many in ((10, 100000), (9000, 2000)):
        with Server("-m", "64") as s, s.conn() as c:
            value = b"v" * size
            c.set(b"k", value)
            name = "%d times the same key in one get, %d bytes each" % (many, size)
            if REFERENCE and many > 60000:
                tap.skip(name, "memcached counts to 60000")
            else:
                want = b"VALUE k 0 %d\r\n%s\r\n" % (size, value) * many + END + b"MN\r\n"
                c.send(b"get " + b"k " * many + b"\r\nmn\r\n")
                tap.is_(c.exact(len(want)), want, name)
            hit = s.once(packet("getq", b"k") + NOOP)[:-24]
            hits = s.once(packet("getq", b"k") * many + NOOP).count(hit)
            tap.ok(answers(hit)[0].value == value and (hits == many or (REFERENCE and hits)),
                   "%d times getq" % many, hits)
            tap.is_(s.once(b"delete k\r\nget k\r\n"), b"DELETED\r\n" + END,
                    "the item can be deleted")


def half_requests_in_their_thousands():
    """Buffers that grow while memory ends: the connection goes, the server stays."""
    with Server("-m", "128") as s, s.conn() as c:  # room for all that is announced
        conns = [s.conn() for _ in range(300)]
        for i, other in enumerate(conns):
            other.send((b"get " + b"k" * 200, b"set a 0 0 900000\r\n" + b"x" * 5000,
                        b" " * 2000, packet("set", b"k", b"", b"x" * 8, bodylen=900009))[i % 4])
        for other in conns[::4]:
            other.send(b" " + b"k " * 40000)
        tap.is_(c.set(b"still", b"x"), b"STORED\r\n", "others write")
        for other in conns[::4]:
            other.send(b"\r\n")
        got = {other.until(END) for other in conns[::4]}
        tap.is_(got, {END}, "long lines end well")
        for other in conns:
            other.close()
        tap.ok(wait_until(lambda: int(c.stats()["curr_connections"]) < 5), "all of them are gone",
               c.stats()["curr_connections"])
        if not SANITIZED:
            tap.between(s.status("VmRSS") // 1024, 1, 128 + 64, "and their buffers with them, MiB")


def announced_values_cost_other_clients_nothing():
    """A hundred clients that announce a megabyte and then stall must not empty the cache."""
    for options in (), ("-f", "1.25"):
        with Server("-m", "64", *options) as s, s.conn() as c:
            for i in range(1000):
                c.set(b"small%d" % i, b"x" * 100)
            conns = [s.conn() for _ in range(100)]
            for i, other in enumerate(conns):
                other.send((b"set big%d 0 0 1000000\r\n" % i, b"ms big%d 1000000\r\n" % i,
                            packet("set", b"big", b"", b"\0" * 8, bodylen=1000011))[i % 3])

            def announced(conns=conns):
                states = [v for k, v in c.stats(b"conns").items() if k.endswith(":state")]
                return states.count("conn_nread") == len(conns)
            tap.ok(wait_until(announced), "all have announced")
            left = sum(c.get(b"small%d" % i) is not None for i in range(1000))
            tap.between(left, 990, 1000, "small items left, %s" % (options,))
            tap.is_(c.stats()["evictions"], "0", "nothing is evicted")
            said = {c.set(b"new%d" % i, b"y" * 100) for i in range(1000)}
            tap.is_(said, {b"STORED\r\n"}, "small items go on being stored")
            conns[0].send(b"z" * 1000000 + b"\r\n")
            tap.is_(conns[0].line(), b"STORED\r\n", "a client that continues is served")
            tap.ok(c.get(b"big0") == b"z" * 1000000, "and its value is whole")
            for other in conns:
                other.close()


def pages_move_under_load():
    """slabs reassign while the class is written to: a lock order, and a crash, of memcached."""
    with Server("-m", "32", "-f", "1.25") as s, s.conn() as c:
        stop, wrong, steps = threading.Event(), [], threading.Semaphore(0)

        def load(seed):
            rng = random.Random(seed)
            with s.conn() as mine:
                while not stop.is_set():
                    key = b"%d-%d" % (seed, rng.randrange(3000))
                    size = rng.choice((50, 1000, 5000, 60000))
                    if rng.random() < 0.5:
                        mine.set(key, key * (size // len(key)))
                    else:
                        value = mine.get(key)
                        if value is not None and value[:len(key) * 8] != key * 8:
                            wrong.append((key, value[:50]))
                    steps.release()
        workers = [threading.Thread(target=load, args=(i,)) for i in range(3)]
        for worker in workers:
            worker.start()
        rng = random.Random(37)
        said = set()
        for _ in range(50):
            if not all(steps.acquire(timeout=DEADLINE) for _ in range(80)):
                wrong.append("the clients stand still")
                break
            classes = sorted({k.split(":")[0] for k in c.stats(b"slabs") if ":" in k})
            if len(classes) > 1:
                source, target = rng.sample(classes, 2)
                said.add(c.ask(b"slabs reassign %s %s\r\n" % (source.encode(), target.encode())))
        stop.set()
        for worker in workers:
            worker.join()
        tap.ok(b"OK\r\n" in said and all(x.split()[0] in (b"OK", b"BUSY", b"NOSPARE")
                                         for x in said), "pages are moved meanwhile", said)
        tap.is_(wrong[:3], [], "no value is wrong")
        rows(s, [("a window of 0", b"slabs automove window 0\r\nmn\r\n",
                  pattern(rb"CLIENT_ERROR [a-z ]+\r\nMN\r\n"), NEW)])


if __name__ == "__main__":
    program_exists()
    tap.run((
        thousands_of_gets_of_one_key_in_one_go, half_requests_in_their_thousands,
        announced_values_cost_other_clients_nothing, pages_move_under_load))
