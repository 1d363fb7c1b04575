#!/usr/bin/python3
"""Runs a cluster from `magpiectl init` without an operator, and checks the promises of
doc/failures.md with a Django site.  All timers have their defaults, and the cache is full.

usage: make soak-unattended [SOAK_SECONDS=3600] [SOAK_SEED=N] [ONLY=EVENT,...]

The seed repeats the events of events.py, but not the timing of the requests.  The logs of all
machines stay in unattended-logs/.  Needs root, FUSE, and the packages "unattended".
"""

import os
import pathlib
import random
import shutil
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(1, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "lib"))

import events  # noqa: E402
import tap  # noqa: E402
from fleet import MEMORY_MIB, Fleet  # noqa: E402
from judge import Judge, now  # noqa: E402
from shop import LOCK_PREFIX, SESSION_PREFIX, Shop  # noqa: E402

SECONDS = int(os.environ.get("SOAK_SECONDS") or 3600)
SEED = int(os.environ.get("SOAK_SEED") or time.time())
LOGS = pathlib.Path("unattended-logs").absolute()
SETTLES_WITHIN = 660  # seconds: remove_dead_after, and a minute


def shuffled(chance):
    """Yields all wanted events in a random order, again and again."""
    wanted = [event for event in events.NODE_EVENTS + events.OTHER_EVENTS if tap.is_wanted(event)]
    while wanted:
        yield from chance.sample(wanted, len(wanted))


def conclude(s, name):
    """Returns true if the clients have seen no breach, and all programs still run."""
    breaches, summary = s.judge.verdict()
    breaches += [f"{machine.name} has ended with {machine.process.returncode}"
                 for machine in s.fleet.nodes + s.fleet.servers
                 if machine.process.poll() is not None]
    s.say(summary)
    return tap.ok(not breaches, name + " keeps the promises",
                  "\n".join([f"{len(breaches)} breaches", *breaches[:15], *breaches[15:][-5:]]))


def run_event(s, event):
    s.say(f"-- {event.__name__}, with {len(s.fleet.nodes)} nodes")
    misses = s.judge.excuse("miss", *["one"] * (event in events.NODE_EVENTS))
    event(s)
    s.sleep(10, 20)
    misses.ends_in(0)
    s.shop.audit(s.chance.choice(s.fleet.servers))
    return conclude(s, event.__name__)


def start(s):
    for machine in s.fleet.nodes + s.fleet.servers:
        s.boot(machine)
    for node in s.fleet.nodes:
        s.await_ready(node)
    for server in s.fleet.servers:
        tap.ok(s.fleet.gateway_listens(server), server.name + " listens")
    s.shop.prepare(4 * MEMORY_MIB << 20)
    for node in s.fleet.nodes:
        stats = node.get("/stats")[1]["stats"]
        tap.ok(int(stats["evictions"]) > 0, node.name + " is full", stats)


def finish(s):
    def troubles():
        """A crash is reported for a day, and needs no action."""
        return [one["text"] for node in s.fleet.nodes
                for one in node.get("/findings")[1]["findings"]
                if one["level"] != "note" and one["name"] != "crashed"]

    tap.ok(events.awaited(lambda: not troubles(), SETTLES_WITHIN),
           "in the end no node asks for an operator", troubles())
    time.sleep(1)  # the verdict needs requests
    s.shop.audit(s.fleet.servers[0], is_last=True)
    conclude(s, "the whole run")


def unattended():
    shutil.rmtree(LOGS, ignore_errors=True)
    LOGS.mkdir()
    options = "--sessions", "shop=" + SESSION_PREFIX, "--locks", "shop=" + LOCK_PREFIX
    with Fleet(options, LOGS, SECONDS + 3600) as fleet:
        judge, chance = Judge(), random.Random(SEED)
        s = events.Script(fleet, Shop(judge, fleet.servers), judge, chance)
        start(s)
        with s.shop:
            end = now() + SECONDS
            for event in shuffled(chance):
                run_event(s, event)
                if now() >= end:
                    break
            finish(s)


if __name__ == "__main__":
    tap.note(f"SOAK_SEED={SEED}; the logs are in {LOGS}")
    tap.caught(unattended)
    tap.done()
