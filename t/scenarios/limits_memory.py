#!/usr/bin/python3
"""The resident memory of a server that gets more items than fit, or very many connections."""

import os
import random
import resource
import socket
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from bulk import MIB, noise, put_many  # noqa: E402
from server import (  # noqa: E402
    DEADLINE, OURS, REFERENCE, SANITIZED, Conn, Server, program_exists, wait_until)

# What a server may use beside -m, over what it uses when empty: buffers of workers and
# connections, and what the C library keeps.
BESIDE = 8 * MIB
TRAINING = 16 * MIB  # more, while a dictionary is trained
PLAIN = {"MAGPIE_COMPRESSION": "no"}
IDLE_CONNECTIONS = 10000


def promised(mib):
    """Bytes that become resident by use at the most: a twentieth of -m is for the hash table."""
    return mib * MIB * 105 // 100 + BESIDE


def within(condition, name, why):
    """A check of resident memory; a sanitizer keeps what was freed."""
    if not SANITIZED:
        tap.ok(condition, name, why)


def huge_values():
    """Values of 16 and 64 MiB come back as they were."""
    with Server("-I", "128m", "-m", "1024") as s, s.conn() as c:
        for size in (16 * MIB, 64 * MIB):
            value = noise(size, size)
            tap.is_(c.set(b"big", value, 7), b"STORED\r\n", "set of %d bytes" % size)
            tap.ok(c.get(b"big") == value, "get of %d bytes" % size)


def mixed(rng, n, top):
    """n (key, value) pairs of sizes from 1 to top, small ones more often."""
    body = noise(99, top)
    for i in range(n):
        size = int(top ** rng.random())
        at = rng.randrange(top - size + 1)
        yield b"mix%d" % i, body[at:at + size]


def filler(number):
    """It must not compress, or the evictions would depend on the compressor's share of the CPU."""
    return noise(number, 20000)


