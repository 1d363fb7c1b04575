#!/usr/bin/python3
"""Causes stampedes and traffic that resembles them, and reads the advice of "status"."""

import contextlib
import json
import os
import re
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
import tenants  # noqa: E402
from cluster import Cluster, Node  # noqa: E402
from server import wait_until  # noqa: E402
from tenants import User  # noqa: E402

CLIENTS, ROUNDS = 30, 20
LINE = "add this line to pools_file on all nodes: "
OPTION = "give pool %s in pools_file on all nodes the option refill=300ms"
REQUESTS = {"get": b"get %s\r\n", "set": b"set %s 0 0 1\r\nv\r\n", "add": b"add %s 0 0 1\r\nv\r\n"}


def play(servers, key, steps, rounds=ROUNDS, between=None):
    """Deletes the key in each round.  A step is a command, and the number of clients that send it
    before any client takes the next step.  They take turns, because a gateway forwards the gets of
    one instant as one."""
    with contextlib.ExitStack() as stack:
        conns = [stack.enter_context(servers[i % len(servers)].conn()) for i in range(CLIENTS)]
        for _ in range(rounds):
            conns[0].ask(b"delete %s\r\n" % key)
            for command, clients in steps:
                for conn in conns[:clients]:
                    conn.send(REQUESTS[command] % key)
                    conn.until(b"END\r\n") if command == "get" else conn.line()
                if between:
                    between()


STAMPEDE = ("get", CLIENTS), ("set", CLIENTS)
HARMLESS = {
    b"written:1": [("set", CLIENTS)],
    b"absent:1": [("get", CLIENTS)],
    b"lock:1": [("add", CLIENTS)],
    b"single:1": [("get", 1), ("set", 1)],
    b"race:1": [("get", 2), ("set", 2)],
    b"guarded:1": [("get", CLIENTS), ("set", 1)],
    b"updated:1": [("get", 1), ("set", 1), ("get", CLIENTS), ("set", CLIENTS)],
}


def advice(server):
    """Returns the finding's text, or "" without one."""
    code, text = server.ctl("status", "--json")
    report = json.loads(text)
    found = [one for one in report["findings"] if one["name"] == "prefix_stampede"]
    assert code == 0 and all(one["level"] == "note" for one in found), text
    return "".join(one["text"] for one in found)


def shows(server, end, name):
    said = advice(server)
    tap.ok(said.endswith(end), name, said)
    return said


def only_a_stampede_gets_advice_that_ends_it():
    with tenants.files("locks prefix=q: level=quorum\n") as f, \
            Node(0, f"--pools-file={f.pools}") as node:
        for key, steps in {**HARMLESS, b"q:1": STAMPEDE}.items():
            play([node], key, steps)
            tap.is_(advice(node), "", f"no advice for {key.decode()}")
        play([node], b"page:17:html", STAMPEDE)
        said = shows(node, LINE + "page prefix=page: refill=300ms", "a stampede gets a line")
        tap.ok(re.match(r'about [23]\d clients .* with "page:";', said), "with its size", said)
        tap.ok(said in " ".join(node.ctl("status")[1].split()), "also in the plain output")
        f.change(said.split(LINE)[1] + "\n", node)
        tap.ok(wait_until(lambda: b"refill=300ms" in node.once(b"stats pools\r\n")), "it is valid")
        tap.is_(advice(node), "", "and ends the advice")


def proposal_fits_the_key():
    pools = "shop prefix=shop:7: reserve=10%\nhome prefix=ho\nready prefix=page:a refill=1ms\n"
    get_or_set = ("get", CLIENTS), ("add", CLIENTS), ("get", CLIENTS)
    with tenants.files(pools) as f, \
            Node(0, f"--pools-file={f.pools}", "--write-levels=s:=all") as node:
        for key, steps, end in (
                (b":1:index", get_or_set, LINE + "keys prefix=:1: refill=300ms"),
                (b"index", STAMPEDE, LINE + "default refill=300ms"),
                (b"s:1", STAMPEDE, LINE + "s prefix=s: level=all refill=300ms"),
                (b"shop:7:1", STAMPEDE, OPTION % "shop"),
                (b"homepage", STAMPEDE, OPTION % "home")):
            node.once(b"stats reset\r\n")
            play([node], key, steps, 5)
            shows(node, end, key.decode())
        node.once(b"stats reset\r\n")
        play([node], b"page:about", STAMPEDE, 5)
        counts = set(re.findall(rb"store_bursts (\S+)", node.once(b"stats prefixes\r\n")))
        tap.is_(counts, {b"0.0"}, "a pool with refill counts nothing")


