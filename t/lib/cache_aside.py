"""A cache-aside client: it gets keys of Zipf popularity, and stores those that miss.

    with CacheAside(servers, Zipf(100000, 0.9), value_of) as client:
        client.run(50000)                Counts of so many gets, with a set for each miss
        client.peek(client.draw(1000))   how many would hit; changes nothing

Unlike magpie-bench, it uses several servers: in turn for a cluster, or sharded for memcached.
"""

from __future__ import annotations

import dataclasses
import hashlib
import itertools
import random
import time
from typing import Callable, Sequence

from server import Server

BATCH = 50  # keys of one multiget
KEY = b"item:%09d"


def noise(number: int) -> bytes:
    """Returns the key's value of 1,200 to 2,800 bytes. It does not compress."""
    return hashlib.shake_128(b"%d" % number).digest(1200 + number * 7919 % 1601)


class Zipf:
    """The popularity of keys. Key 0 is the most popular."""

    def __init__(self, count: int, exponent: float) -> None:
        self.numbers = range(count)
        self.weights = list(itertools.accumulate((n + 1) ** -exponent for n in self.numbers))


@dataclasses.dataclass
class Counts:
    """What a client has done. bytes_read counts values only."""

    gets: int = 0
    misses: int = 0
    bytes_read: int = 0

    @property
    def miss_ratio(self) -> float:
        """Misses by gets."""
        return self.misses / self.gets


class _Connection:
    """A connection for multigets and pipelined sets."""

    def __init__(self, server: Server) -> None:
        self.sock = server.socket()
        self.replies = self.sock.makefile("rb")

    def _line(self) -> bytes:
        line = self.replies.readline()
        if not line:
            raise ConnectionError("the server has closed the connection")
        return line

    def get(self, keys: Sequence[bytes]) -> dict[bytes, int]:
        """Returns the size of each value that was found. An error counts as a miss."""
        self.sock.sendall(b"get %b\r\n" % b" ".join(keys))
        sizes = {}
        while (words := self._line().split())[0] == b"VALUE":
            sizes[words[1]] = int(words[3])
            self.replies.read(int(words[3]) + 2)
        return sizes

    def peek(self, keys: Sequence[bytes]) -> int:
        """Returns how many of the keys are there. The flag u keeps that from counting as a read."""
        self.sock.sendall(b"".join(b"mg %b u\r\n" % key for key in keys))
        return sum(self._line().startswith(b"HD") for _ in keys)

    def set(self, items: dict[bytes, bytes]) -> None:
        """Stores the items and waits for the replies."""
        self.sock.sendall(b"".join(b"set %b 0 0 %d\r\n%b\r\n" % (key, len(value), value)
                                   for key, value in items.items()))
        for _ in items:
            self._line()

    def close(self) -> None:
        """Closes the socket."""
        self.replies.close()
        self.sock.close()


class CacheAside:
    """servers has None for each server that is away. With sharded, each key has an order of the
    servers and goes to the first that is there."""

    def __init__(self, servers: Sequence[Server | None], zipf: Zipf,
                 value_of: Callable[[int], bytes] = noise, *, sharded: bool = False,
                 seed: int = 1) -> None:
        self.zipf, self.value_of, self.rng = zipf, value_of, random.Random(seed)
        self.conns = {i: _Connection(one) for i, one in enumerate(servers) if one is not None}
        self.turns = itertools.cycle(self.conns)
        self.shards = [next(i for i in order if i in self.conns)
                       for order in itertools.permutations(range(len(servers)))] if sharded else []

    def shard_of(self, number: int) -> int:
        """Returns the index of the key's server, for a sharded client."""
        return self.shards[(number * 2654435761 >> 16) % len(self.shards)]

    def _batches(self, numbers: Sequence[int]) -> list[tuple[_Connection, Sequence[int]]]:
        if not self.shards:
            return [(self.conns[next(self.turns)], numbers[at:at + BATCH])
                    for at in range(0, len(numbers), BATCH)]
        groups: dict[int, list[int]] = {i: [] for i in self.conns}
        for number in numbers:
            groups[self.shard_of(number)].append(number)
        return [(self.conns[i], group[at:at + BATCH])
                for i, group in groups.items() for at in range(0, len(group), BATCH)]

    def draw(self, count: int) -> list[int]:
        """Returns so many keys, as numbers, by their popularity."""
        return self.rng.choices(self.zipf.numbers, cum_weights=self.zipf.weights, k=count)

    def peek(self, numbers: Sequence[int]) -> int:
        """Returns how many of these gets would hit. It makes no key hotter."""
        return sum(conn.peek([KEY % n for n in batch]) for conn, batch in self._batches(numbers))

    def found(self, numbers: Sequence[int], key: bytes) -> list[int]:
        """Gets the keys. Returns those that hit, once for each get."""
        hits = []
        for conn, batch in self._batches(numbers):
            sizes = conn.get([key % n for n in batch])
            hits += [n for n in batch if key % n in sizes]
        return hits

    def store(self, numbers: Sequence[int], key: bytes = KEY) -> None:
        """Sets the keys."""
        for conn, batch in self._batches(numbers):
            conn.set({key % n: self.value_of(n) for n in batch})

    def run(self, gets: int, rate: float = 30000) -> Counts:
        """Makes at least so many gets, at most rate a second, and stores each key that misses."""
        counts, due = Counts(), time.monotonic()
        while counts.gets < gets:
            for conn, batch in self._batches(self.draw(BATCH * len(self.conns))):
                keys = [KEY % n for n in batch]
                sizes = conn.get(keys)
                missed = {key: self.value_of(n) for key, n in zip(keys, batch) if key not in sizes}
                conn.set(missed)
                counts.gets += len(keys)
                counts.misses += len(missed)  # a repeated key would hit after the set
                counts.bytes_read += sum(sizes.get(key, 0) for key in keys)
            now = time.monotonic()
            due = max(due, now - 0.01) + BATCH * len(self.conns) / rate
            time.sleep(max(0.0, due - now))
        return counts

    def __enter__(self) -> CacheAside:
        return self

    def __exit__(self, *_: object) -> None:
        for conn in self.conns.values():
            conn.close()
