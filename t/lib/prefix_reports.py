"""Stores families of keys, and reads magpiectl's report on their prefixes."""

import json
import subprocess

from cluster import AGREE, CTL

HOSTILE = b'<b>\x1b\\"x\xff:'
# The prefix, the number of keys, the length of their values and their TTL.
FAMILIES = [
    (b"app:cache:user:", 3000, 20, 0),
    (b":1:views.page.", 800, 300, 900),
    (b"img_", 200, 9000, 900),
    (HOSTILE, 100, 1, 0),
]
KEYS = {"app:cache:user:": 3000, ":1:views.page.": 800, "img_": 200, '<b>%1B\\"x%FF:': 100}
TOTAL = sum(KEYS.values())


def ctl(server, *words):
    """Returns the exit code, the output and the errors of magpiectl."""
    done = subprocess.run(
        [CTL, "-s", f"127.0.0.1:{server.port}", *words],
        check=False,
        capture_output=True,
        text=True,
        timeout=2 * AGREE,
    )
    return done.returncode, done.stdout, done.stderr


def fill(server):
    """Stores all families."""
    with server.conn() as conn:
        for prefix, count, size, ttl in FAMILIES:
            for first in range(0, count, 100):
                for i in range(first, first + 100):
                    conn.send(b"set %s%d 0 %d %d\r\n%s\r\n" % (prefix, i, ttl, size, b"x" * size))
                assert {conn.line() for _ in range(100)} == {b"STORED\r\n"}


def keys_in(rows):
    """Returns the keys by prefix."""
    return {row["prefix"]: row["keys"] for row in rows if row["keys"] > 0}


def prefixes(server):
    """Returns the rows of magpiectl."""
    return json.loads(ctl(server, "prefixes", "--json")[1])
