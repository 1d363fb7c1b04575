"""Compares the speed of one magpied with memcached's, and of reads by one and by two threads."""

from __future__ import annotations

import json
import os
import statistics
from typing import Any, NamedTuple, Sequence

import harness
import page
from harness import Load, Settings

CPU = "server_cpu_usec"
RATE = "operations_per_second"
NULL = "null: "  # precedes a load that runs on the same program twice
READS = "reads of the same 1,000 keys by two threads"


class Group(NamedTuple):
    """Loads that run on the same two servers."""

    server: str   # options of both servers
    options: str  # of all loads
    loads: list[Load]


LONE = Load("lone get, 50 connections", "--gets 100")
IDLE = Load("lone get beside 1,000 idle connections", "--gets 100 --idle 1000")

# A deep pipeline, or a multiget, keeps a server busy with few connections. Both servers accept
# 1,024 connections by default.
GROUPS = [
    Group("-t 1 -m 1024 -c 4096", "--keys 100000 --value-size 32", [
        LONE,
        IDLE,
        Load("lone get, 20,000 a second", "--gets 100 --rate 20000"),
        Load("lone set, 50 connections", "--gets 0"),
        Load("incr of a hot key", "--mix incr=1 --counters 1"),
        Load("get, depth 32", "--gets 100 --connections 4 --depth 32"),
        Load("set, depth 32", "--gets 0 --connections 4 --depth 32"),
        Load("multiget of 100", "--gets 100 --connections 4 --multi 100"),
        Load("binary getkq x 32 + noop", "--protocol binary --gets 100 --connections 4 --multi 32"),
        Load("meta mg, depth 32", "--protocol meta --gets 100 --connections 4 --depth 32"),
    ]),
    Group("-t 1 -m 4096", "--keys 10000000 --value-size 32 --connections 4", [
        Load("10 million keys, zipf 90/10, depth 32", "--gets 90 --zipf 0.99 --depth 32"),
        Load("10 million keys, multiget of 100", "--gets 100 --multi 100"),
    ]),
    Group("-t 1 -m 1024", "--keys 20000 --value-size 4096", [
        Load("get of 4 KiB", "--gets 100"),
        Load("set of 4 KiB", "--gets 0"),
    ]),
    Group("-t 1 -m 1024", "--keys 200 --value-size 524288 --connections 8", [
        Load("get of 512 KiB", "--gets 100"),
        Load("set of 512 KiB", "--gets 0"),
    ]),
]

PEER_LOADS = (LONE.name, "lone get, 20,000 a second", "lone set, 50 connections", "get, depth 32",
              "set, depth 32", "multiget of 100", "get of 4 KiB")

# The same program twice: these ratios show the noise of the measurement.
NULLS = Group("-t 1 -m 1024", "--keys 100000 --value-size 32", [
    Load(NULL + "lone get, 50 connections", "--gets 100"),
    Load(NULL + "lone set, 50 connections", "--gets 0"),
    Load(NULL + "get, depth 32", "--gets 100 --connections 4 --depth 32"),
    Load(NULL + "multiget of 100", "--gets 100 --connections 4 --multi 100"),
])


def compare(settings: Settings, group: Group, other: str,
            peers: Sequence[str] = ()) -> dict[str, Any]:
    """Returns the reports of "magpie-bench compare" on the group's selected loads, by name."""
    loads = harness.chosen(settings, group.loads)
    if not loads:
        return {}
    command = [settings.bench, "compare", "--output", "json", "--rounds", str(settings.rounds),
               "--seconds", str(settings.seconds), "--warmup", "0.2", *group.options.split()]
    if settings.is_short:
        command += ["--keys", "200", "--warmup", "0"]
    for row in loads:
        command += ["--load", row.name, *row.options.split()]
    user = "-u root" if os.geteuid() == 0 else ""
    for program in (settings.ours, other):
        command += ["--", "%s %s %s" % (program, user, group.server)]
    for peer in peers:
        command += ["--", peer]
    return {found["name"]: found for found in json.loads(harness.output(*command))["loads"]}


