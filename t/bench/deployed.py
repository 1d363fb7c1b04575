"""Measures the CPU time of Magpie as it is deployed: behind gateways, encrypted, lightly loaded.

A row is a setup and a load. Its sides run at the same time, and get the load in turn. A side that
this machine lacks is skipped with a message, and so is the row if that side is its base.
"""

from __future__ import annotations

import contextlib
import json
import socket
import statistics
from functools import partial
from typing import Any, Callable, NamedTuple

import certs
import harness
import page
import setups
from harness import Figures, Settings
from setups import Side, any_node, bare, gated, hashed, memcached, proxied, single, twemproxy
from three import NODES

Start = Callable[[Settings, contextlib.ExitStack], Side]
Rounds = list[dict[str, Figures]]  # for each round, the figures of each side that runs

OURS, BASE, TLS = "the measured side", "memcached", "memcached with TLS"
PROXY, TWEMPROXY, BARE = "memcached's proxy", "twemproxy", "the bare proxy"
CROWD = 30  # gateways
HANDSHAKES = 100  # in a round


class Load(NamedTuple):
    """The rate and the connections are shared by the clients of a side."""

    name: str
    options: str
    rate: int = 0  # requests a second; 0: as many as are answered
    connections: int = 50
    keys: int = 20000
    value_bytes: int = 300  # 0: the side has stored its own values


LIGHT = Load("light get", "--gets 100", rate=5000, connections=12)
GET = Load("get", "--gets 100")
SET = Load("set", "--gets 0")
MULTIGET = Load("multiget of 20", "--gets 100 --multi 20")
LARGE = Load("get of 20 KB", "--gets 100", keys=2000, value_bytes=20000)
CONNECT = Load("a new connection", "--gets 100")
DOCUMENTS = [load._replace(options=load.options + " --zipf 0.9", value_bytes=0)
             for load in (GET, MULTIGET)]


class Setup(NamedTuple):
    name: str
    loads: list[Load]
    sides: dict[str, Start]  # the ratios divide OURS by the others


def key_count(settings: Settings, load: Load) -> int:
    return load.keys // 20 if settings.is_short else load.keys


def documents(settings: Settings, stack: contextlib.ExitStack, is_ours: bool) -> Side:
    return setups.with_documents(settings, stack, key_count(settings, GET), is_ours)


def crowd(name: str, is_encrypted: bool) -> Setup:
    return Setup("%s, %d gateways" % (name, CROWD), [LIGHT, GET], {
        OURS: partial(gated, is_encrypted=is_encrypted, gateways=CROWD),
        BASE: partial(memcached, clients=CROWD), TWEMPROXY: partial(twemproxy, proxies=CROWD)})


def with_option(start: Callable[..., Side], option: str) -> Start:
    return lambda settings, stack: start(settings, stack, option)


GATEWAY = [
    Setup("encrypted", [LIGHT, GET, SET, MULTIGET], {
        OURS: partial(gated, is_encrypted=True), BASE: memcached, PROXY: proxied,
        TWEMPROXY: twemproxy, BARE: partial(bare, has_tls=True),
        TLS: partial(memcached, has_tls=True)}),
    crowd("encrypted", True),
    Setup("plain", [LIGHT, GET, SET, LARGE], {
        OURS: gated, BASE: memcached, PROXY: proxied, TWEMPROXY: twemproxy, BARE: bare}),
    Setup("plain, level `all`", [SET], {
        OURS: with_option(gated, "--write-level=all"), BASE: memcached}),
    Setup("plain, Unix socket", [LIGHT, GET], {
        OURS: partial(gated, is_unix=True), BASE: memcached,
        PROXY: partial(proxied, is_unix=True)}),
    crowd("plain", False),
]
PROXIES = [Setup(name, [LIGHT, GET, SET], {OURS: start, BASE: memcached}) for name, start in (
    ("bare proxy", bare), ("bare proxy with TLS", partial(bare, has_tls=True)),
    ("twemproxy", twemproxy))]
ANY_NODE = [Setup("any node, " + name, [LIGHT, GET, SET], {
    OURS: partial(any_node, is_encrypted=name == "encrypted"),
    BASE: partial(memcached, clients=NODES)}) for name in ("encrypted", "chart's default")]
DIRECT = [Setup("ketama, " + name, [LIGHT, GET, SET], {
    OURS: partial(hashed, is_encrypted=name == "encrypted"),
    BASE: partial(hashed, is_ours=False)}) for name in ("encrypted", "plain")]
SINGLE = [
    Setup("with io_uring", [LIGHT, GET], {OURS: setups.single_with_uring, BASE: memcached}),
    Setup("without io_uring", [LIGHT, GET], {
        OURS: with_option(single, setups.NO_URING), BASE: memcached}),
    Setup("both with TLS", [GET, CONNECT], {
        OURS: partial(single, has_tls=True), BASE: partial(memcached, has_tls=True)}),
    Setup("compressed documents", DOCUMENTS, {
        OURS: partial(documents, is_ours=True), BASE: partial(documents, is_ours=False)}),
]


# -- measuring -----------------------------------------------------------------------------------


