#!/usr/bin/python3
"""What an idle server costs."""

import os
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from server import OURS, REFERENCE, SANITIZED, Server, program_exists  # noqa: E402


def idling():
    """An idle server sleeps."""
    if REFERENCE:
        tap.skip("at most one wake-up a second", OURS)
        return
    with Server() as s:
        conns = [s.conn() for _ in range(100)]
        for c in conns:
            c.ask(b"mn\r\n")
        time.sleep(2)  # the timers of the start end
        began, before = time.monotonic(), s.switches()
        time.sleep(5)
        if not SANITIZED:  # a sanitizer has a thread that wakes up
            tap.between(s.switches() - before, 0, time.monotonic() - began + 1,
                        "all threads together wake up once a second, with 100 idle connections")
        tap.is_({c.ask(b"mn\r\n") for c in conns}, {b"MN\r\n"}, "and all are still served")
        for c in conns:
            c.close()


if __name__ == "__main__":
    program_exists()
    tap.run((idling,))
