#!/usr/bin/python3
"""magpiectl gives up on a reply that does not end within --timeout."""

import os
import subprocess
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import CTL  # noqa: E402
from fake_servers import Fake, Liar  # noqa: E402
from server import DEADLINE, Server, program_exists  # noqa: E402
from warming import DONE, FAILED, place, summary, warm  # noqa: E402

TIMEOUT = "4"  # seconds; even on a busy machine, the start of a reply comes sooner


def slow(text):
    """Yields an endless reply."""
    while True:
        yield text
        time.sleep(0.1)  # this is the fault, not a wait for something


def trickling_reply_is_refused():
    """Each piece comes in time, but the whole reply does not."""
    for name, verb, piece, why in (("byte by byte", "version", b"x", "middle of a line"),
                                   ("row by row", "stats", b"STAT a 1\r\n", "unterminated reply")):
        with Liar(lambda piece=piece: slow(piece)) as s:
            done = subprocess.run([CTL, "--timeout", TIMEOUT, "-s", place(s.port), verb], text=True,
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                  timeout=10 * int(TIMEOUT) + DEADLINE, check=False)
        tap.ok(done.returncode == FAILED and why in done.stdout and
               "\n" not in done.stdout.strip(), name, done)


def old(line):
    """Answers of a memcached that knows no mgdump and does not end its list."""
    if b"mgdump" in line:
        return b"ERROR\r\n"
    if b"metadump" in line:
        return b"key=a%20b exp=-1 la=1 cas=1 fetch=no cls=1 size=9\n"
    return b"MN\r\n" if line == b"mn\r\n" else b"EN\r\n"


def key_list_without_an_end_is_used():
    """warm-from goes on with the keys that it has got."""
    with Server() as target, Fake(old) as source:
        code, said, err = warm(target, source.port, "--timeout", TIMEOUT)
    tap.is_((code, said, "sent no end" in err), (DONE, summary(gone=1), True),
            "a source with a list without an end", err)


if __name__ == "__main__":
    program_exists()
    tap.run((trickling_reply_is_refused, key_list_without_an_end_is_used))
