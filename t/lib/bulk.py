"""Makes values that do not compress, and stores many at once."""

import hashlib

MIB = 1 << 20


def noise(seed, size):
    """size bytes that do not repeat and depend on seed alone."""
    return hashlib.shake_128(b"%d" % seed).digest(size)


def put_many(c, items):
    """Stores (key, value) pairs without waiting for answers, in pieces of about a MiB."""
    waiting, size = [], 0
    for key, value in items:
        waiting.append(b"set %s 0 0 %d noreply\r\n%s\r\n" % (key, len(value), value))
        size += len(value)
        if size > MIB:
            c.send(b"".join(waiting))
            waiting, size = [], 0
    c.send(b"".join(waiting) + b"mn\r\n")
    return c.line() == b"MN\r\n"