def ratio(found: Any, figure: str, other: int = 0) -> str:
    """Returns a cell with the ratio of a figure, of magpied to one of the other servers."""
    rounds = found["ratios"][other][figure]
    if rounds["median"] is None:
        return "-"
    return page.spread([rounds["min"], rounds["median"], rounds["max"]])


def both(found: Any, figure: str) -> str:
    """Returns a cell with the figure of each server."""
    return " / ".join(page.number(server[figure]["median"]) for server in found["servers"])


def speed_table(reports: dict[str, Any]) -> list[str]:
    """Returns the table, and what idle connections change if both loads have run."""
    lines = page.table(
        ["load", "CPU, ratio", "CPU, us an operation", "operations/s, ratio", "p50, us", "p99, us",
         "p99.9, us", "cores of the load"],
        [[name, ratio(found, CPU), both(found, CPU), ratio(found, RATE),
          *(both(found, figure) for figure in ("p50_usec", "p99_usec", "p999_usec",
                                               "client_cores"))]
         for name, found in reports.items()])
    if LONE.name in reports and IDLE.name in reports:
        ours, theirs = (idle[CPU]["median"] / lone[CPU]["median"] for idle, lone in zip(
            reports[IDLE.name]["servers"], reports[LONE.name]["servers"]))
        lines += ["", "Beside 1,000 idle connections a lone get costs magpied %.2f of what it "
                      "costs without, memcached %.2f." % (ours, theirs)]
    return lines


def null_table(reports: dict[str, Any]) -> list[str]:
    """Returns the table of magpied against itself."""
    return page.table(["load", "CPU, ratio", "operations/s, ratio", "p99, ratio"], [
        [name[len(NULL):], *(ratio(found, figure) for figure in (CPU, RATE, "p99_usec"))]
        for name, found in reports.items()])


def peer_row(settings: Settings, group: Group, load: Load) -> list[str]:
    """Returns the cells of one load. A peer that speaks the Redis protocol has no multiget."""
    able = [peer for peer in settings.peers
            if "{resp_port}" not in peer or "--multi" not in load.options]
    found = compare(settings, group._replace(loads=[load]), settings.theirs, able)[load.name]
    return [load.name, ratio(found, CPU),
            *(ratio(found, CPU, able.index(peer) + 1) if peer in able else "-"
              for peer in settings.peers),
            *(both(found, figure) for figure in (CPU, "p50_usec", "p99_usec"))]


def peers_table(settings: Settings) -> list[str]:
    """Returns magpied beside memcached and the peers."""
    names = ["memcached", *(os.path.basename(peer.split()[0]) for peer in settings.peers)]
    return page.table(
        ["load", *("CPU, ratio to " + name for name in names), "CPU, us an operation", "p50, us",
         "p99, us"],
        [peer_row(settings, group, load) for group in GROUPS
         for load in harness.chosen(settings, group.loads)
         if settings.peers and load.name in PEER_LOADS])


def reads_table(settings: Settings) -> list[str]:
    """Returns what a read costs a thread alone, and beside another that reads the same keys."""
    if settings.only not in READS:
        return []
    readers = harness.program("READERS", "t/bench/readers")
    pairs = [[float(harness.output(readers, threads)) for threads in ("1", "2")]
             for _ in range(settings.rounds)]
    return page.table(["", "one thread, ns a read", "two threads, ns a read each", "ratio"], [[
        READS, *("%.1f" % statistics.median(column) for column in zip(*pairs)),
        page.spread([two / one for one, two in pairs])]])


def tables(settings: Settings) -> page.Tables:
    reports = {}
    for group in GROUPS:
        reports.update(compare(settings, group, settings.theirs))
    return {"speed": speed_table(reports),
            "peers": peers_table(settings),
            "null": null_table(compare(settings, NULLS, settings.ours)),
            "reads": reads_table(settings)}
