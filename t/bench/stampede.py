"""Counts the database queries that a missing key causes, with and without a pool's refill.

Each client reads a key, and after a miss computes it for COMPUTATION seconds and stores it. Magpie
is three nodes behind four gateways. memcached and Valkey are one server each, without a proxy.
"""

from __future__ import annotations

import asyncio
import bisect
import contextlib
import itertools
import random
import statistics
import tempfile
import time
from typing import AsyncIterator, NamedTuple

import cluster
import harness
import page
import resp
import server
import three
from harness import Figures, Rounds, Settings, medians
from redis_server import Redis

POOLS = "pages prefix=page: refill=300ms"
GATEWAYS = 4
COMPUTATION = 0.1  # s
CLIENTS, PAUSE = 200, 0.05  # of the hot key; the mean seconds between a client's requests
KEYS, ZIPF = 10_000, 0.99  # after a flush
RATE, REQUESTS, CONNECTIONS = 4000, 2000, 600  # likewise; a second, in all, and at most at once
OLD, NEW = b"o" * 100, b"n" * 100


class Side(NamedTuple):
    """A row of the table."""

    name: str
    ports: list[int]
    is_redis: bool = False
    prefix: bytes = b"page:"


class Request(NamedTuple):
    """The times of a read, and of what its miss has caused."""

    key: bytes
    began: float
    missed: float | None  # None: a hit
    ended: float
    value: bytes


class Client(NamedTuple):
    """A connection with one request at a time."""

    reader: asyncio.StreamReader
    writer: asyncio.StreamWriter
    is_redis: bool

    async def ask(self, request: bytes, *expected: bytes) -> bytes:
        """Returns the first line of the reply. Fails unless it starts with one of expected."""
        self.writer.write(request)
        line = await self.reader.readline()
        if not line.startswith(expected):
            raise harness.Failed("%r is answered with %r" % (request[:60], line))
        return line

    async def get(self, key: bytes) -> bytes | None:
        if self.is_redis:
            line, end = await self.ask(resp.encode("GET", key), b"$"), b"\r\n"
        else:
            line, end = await self.ask(b"get %b\r\n" % key, b"VALUE ", b"END"), b"\r\nEND\r\n"
        if line in (b"$-1\r\n", b"END\r\n"):
            return None
        return (await self.reader.readuntil(end))[:-len(end)]

    async def set(self, key: bytes, value: bytes, ttl: int = 3600) -> None:
        await self.ask(resp.encode("SET", key, value, "EX", ttl) if self.is_redis else
                       b"set %b 0 %d %d\r\n%b\r\n" % (key, ttl, len(value), value),
                       b"+OK", b"STORED")

    async def delete(self, key: bytes) -> None:
        await self.ask(resp.encode("DEL", key) if self.is_redis else b"delete %b\r\n" % key,
                       b":1", b"DELETED")

    async def flush(self) -> None:
        await self.ask(resp.encode("FLUSHALL") if self.is_redis else b"flush_all\r\n",
                       b"+OK", b"OK")

    async def fetch(self, key: bytes) -> Request:
        """Does what a framework does for a cached page."""
        began, missed = time.monotonic(), None
        value = await self.get(key)
        if value is None:
            missed, value = time.monotonic(), NEW
            await asyncio.sleep(COMPUTATION)
            await self.set(key, value)
        return Request(key, began, missed, time.monotonic(), value)


@contextlib.asynccontextmanager
async def connected(side: Side, count: int) -> AsyncIterator[list[Client]]:
    """Yields clients that are spread evenly over the side's ports."""
    with contextlib.ExitStack() as stack:
        clients = []
        for port in itertools.islice(itertools.cycle(side.ports), count):
            clients.append(Client(*await asyncio.open_connection("127.0.0.1", port), side.is_redis))
            stack.callback(clients[-1].writer.close)
        await asyncio.gather(*(one.set(b"connected", OLD) for one in clients))
        yield clients


async def lose_hot_key(clients: list[Client], key: bytes, by_expiry: bool,
                       rng: random.Random) -> list[Request]:
    """Returns the requests that have computed the key, or began during its first computation."""
    requests = []

    async def read_until_new(client: Client) -> None:
        value = OLD
        while value == OLD:
            await asyncio.sleep(rng.expovariate(1 / PAUSE))
            requests.append(await client.fetch(key))
            value = requests[-1].value

    await clients[0].set(key, OLD, 1 if by_expiry else 3600)
    if not by_expiry:
        await clients[0].delete(key)
    await asyncio.gather(*map(read_until_new, clients))
    first = min(one.missed for one in requests if one.missed)
    return [one for one in requests
            if one.missed or one.value == NEW and one.began < first + COMPUTATION]


