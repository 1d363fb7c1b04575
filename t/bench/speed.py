"""Compares the CPU time and the latency of one magpied with memcached's and Valkey's."""

from __future__ import annotations

import json
import os
from typing import Any, NamedTuple, Sequence

import harness
import page
from harness import Load, Settings

CPU = "server_cpu_usec"


class Group(NamedTuple):
    """Loads that run on the same servers."""

    mib: int      # memory of each server
    options: str  # of all loads
    loads: list[Load]


SMALL = "--keys 100000 --value-size 32"
MULTIGET = Load("multiget of 100 keys", "--gets 100 --connections 4 --multi 100")

# A deep pipeline, or a multiget, keeps a server busy with few connections.
GROUPS = [
    Group(1024, SMALL, [
        Load("unpipelined get, 50 connections", "--gets 100"),
        Load("unpipelined set, 50 connections", "--gets 0"),
        Load("unpipelined get, 20,000 a second", "--gets 100 --rate 20000"),
        Load("get, depth 32", "--gets 100 --connections 4 --depth 32"),
        Load("set, depth 32", "--gets 0 --connections 4 --depth 32"),
    ]),
    Group(1024, SMALL, [MULTIGET]),
    Group(4096, "--keys 10000000 --value-size 32 --connections 4", [
        Load("10 million keys, 10 % sets, depth 32", "--gets 90 --zipf 0.99 --depth 32"),
    ]),
    Group(1024, "--keys 20000 --value-size 4096", [
        Load("unpipelined get of 4 KiB", "--gets 100"),
        Load("unpipelined set of 4 KiB", "--gets 0"),
    ]),
    Group(1024, "--keys 200 --value-size 524288 --connections 8", [
        Load("unpipelined get of 512 KiB", "--gets 100"),
        Load("unpipelined set of 512 KiB", "--gets 0"),
    ]),
]


def servers(settings: Settings, mib: int) -> list[tuple[str, str]]:
    """Returns the name and the command line of each server, magpied first."""
    options = " %s -t 1 -m %d" % ("-u root" if os.geteuid() == 0 else "", mib)
    valkey = " --bind 127.0.0.1 --port {resp_port} --save '' --maxmemory %dm" % mib
    return [("Magpie", settings.ours + options), ("memcached", settings.theirs + options),
            (settings.valkey_name, settings.valkey + valkey),
            *((os.path.basename(peer.split()[0]), peer) for peer in settings.peers)]


def compare(settings: Settings, group: Group, commands: Sequence[str]) -> list[Any]:
    """Returns the reports of "magpie-bench compare" on the group's loads."""
    command = [settings.bench, "compare", "--output", "json", "--rounds", str(settings.rounds),
               "--seconds", str(settings.seconds), "--warmup", "0.1", *group.options.split()]
    if settings.is_short:
        command += ["--keys", "200", "--warmup", "0"]
    for row in group.loads:
        command += ["--load", row.name, *row.options.split()]
    for one in commands:
        command += ["--", one]
    return json.loads(harness.output(*command))["loads"]


def rows(settings: Settings, group: Group) -> list[list[str]]:
    """Returns the rows of a group. magpie-bench has no multiget in the Redis protocol."""
    commands = [command for _, command in servers(settings, group.mib)]
    able = [index for index, command in enumerate(commands)
            if "{resp_port}" not in command or MULTIGET not in group.loads]

    def ratio(found: Any, index: int) -> str:
        rounds = found["ratios"][able.index(index) - 1][CPU] if index in able else {"median": None}
        return "-" if rounds["median"] is None else page.spread(
            [rounds[name] for name in ("min", "median", "max")])

    def p99(found: Any, index: int) -> str:
        return page.number(found["servers"][able.index(index)]["p99_usec"]["median"]
                           if index in able else None)

    return [[found["name"], page.number(found["servers"][0][CPU]["median"]),
             *(ratio(found, index) for index in range(1, len(commands))),
             " / ".join(p99(found, index) for index in range(len(commands)))]
            for found in compare(settings, group, [commands[index] for index in able])]


def tables(settings: Settings) -> page.Tables:
    """The table of all servers."""
    groups = [group._replace(loads=harness.chosen(settings, group.loads)) for group in GROUPS]
    names = [name for name, _ in servers(settings, 0)]
    return {"speed": page.table(
        ["load", "Magpie's CPU, µs a key", *("ratio to " + name for name in names[1:]),
         "p99, µs: " + " / ".join(names)],
        [row for group in groups if group.loads for row in rows(settings, group)])}
