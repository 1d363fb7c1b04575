"""Shares the last acknowledged write of each key between the clients of checking_clients.py.

A key has one writer. A reader looks here before it sends its request.
"""

import mmap
import time

from shared import make

# What a key is as far as its writer knows.
ABSENT, PRESENT, UNSURE = 0, 1, 2


class Board:
    """Words of 64 bits in memory that all share; each has one writer."""

    def __init__(self, clients, keys):
        self.clients, self.keys = clients, keys  # so many plain keys of each client
        self.words = memoryview(mmap.mmap(-1, 8 * (8 + 3 * keys * clients))).cast("Q")

    @property
    def stop(self):
        """True when all shall end."""
        return self.words[0] != 0

    def end(self):
        """Makes all end."""
        self.words[0] = 1

    def key(self, index):
        """(number, state, microseconds): the last acknowledged change of a plain key."""
        word = self.words[8 + 3 * index]
        return word >> 2, word & 3, self.words[9 + 3 * index]

    def tried(self, index):
        """The number of the last change that was sent."""
        return self.words[10 + 3 * index]

    def trying(self, index, number):
        """See tried()."""
        self.words[10 + 3 * index] = number

    def acknowledge(self, index, number, state):
        """See key()."""
        self.words[9 + 3 * index] = time.monotonic_ns() // 1000
        self.words[8 + 3 * index] = number << 2 | state

    def doubt(self, index, number=None):
        """Records that the key's state is unknown, but not older than number or the last
        acknowledged write."""
        number = self.words[8 + 3 * index] >> 2 if number is None else number
        self.words[8 + 3 * index] = number << 2 | UNSURE


def plain(index):
    """The name of a plain key."""
    return b"plain-%d" % index


def number_of(key, value):
    """The number in a value, None if it is not exactly one of this key."""
    try:
        name, number, size, _ = value.split(b" ", 3)
        return int(number) if name == key and value == make(key, int(number), int(size)) else None
    except ValueError:
        return None