async def lose_all_keys(clients: list[Client], prefix: bytes, rng: random.Random) -> list[Request]:
    """Returns the requests after a flush. They arrive at RATE, however long each one takes."""
    ranks = rng.choices(range(KEYS), [(rank + 1) ** -ZIPF for rank in range(KEYS)], k=REQUESTS)
    keys = [b"%b%d" % (prefix, rank) for rank in ranks]
    idle: asyncio.Queue[Client] = asyncio.Queue()
    for client in clients:
        idle.put_nowait(client)

    async def serve(key: bytes) -> Request:
        client = await idle.get()
        request = await client.fetch(key)
        idle.put_nowait(client)
        return request

    for key in set(keys):
        await clients[0].set(key, OLD)
    await clients[0].flush()
    tasks, due = [], time.monotonic()
    for key in keys:
        due += rng.expovariate(RATE)
        if due > time.monotonic():
            await asyncio.sleep(due - time.monotonic())
        tasks.append(asyncio.create_task(serve(key)))
    requests = await asyncio.gather(*tasks)
    if any(one.value == OLD for one in requests):
        raise harness.Failed("a value has survived the flush")
    return requests


def peak(starts: list[float]) -> int:
    """Returns the most computations that run at once. Their starts must be sorted."""
    return max(bisect.bisect_left(starts, start + COMPUTATION) - index
               for index, start in enumerate(starts))


async def play(side: Side, turn: int) -> Figures:
    """One round. All sides get the same random numbers. The keys are new, because a key that was
    stored too late has no protection for a while."""
    prefix = b"%b%d:%d:" % (side.prefix, side.is_redis, turn)
    async with connected(side, CONNECTIONS) as clients:
        expiry, delete = [
            await lose_hot_key(clients[:CLIENTS], prefix + b"hot", by_expiry,
                               random.Random(turn)) for by_expiry in (True, False)]
        flush = await lose_all_keys(clients, prefix, random.Random(turn))
    queries = sorted((one.missed, one.key) for one in flush if one.missed)
    firsts = {key: missed for missed, key in reversed(queries)}
    highest = peak([missed for missed, _ in queries])
    times = statistics.quantiles([1000 * (one.ended - one.began) for one in expiry + delete],
                                 n=100, method="inclusive")
    return {"expiry": sum(bool(one.missed) for one in expiry),
            "delete": sum(bool(one.missed) for one in delete),
            "peak": highest, "excess": highest / peak(sorted(firsts.values())),
            "median": times[49], "p99": times[98]}


def measure(side: Side, turn: int) -> Figures:
    try:
        return asyncio.run(asyncio.wait_for(play(side, turn), server.DEADLINE))
    except (asyncio.TimeoutError, asyncio.IncompleteReadError) as error:
        raise harness.Failed("%s: %r" % (side.name, error)) from error


class Servers:
    """The servers of all sides. Magpie's sides are one cluster, and differ in their keys."""

    def __init__(self, settings: Settings) -> None:
        with contextlib.ExitStack() as stack:
            pools = stack.enter_context(tempfile.NamedTemporaryFile("w"))
            print(POOLS, file=pools, flush=True)
            nodes = stack.enter_context(contextlib.closing(
                three.Nodes(settings, pools_file=pools.name))).cluster
            gateways = [stack.enter_context(nodes.gateway("-t", "1", resp.PORT,
                                                          program=settings.ours))
                        for _ in range(GATEWAYS)]
            nodes.rest()
            if not cluster.poll(lambda: all(three.answers(one.port) for one in gateways)):
                raise harness.Failed("a gateway does not serve")
            memcached = stack.enter_context(server.Server(*three.OPTIONS, program=settings.theirs))
            valkey = stack.enter_context(Redis(program=settings.valkey))
            ports = [one.port for one in gateways]
            self.sides = [
                Side("memcached", [memcached.port]),
                Side(settings.valkey_name, [valkey.port], is_redis=True),
                Side("Magpie", ports, prefix=b"other:"),
                Side("Magpie, `refill`", ports),
                Side("Magpie, `refill`, Redis protocol", list(map(resp.port_of, gateways)), True)]
            self.close = stack.pop_all().close


def row(rounds: Rounds, side: int) -> list[str]:
    """Computations are means, because a median would hide a rare stampede."""
    return [*(page.number(statistics.mean(one[side][figure] for one in rounds))
              for figure in ("expiry", "delete")),
            medians("peak", side)(rounds), page.spread([one[side]["excess"] for one in rounds]),
            medians("median", side)(rounds), medians("p99", side)(rounds)]


def tables(settings: Settings) -> page.Tables:
    with harness.pinned([lambda: Servers(settings)]) as (servers,):
        sides = [side for side in servers.sides if settings.only in side.name]
        rounds = harness.in_turns(settings, "stampede", sides, measure) if sides else []
    return {"stampede": page.table(
        ["server", "computations for an expiry", "for a delete", "peak of queries after a flush",
         "ratio to one for each key", "affected request: median, ms", "p99, ms"],
        [[side.name, *row(rounds, index)] for index, side in enumerate(sides)])}
