"""More items than a small node holds without compression, and ways to find them there."""

import re

import values

SMALL = ("-m", 16, "-t", 2)
FLAGS, TTL = 0xdeadbeef, 100000
NUMBER = b"41".ljust(230)
# 21 MiB without compression; every 100th is a number.
ITEMS = [(b"user:%d" % i, NUMBER if i % 100 == 0 else value)
         for i, value in enumerate(values.kind("json").many(0, 85000))]


def held(node, items=ITEMS):
    """Returns the items that the node has. Fails if a value or its flags have changed."""
    found = []
    with node.conn() as c:
        for at in range(0, len(items), 500):
            some = items[at:at + 500]
            c.send(b"get %s\r\n" % b" ".join(key for key, _ in some))
            reply, seen = b"", 0
            while not reply.endswith(b"END\r\n"):
                reply += c.sock.recv(1 << 20) or b"closed END\r\n"
            for key, value in some:
                item = b"VALUE %s %d %d\r\n%s\r\n" % (key, FLAGS, len(value), value)
                if reply.startswith(item, seen):
                    seen += len(item)
                    found.append((key, value))
            if reply[seen:] != b"END\r\n":
                raise AssertionError("not what was stored: %r" % reply[seen:seen + 400])
    return found


def compressed(node, items):
    """Yields the items that the node holds in a chunk smaller than their value."""
    with node.conn() as c:
        slabs = c.stats(b"slabs")
        for key, value in items:
            found = re.search(r" cls=(\d+)", c.ask(b"me %s\r\n" % key).decode())
            if found and int(slabs.get(found[1] + ":chunk_size", len(value))) < len(value):
                yield key, value