def advice_stays_while_refill_does_not_help():
    with tenants.files("") as f, Node(0, f"--pools-file={f.pools}") as node:
        def slowly(key):
            with node.conn() as conn:  # one connection never waits for itself
                for _ in range(3):
                    conn.ask(b"delete %s\r\n" % key)
                    conn.ask(REQUESTS["get"] % key * CLIENTS + b"mn\r\n", b"MN\r\n")
                    conn.wait_seconds(2)
                    conn.ask(REQUESTS["set"] % key * CLIENTS + b"mn\r\n", b"MN\r\n")

        too_long = "which is too long for refill (at most 800 ms)"
        slowly(b"report:1")
        shows(node, too_long, "a slow computation gets no line")
        f.change("report prefix=report: refill=300ms\n", node)
        assert wait_until(lambda: b"refill=300ms" in node.once(b"stats pools\r\n"))
        shows(node, too_long, "refill does not end the advice")
        node.once(b"stats reset\r\n")
        slowly(b"report:2")
        shows(node, too_long, "and the stampedes are still counted")


def advice_stays_while_small_stampedes_go_on():
    with Node(0) as node, node.conn() as conn:
        def stampedes(rounds):
            play([node], b"page:1", (("get", CLIENTS), ("set", 6)), rounds)
            return advice(node)

        assert wait_until(lambda: stampedes(1))
        for _ in range(3):
            conn.wait_seconds(7)
            tap.ok(stampedes(1), "the ageing of the counts does not end it")
        conn.wait_seconds(31)
        tap.is_(advice(node), "", "but the end of the stampedes does")


def each_prefix_gets_its_advice():
    with Node(0) as node:
        for key in b"page:1", b"menu:1", b"list:1":
            play([node], key, STAMPEDE, 5)
        tap.is_(sorted(re.findall(r'with "(\w+):"', advice(node))), ["list", "menu", "page"], "all")


def waits_in_vain_get_advice():
    with tenants.files("app prefix=app: refill=20ms\n") as f, \
            Node(0, f"--pools-file={f.pools}") as node, node.conn() as one, node.conn() as two:
        def check_flags():
            keys = b" ".join(b"app:banned:%d" % next(numbers) for _ in range(2))
            for conn in one, two:
                conn.ask(b"get %s\r\n" % keys, b"END\r\n")
            return advice(node)

        numbers = iter(range(10**9))
        said = wait_until(check_flags)
        tap.ok(re.search(r'reads waited in vain .* "app:"; .* pool app', said), "it says so", said)
        f.change("app prefix=app:\n", node)
        tap.ok(wait_until(lambda: not advice(node)), "until the pool has no refill")


def other_traffic_neither_hides_nor_feigns_a_stampede():
    with Node(0, "-t", "1") as node, node.conn() as busy:
        numbers = iter(range(10**9))

        def traffic():
            keys = [b"user:%d" % next(numbers) for _ in range(500)]
            busy.ask(b"get %s\r\n" % b" ".join(keys), b"END\r\n")
            busy.send(b"".join(b"set %s 0 0 1 noreply\r\nv\r\n" % key for key in keys[:100]))

        for key, steps in HARMLESS.items():
            play([node], key, steps, between=traffic)
        tap.is_(advice(node), "", "no advice")
        play([node], b"page:1", STAMPEDE, between=traffic)
        shows(node, "page prefix=page: refill=300ms", "a stampede shows")


def stampede_through_gateways_shows_everywhere():
    with Cluster(2) as c, c.gateway() as one, c.gateway("--key-prefix=app:") as team, \
            c.gateway() as two:
        c.serves()
        assert wait_until(lambda: all(g.once(REQUESTS["set"] % b"k") == b"STORED\r\n"
                                      for g in (one, two, team)))
        play([one, two], b"page:1", STAMPEDE)
        for name, server in ("a gateway", one), ("a node", c.node(1)):
            shows(server, "page prefix=page: refill=300ms", "at " + name)
        tap.is_(advice(team), "", "a gateway with key_prefix shows no other keys")
        play([team], b"menu:1", STAMPEDE)
        shows(team, "app prefix=app:menu: refill=300ms", "its line has the whole prefix")


def tenant_sees_only_its_own_stampedes():
    with tenants.files() as f, Node(0, *f.options) as node:
        play([User(node, "bank")], b"secret:1", STAMPEDE, 5)
        for name, sees in ("bank", True), ("shop", False), ("rest", False):
            rows = User(node, name).say(b"stats prefixes\r\n")
            tap.is_((b"secret" in rows, bool(re.search(rb"redundant_stores [1-9]", rows))),
                    (sees, sees), name)


if __name__ == "__main__":
    tap.run([only_a_stampede_gets_advice_that_ends_it, proposal_fits_the_key,
             advice_stays_while_refill_does_not_help, waits_in_vain_get_advice,
             advice_stays_while_small_stampedes_go_on, each_prefix_gets_its_advice,
             other_traffic_neither_hides_nor_feigns_a_stampede,
             stampede_through_gateways_shows_everywhere, tenant_sees_only_its_own_stampedes])