def eviction():
    """-m: old items go, new ones come, memory stays."""
    with Server("-m", "64") as s, s.conn() as c:
        hot = [b"hot%d" % i for i in range(100)]
        put_many(c, [(k, b"h" * 1000) for k in hot])
        empty = s.status("VmRSS") * 1024
        top = 0
        for i in range(96):
            put_many(c, [(b"fill%d-%d" % (i, j), filler(i * 200 + j)) for j in range(100)])
            c.ask(b"get " + b" ".join(hot) + b"\r\n", b"END\r\n")
            top = max(top, s.status("VmRSS") * 1024)
        stats = c.stats()
        tap.ok(int(stats["evictions"]) > 3000, "192 MB into 64 evict", stats["evictions"])
        tap.between(int(stats["bytes"]), 40 * MIB, 64 * MIB, "bytes")
        found = c.ask(b"get " + b" ".join(hot) + b"\r\n", b"END\r\n").count(b"VALUE hot")
        tap.between(found, 95, 100, "of 100 keys read all the time are still there")
        tap.ok(c.get(b"fill95-99") == filler(95 * 200 + 99), "the last item is there")
        tap.ok(c.get(b"fill0-0") is None, "the first is not")
        wrong = 0
        for i in range(96):
            value = c.get(b"fill%d-50" % i)
            wrong += value is not None and value != filler(i * 200 + 50)
        tap.is_(wrong, 0, "no wrong value among what is left")
        within(top <= empty + 64 * MIB + BESIDE,
               "resident memory stays within -m and %d MiB" % (BESIDE // MIB),
               "%d MiB, %d when empty" % (top // MIB, empty // MIB))


def bounded():
    """3 x -m of mixed sizes, then of ever other sizes."""
    rng = random.Random(5)
    with Server("-m", "64", env=PLAIN) as s, s.conn() as c:
        empty = s.status("VmRSS") * 1024
        written, top, refused = 0, 0, 0
        rounds = 0
        while written < 192 * MIB:
            ceiling = (200, 4000, 60000, 900000)[rounds % 4]
            batch = list(mixed(rng, 400000 // ceiling + 60, ceiling))
            written += sum(len(v) for _, v in batch)
            put_many(c, [(b"r%d-%s" % (rounds, k), v) for k, v in batch])
            if rounds % 8 == 0:
                top = max(top, s.status("VmRSS") * 1024)
                key, value = batch[0]
                refused += c.set(b"probe-" + key, value) != b"STORED\r\n"
            rounds += 1
        top = max(top, s.status("VmRSS") * 1024)
        note = "%d MiB at most, %d when empty" % (top // MIB, empty // MIB)
        within(top <= empty + 64 * MIB + BESIDE,
               "mixed sizes: resident memory stays within -m and %d MiB" % (BESIDE // MIB), note)
        tap.note(note)
        tap.is_(refused, 0, "no write is refused on the way")
        tap.ok(int(c.stats()["bytes"]) <= 64 * MIB, "bytes stay within -m")
        key, value = batch[-1]
        tap.ok(c.get(b"r%d-%s" % (rounds - 1, key)) == value, "what was written last is there")


def fill(c, name, count, key_size, value_size):
    """Stores so many keys of one size."""
    value = b"v" * value_size
    return put_many(c, ((b"%s-%0*d" % (name, key_size - len(name) - 1, i), value)
                        for i in range(count)))


def shapes():
    """-m is kept whatever the sizes are: half as many keys again as fit, and sizes that shift."""
    for key_size, value_size in ((20, 32), (40, 200), (20, 1024)):
        with Server("-m", "64", "-t", "1", env=PLAIN) as s, s.conn() as c:
            empty = s.status("VmRSS") * 1024
            count = 96 * MIB // (key_size + value_size + 26)
            tap.ok(fill(c, b"k", count, key_size, value_size), "stored %d + %d bytes" % (
                key_size, value_size))
            tap.ok(int(c.stats()["evictions"]) > 0, "more than fit")
            within(s.status("VmRSS") * 1024 <= empty + promised(64),
                   "%d + %d bytes: resident memory stays within 1.05 x -m and %d MiB" % (
                       key_size, value_size, BESIDE // MIB), "%d kB" % s.status("VmRSS"))
    with Server("-m", "64", "-t", "1") as s, s.conn() as c:
        empty, top = s.status("VmRSS") * 1024, 0
        for name, size, count in ((b"a", 100, 600000), (b"b", 1500, 60000), (b"c", 100, 600000)):
            for i in range(10):
                fill(c, b"%s%d" % (name, i), count // 10, 20, size)
                top = max(top, s.status("VmRSS") * 1024)
        within(top <= empty + promised(64) + TRAINING,
               "so it does when sizes shift and shift back, with compression",
               "%d MiB" % (top // MIB))


def memory_limit():
    """cache_memlimit up and down."""
    with Server("-m", "64") as s, s.conn() as c:
        empty = s.status("VmRSS") * 1024
        body = noise(3, 10000)
        put_many(c, [(b"a%d" % i, body) for i in range(5000)])
        tap.ok(int(c.stats()["bytes"]) > 48 * MIB - 5 * MIB, "50 MB are in", c.stats()["bytes"])
        tap.is_(c.ask(b"cache_memlimit 16\r\n"), b"OK\r\n", "cache_memlimit 16")
        tap.is_(c.stats()["limit_maxbytes"], str(16 * MIB), "limit_maxbytes follows")
        if REFERENCE:
            tap.skip("memory shrinks", OURS)
        else:
            def has_shrunk():
                put_many(c, [(b"w%d" % i, body) for i in range(10)])
                return int(c.stats()["bytes"]) <= 16 * MIB
            tap.ok(wait_until(has_shrunk), "memory shrinks", c.stats()["bytes"])
            goal = empty + promised(16)
            within(SANITIZED or wait_until(lambda: s.status("VmRSS") * 1024 <= goal),
                   "the system has it again, although nothing is written any more",
                   "%d kB, %d when empty" % (s.status("VmRSS"), empty // 1024))
            huge_pages(s, False, "what was given back stays with the system: no large pages")
        tap.is_(c.set(b"n", body), b"STORED\r\n", "writes go on")
        tap.is_(c.ask(b"cache_memlimit 128\r\n"), b"OK\r\n", "cache_memlimit 128")
        put_many(c, [(b"b%d" % i, body) for i in range(10000)])
        tap.ok(int(c.stats()["bytes"]) > 80 * MIB, "100 MB fit now", c.stats()["bytes"])
        tap.ok(all(c.get(b"b%d" % i) == body for i in range(0, 10000, 500)), "and are there")
        if not REFERENCE:
            huge_pages(s, True, "large pages are asked for again")


def huge_pages(s, wanted, name):
    """Whether the arena, the largest mapping in use, asks for large pages."""
    if SANITIZED or not os.path.isdir("/sys/kernel/mm/transparent_hugepage"):
        return  # a sanitizer has the largest mapping, or the kernel has no large pages
    largest, flags, rss = 0, "", 0
    with open("/proc/%d/smaps" % s.pid) as lines:
        for line in lines:
            if line.startswith("Rss:"):
                rss = int(line.split()[1])
            elif line.startswith("VmFlags:") and rss > largest and " wr " in line:
                largest, flags = rss, line
    tap.ok((" hg " in flags, " nh " in flags) == (wanted, not wanted), name, flags)


def idle_connections():
    """Memory of an idle connection."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if hard < IDLE_CONNECTIONS + 500:
        tap.skip("memory of idle connections", "only %d open files are allowed" % hard)
        return
    resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))
    try:
        with Server("-c", str(IDLE_CONNECTIONS + 300), "-b", "4096") as s, s.conn() as c:
            for _ in range(20):
                s.once(b"stats\r\n")
            before = s.status("VmRSS")
            conns = []
            for i in range(IDLE_CONNECTIONS):
                conns.append(s.socket())
                if i % 500 == 499:
                    for sock in conns[-500:]:
                        sock.sendall(b"get nothing\r\n")
                    for sock in conns[-500:]:
                        if sock.recv(100) != b"END\r\n":
                            raise ValueError("no answer on connection %d" % i)
            tap.between(int(c.stats()["curr_connections"]), IDLE_CONNECTIONS, IDLE_CONNECTIONS + 5,
                        "curr_connections")
            each = (s.status("VmRSS") - before) * 1024 / IDLE_CONNECTIONS
            within(each <= 1024, "an idle connection costs at most 1 KiB", "%.0f bytes" % each)
            tap.note("%.0f bytes for each idle connection" % each)
            c.set(b"v", b"x" * 5000)
            for at in range(0, IDLE_CONNECTIONS, 500):
                for sock in conns[at:at + 500]:
                    sock.sendall(b"get v\r\nget ")
                for sock in conns[at:at + 500]:
                    if len(Conn(sock).exact(5000 + len(b"VALUE v 0 5000\r\n\r\nEND\r\n"))) < 5000:
                        raise ValueError("no answer")
                    sock.sendall(b"nothing\r\n")
                for sock in conns[at:at + 500]:
                    Conn(sock).exact(5)
            each = (s.status("VmRSS") - before) * 1024 / IDLE_CONNECTIONS
            within(each <= 1536, "and at most 1.5 KiB after more traffic", "%.0f bytes" % each)
            tap.note("%.0f bytes after half lines and values" % each)
            for sock in conns:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")
                sock.close()
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))


def slow_readers():
    """A value on its way to a slow client is not changed by what others do to the item."""
    with Server("-m", "64") as s, s.conn() as c:
        values = {b"v%d" % i: noise(i, 900000) for i in range(8)}
        small = {b"s%d" % i: noise(i, 30000) for i in range(30)}  # below 1 MiB: at once
        put_many(c, list(values.items()) + list(small.items()))
        requests = [(b"get " + k + b"\r\n", b"VALUE %s 0 900000\r\n%s\r\nEND\r\n" % (k, v)) for k,
                    v in values.items()]
        whole = b"".join(b"VALUE %s 0 30000\r\n%s\r\n" % (k, v) for k,
                         v in small.items()) + b"END\r\n"
        requests += [(b"get " + b" ".join(small) + b"\r\n", whole)] * 4
        readers = []
        for request, want in requests:
            sock = socket.socket()
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            sock.settimeout(DEADLINE)
            sock.connect(("127.0.0.1", s.port))
            readers.append((Conn(sock), want))
            readers[-1][0].send(request)
        for reader, _ in readers:
            reader.sock.recv(1, socket.MSG_PEEK)
        for i, key in enumerate(list(values) + list(small)):
            what = i % 4
            if what == 0:
                c.set(key, b"z" * len(values.get(key, b"z" * 30000)))
            elif what == 1:
                c.ask(b"delete " + key + b"\r\n")
            elif what == 2:
                c.ask(b"append " + key + b" 0 0 5\r\nzzzzz\r\n")
            else:
                c.ask(b"md " + key + b" I T30\r\n")
        c.ask(b"flush_all\r\n")
        for i in range(80):  # more than fits, so that every freed piece is written again
            put_many(c, [(b"over%d-%d" % (i, j), b"#" * size) for j,
                         size in enumerate((900000, 30000, 30000, 400000))])
        tap.is_(c.set(b"still", b"x"), b"STORED\r\n", "others write in the meantime")
        good = sum(reader.exact(len(want)) == want for reader, want in readers)
        tap.is_(good, len(readers), "slow readers get what was there when they asked")
        for reader, _ in readers:
            reader.close()


def buffers():
    """Large requests leave no memory behind."""
    with Server("-m", "64", "-t", "1") as s, s.conn() as c:
        def wave():
            conns = [s.conn() for _ in range(100)]
            line = b"get " + b" ".join(b"%s%d" % (b"n" * 100, i) for i in range(1000)) + b"\r\n"
            read = int(c.stats()["bytes_read"])
            for other in conns:
                other.send(line[:60000])
            # A node that is late would read whole lines, and need no buffer for them.
            wait_until(lambda: int(c.stats()["bytes_read"]) >= read + 100 * 60000)
            for other in conns:
                other.send(line[60000:])
            good = sum(other.until(b"END\r\n") == b"END\r\n" for other in conns)
            return conns, good
        wave()  # the worker's heap keeps up to 2 MiB of any wave for the next one
        before = s.status("VmRSS")
        held = []
        for _ in range(3):
            conns, good = wave()
            held += conns
            if good != 100:
                tap.ok(False, "100 long lines at once", good)
        # The maintenance thread returns freed buffers to the system, every two seconds.
        wait_until(lambda: SANITIZED or (s.status("VmRSS") - before) * 1024 <= 4 * MIB)
        grown = (s.status("VmRSS") - before) * 1024
        within(grown <= 4 * MIB, "300 long lines leave no memory behind",
               "%d KiB" % (grown // 1024))
        tap.is_(c.ask(b"mn\r\n"), b"MN\r\n", "and the server lives")


if __name__ == "__main__":
    program_exists()
    tap.run([huge_values, eviction, bounded, shapes, memory_limit, slow_readers, buffers,
             idle_connections])
