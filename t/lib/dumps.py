"""Fills a server with numbered keys, and checks that a dump of lru_crawler lists each once."""

import re
import urllib.parse

import tap
from server import REFERENCE

# memcached's lists of items move while it walks along them; without this thread they rest.
STILL = ("-o", "no_lru_maintainer") if REFERENCE else ()


def fill(c, count, size=10):
    """count items of a growing key."""
    c.ask(b"".join(b"set key:%d 0 0 %d noreply\r\n%s\r\n" % (i, size, b"v" * size)
                   for i in range(count)) + b"mn\r\n")


def complete(got, count, name):
    """Every key once."""
    keys = re.findall(rb"^(?:key=|mg )(\S+)", got, re.M)
    keys = [urllib.parse.unquote_to_bytes(key) for key in keys]
    want = {b"key:%d" % i for i in range(count)}
    tap.ok(len(keys) == count and set(keys) == want, "%s: each of %d keys once" % (name, count),
           "%d lines, %d keys, %d missing" % (len(keys), len(set(keys)), len(want - set(keys))))