def load_options(settings: Settings, load: Load, clients: int) -> list[str]:
    return [*load.options.split(), "--warmup", "0", "--keys", str(key_count(settings, load)),
            "--value-size", str(load.value_bytes),
            "--connections", str(-(-load.connections // clients)),
            *(["--rate", str(load.rate // clients)] if load.rate else [])]


def prepare(settings: Settings, load: Load, side: Side) -> None:
    """Stores the keys, and warms the servers up."""
    harness.output(*side.clients[0], *load_options(settings, load, 1), "--seconds",
                   str(settings.seconds / 2), *([] if load.value_bytes else ["--no-prefill"]))


def requests(settings: Settings, load: Load, side: Side, turn: int) -> list[Any]:
    """Runs the side's clients, and returns their reports."""
    count = len(side.clients)
    seconds = settings.seconds * (1 if count <= NODES else 3)  # many clients take time to start
    running = [harness.start(*command, *load_options(settings, load, count), "--no-prefill",
                             "--seconds", str(seconds), "--seed", str(turn * count + number + 1))
               for number, command in enumerate(side.clients)]
    reports = [json.loads(harness.finish(process)) for process in running]
    for report in reports:
        harness.require_hits(load.name, report)
    return reports


def handshakes(side: Side) -> list[Any]:
    """The same for new connections with one request each, but without their latency."""
    context = certs.context()
    for _ in range(HANDSHAKES):
        with context.wrap_socket(socket.create_connection(("127.0.0.1", side.stores[0].port),
                                                          10)) as conn:
            conn.sendall(b"mn\r\n")
            if conn.recv(4) != b"MN\r\n":
                raise harness.Failed("mn is not answered")
    return [{"operations": HANDSHAKES, "latency_p50_us": 0}]


def measure(settings: Settings, load: Load, side: Side, turn: int) -> Figures:
    """Returns the CPU time for a key, of all processes and of those with the items, in µs."""
    groups = [[one.pid for one in group] for group in (side.stores, side.fronts)]
    before = [harness.cpu_seconds(pids) for pids in groups]
    reports = handshakes(side) if load is CONNECT else requests(settings, load, side, turn)
    keys = sum(report["operations"] for report in reports)
    stores, fronts = ((harness.cpu_seconds(pids) - then) * 1e6 / keys
                      for pids, then in zip(groups, before))
    # Handshakes, or many connections, would distort a short round. Those clients measure for us.
    stores = reports[0].get("server_cpu_us_per_operation") or stores
    if not side.may_forward and any(node.figure("forwarded") for node in side.stores):
        raise harness.Failed("the client does not hash as the cluster does: nodes have forwarded")
    return {"cpu": stores + fronts, "stores": stores,
            "p50": statistics.median(report["latency_p50_us"] for report in reports)}


class Running:
    """The sides of a setup that this machine can run."""

    def __init__(self, settings: Settings, setup: Setup) -> None:
        self.sides: dict[str, Side] = {}
        with contextlib.ExitStack() as stack:
            for name, start in setup.sides.items():
                try:
                    self.sides[name] = start(settings, stack)
                except setups.Missing as missing:
                    harness.progress("skipped %s in '%s': %s" % (name, setup.name, missing))
            self.close = stack.pop_all().close


def compare(settings: Settings, setup: Setup) -> dict[str, Rounds]:
    """Returns the rounds of each selected row."""
    loads = {name: load for load in setup.loads
             if settings.only in (name := "%s: %s" % (setup.name, load.name))}
    if not loads:
        return {}
    rows = {}
    with harness.pinned([lambda: Running(settings, setup)]) as (running,):
        for name, load in loads.items() if {OURS, BASE} <= set(running.sides) else ():
            sides = {title: side for title, side in running.sides.items()
                     if not side.is_bare or load in (LIGHT, GET, SET)}
            for side in sides.values():
                prepare(settings, load, side)
            rows[name] = [dict(zip(sides, one)) for one in harness.in_turns(
                settings, name, list(sides.values()), partial(measure, settings, load))]
    return rows


# -- tables --------------------------------------------------------------------------------------


def median(rounds: Rounds, figure: str, side: str) -> str:
    return page.number(statistics.median(one[side][figure] for one in rounds))


def ratio(base: str, figure: str = "cpu") -> Callable[[Rounds], str]:
    """Returns a column that divides a figure of Magpie by the CPU time of another side."""
    return lambda rounds: page.spread([one[OURS][figure] / one[base]["cpu"] for one in rounds]) \
        if base in rounds[0] else "-"


CPU = {"memcached's CPU, µs a key": lambda rounds: median(rounds, "cpu", BASE),
       "ratio to memcached": ratio(BASE)}
LATENCY = {"p50, µs: Magpie / memcached":
           lambda rounds: " / ".join(median(rounds, "p50", side) for side in (OURS, BASE))}
TABLES = {
    "deployed": (GATEWAY, {**CPU, "the nodes alone": ratio(BASE, "stores"),
                           "ratio to memcached's proxy": ratio(PROXY),
                           "ratio to twemproxy": ratio(TWEMPROXY),
                           "ratio to the bare proxy": ratio(BARE),
                           "ratio to memcached with TLS": ratio(TLS), **LATENCY}),
    "deployed proxies": (PROXIES, CPU),
    "deployed any node": (ANY_NODE, {**CPU, **LATENCY}),
    "deployed direct": (DIRECT, CPU),
    "deployed single": (SINGLE, CPU),
}


def tables(settings: Settings) -> page.Tables:
    return {name: harness.table("setup and load", columns, {
        row: rounds for setup in chosen for row, rounds in compare(settings, setup).items()})
        for name, (chosen, columns) in TABLES.items()}
