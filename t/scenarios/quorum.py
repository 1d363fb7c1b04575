#!/usr/bin/python3
"""Keys at level quorum stay exact through faults, and operators see what happens to them.

Arguments name the scenarios to run; "all" adds those that are slow, or that allow no error and
therefore fail if the machine stalls for longer than a lease.
"""

import collections
import contextlib
import json
import os
import re
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
import web  # noqa: E402
from cluster import AGREE, WAIT  # noqa: E402
from machines import Load, Machines, Verifier, read, records, run, write  # noqa: E402
from server import wait_until  # noqa: E402

QUICK = ["cut_with_three_replicas", "primary_killed", "voters_killed_in_a_cut",
         "shown_with_two_nodes", "shown_with_too_few_nodes", "shown_with_orphans"]
QUORUM = {"write_level": "quorum", "replicas": 3}
COUNTERS = list(records(b"counter", 40))
ENOUGH = 20  # requests of a client that show a state

Request = collections.namedtuple("Request", "began key is_incr number reply floor")


def await_voters(c):
    """Waits until all nodes vote, so that the larger side of a cut has the majority."""
    c.synced()
    c.until(lambda: {node.figure("voters") for node in c.running()} == {len(c.nodes)}, "all vote")


def fill(c, values):
    """Waits until the values are acknowledged."""
    c.synced()
    c.until(lambda: write(c.node(0), values) == values, "the keys are stored")
    return values


# -- counters ------------------------------------------------------------------------------------

class Client(Load):
    """Increments and reads the counters through one node, and records every request."""

    def __init__(self, node, highest):
        super().__init__(self.ask)
        self.conn, self.highest, self.requests = node.conn(), highest, []
        self.index = node.index

    def ask(self, turn):
        key, is_incr = COUNTERS[(turn // 2 + self.index) % len(COUNTERS)], turn % 2 == 0
        began, floor = time.monotonic(), self.highest[key]
        try:
            self.conn.send((b"incr %s 1\r\n" if is_incr else b"mg %s v\r\n") % key)
            reply = self.conn.line()
            reply = self.conn.line() if reply.startswith(b"VA ") else reply
        except (OSError, EOFError):
            reply = b""
        number = int(reply) if reply[:1].isdigit() else None
        self.requests.append(Request(began, key, is_incr, number, reply, floor))
        if is_incr and number:
            self.highest[key] = max(self.highest[key], number)  # a race can only lower it
        if not reply:  # its node has ended
            self.stop.set()

    def since(self, moment):
        """The requests that began later."""
        return [request for request in self.requests[:] if request.began > moment]

    def served_since(self, moment):
        """Those of them that got a number."""
        return [request for request in self.since(moment) if request.number is not None]


def await_service(c, clients):
    """Waits until each client is served from now on."""
    now = time.monotonic()
    c.until(lambda: all(len(k.served_since(now)) >= ENOUGH for k in clients), "clients are served")


def check_counters(c, requests):
    """Compares the final values with what the clients were told."""
    increments = [request for request in requests if request.is_incr]
    told = collections.Counter((r.key, r.number) for r in increments if r.number is not None)
    attempted = collections.Counter(r.key for r in increments)
    acknowledged = collections.Counter(key for key, _ in told.elements())
    final = {}

    def is_read():
        final.update(read(c.running()[0], COUNTERS))
        return all(value and value.strip().isdigit() for value in final.values())

    c.until(is_read, "all counters are there")
    tap.note("%d of %d increments acknowledged" % (sum(told.values()), len(increments)))
    tap.is_([(key, acknowledged[key], final[key], attempted[key]) for key in COUNTERS
             if not acknowledged[key] <= int(final[key]) <= attempted[key]], [],
            "each counter lies between its acknowledged and attempted increments")
    tap.is_([pair for pair, count in told.items() if count > 1][:5], [], "no number comes twice")
    tap.is_([r for r in requests if r.number is not None and r.number < r.floor][:5], [],
            "no reply is older than an earlier acknowledgement")
    tap.is_([r for r in increments if r.reply == b"NOT_FOUND\r\n"][:5], [], "no counter vanishes")


@contextlib.contextmanager
def counting(count, **settings):
    """Yields a cluster and a running client for each node.  Checks the counters afterwards."""
    with Machines(count, **dict(QUORUM, **settings)) as c:
        await_voters(c)
        fill(c, dict.fromkeys(COUNTERS, b"0"))
        highest = dict.fromkeys(COUNTERS, 0)
        with contextlib.ExitStack() as stack:
            clients = [stack.enter_context(Client(node, highest)) for node in c.running()]
            await_service(c, clients)
            yield c, clients
            c.synced()
            await_service(c, [client for client in clients if not client.stop.is_set()])
        check_counters(c, [request for client in clients for request in client.requests])


def cut(replicas):
    """Cuts 3:2 until both sides have shown what they do."""
    with counting(5, replicas=replicas, peer_timeout="1s") as (c, clients):
        c.cut([0, 1, 2], [3, 4])
        late = time.monotonic() + 1
        c.until(lambda: all(len(k.served_since(late)) >= ENOUGH for k in clients[:3]) and
                all(len(k.since(late)) >= 2 * len(COUNTERS) for k in clients[3:]),
                "the majority serves, and the minority is asked for each counter")
        if replicas == 3:
            c.until(lambda: {r.key for k in clients[:3] for r in k.served_since(late)} ==
                    set(COUNTERS), "the majority serves every counter")
        tap.is_([request for k in clients[3:] for request in k.served_since(late)][:5], [],
                "after a second the minority returns no hit and acknowledges nothing")
        c.heal()


def cut_with_three_replicas():
    """The majority has a replica of each key."""
    cut(3)


def cut_with_two_replicas():
    """Some keys are only in the minority."""
    cut(2)


def primary_paused():
    """A primary wakes with requests in its sockets, after the others have taken over."""
    with counting(3) as (c, clients):
        c.pause(0)
        time.sleep(2)  # the fault itself
        await_service(c, clients[1:])
        c.resume(0)


def primary_killed():
    """A primary is killed, and returns empty."""
    with counting(3) as (c, clients):
        c.kill(0)
        await_service(c, clients[1:])
        c.restart(0)


def killed_with_two_replicas():
    """Requests wait until a third node has become the replica."""
    with counting(3, replicas=2) as (c, clients):
        c.kill(0)
        await_service(c, clients[1:])
        tap.is_([r for k in clients[1:] for r in k.requests
                 if r.number is None and (not r.is_incr or b"too few" in r.reply)][:5], [],
                "no read fails, and no write is refused")
        c.restart(0)


def voters_killed_in_a_cut():
    """With data directories, the majority is killed and goes on with its votes."""
    with Machines(5, disks=True, fsync="always", **QUORUM) as c:
        await_voters(c)
        values = fill(c, records(b"key", 200))
        c.cut([0, 1, 2], [3, 4])
        c.apart([0, 1, 2])
        generation = c.node(0).cluster()["generation"]
        for index in 1, 2:
            c.kill(index)
        for index in 1, 2:
            c.restart(index)
        later = records(b"later", 200)
        c.until(lambda: write(c.node(1), later), "the majority acknowledges writes again")
        tap.is_(c.node(1).cluster()["generation"], generation, "no votes are lost")
        tap.is_(write(c.node(3), dict.fromkeys(list(later)[:5], b"x")), {}, "the minority refuses")
        c.heal()
        c.synced()
        c.quorum_is("served")
        c.expect(values, "all keys are there")


# -- planned changes -----------------------------------------------------------------------------

def level_switched():
    """Each node gets write_level=quorum at run time, and later loses it."""
    with Machines(3, replicas=3, write_level="all") as c:
        values = fill(c, records(b"key", 200))
        for level, state in (b"quorum", "served"), (b"all", "unused"), (b"quorum", "served"):
            with Verifier(c.node(0), values):
                for node in c.running():
                    tap.is_(node.once(b"config set write_level=%s\r\n" % level), b"OK\r\n", "set")
                c.quorum_is(state)


def rolling_restart():
    """Restarts node by node, while a client of another node reads and writes."""
    with Machines(3, **QUORUM) as c:
        values = fill(c, records(b"key", 200))
        for index in range(3):
            with Verifier(c.node((index + 1) % 3), values):
                tap.is_(c.leave(index), 0, "node %d stops" % index)
                c.restart(index)
                c.synced()


def join():
    """Three nodes become six: the last one gets no vote."""
    with Machines(3, **QUORUM) as c:
        values = fill(c, records(b"key", 200))
        for index in range(3):
            with Verifier(c.node(index), values):
                c.add()
                c.synced()
        c.until(lambda: c.node(0).figure("voters") == 5, "five nodes vote")


# -- what operators see --------------------------------------------------------------------------

def shown(node):
    """Returns the node's JSON of the cluster, its metrics, and the lines of magpiectl."""
    seen = web.ask(node, "GET", "/cluster")[2]
    seen["voting"] = [member["name"] for member in seen["members"] if member["voter"]]
    seen.update((name, float(value)) for name, value in re.findall(
        r"^magpie_(cluster_\S+) (\S+)$", web.ask(node, "GET", "/metrics")[2].decode(), re.M))
    seen["health"] = web.ask(node, "GET", "/health")[0]
    seen["ring"] = [re.sub(r"\b[1-9]\d*", "N", line) for line in node.ctl("ring")[1].splitlines()
                    if re.match("epoch|no |some |quorum ", line)]
    return seen


def shows(node, name, quorum, **wanted):
    """Waits until the node shows all of this at once."""
    wanted.update({"quorum": quorum, 'cluster_quorum{state="%s"}' % quorum: 1})
    got = {}

    def is_shown():
        got.update((key, value) for key, value in shown(node).items() if key in wanted)
        return got == wanted

    wait_until(is_shown, AGREE)
    tap.is_(got, wanted, name)


def shown_with_two_nodes():
    """Unused, served, and both sides of a cut: only one has the deciding vote."""
    epoch = "epoch N of generation N; voters: n0, n1"
    with Machines(2, http="127.0.0.1:0", node_id="n%d") as c:
        shows(c.node(0), "without quorum keys", "unused", voting=["n0", "n1"], lease=False,
              in_sync="all", ring=[epoch])
        for node in c.running():
            node.once(b"config set write_level=quorum\r\n")
        await_voters(c)
        shows(c.node(0), "with them", "served", voting=["n0", "n1"], lease=True, in_sync="all",
              majority=True, cluster_lease=1, cluster_voter=1, cluster_voters=2, ring=[epoch])
        ring = json.loads(c.node(0).ctl("ring", "--json")[1])
        tap.is_(([voter["name"] for voter in ring["voters"]], ring["epoch"] > 0),
                (["n0", "n1"], True), "ring --json has the voters and the epoch")
        decider, other = sorted(c.running(), key=lambda node: node.cluster()["self"])
        c.cut([0], [1])
        shows(other, "without the deciding vote", "refused", majority=False, lease=False,
              in_sync=False, cluster_minority=1, cluster_lease=0, health=200,
              ring=[epoch, "no majority here: quorum keys are refused"])
        code, text = other.ctl("sync-status")
        tap.ok(code == 1 and "n%d reaches no majority of the voters" % other.index in text,
               "sync-status says why it fails", text)
        c.until(lambda: re.search(r"(?s)critical +no majority here.*\ndead .*check the network",
                                  other.ctl("status")[1]), "status advises no forget")
        shows(decider, "with it, but with one replica", "refused", majority=True, lease=True,
              cluster_minority=0, orphaned=0)
        c.heal()
        shows(other, "after the cut", "served", majority=True, cluster_minority=0, in_sync="all")


def shown_with_too_few_nodes():
    """One node has all records, but is no quorum of three replicas."""
    with Machines(1, **QUORUM) as c:
        c.until(lambda: "all quorum keys are refused" in c.node(0).ctl("status")[1],
                "status reports a node that is no quorum")
        code, text = c.node(0).ctl("sync-status", "--wait", WAIT)
        tap.ok(code == 0 and "quorum keys are refused" in text, "sync-status warns of it", text)


def shown_with_orphans():
    """The only replica of a third of the keys is cut off."""
    with Machines(3, http="127.0.0.1:0", write_level="quorum", replicas=1) as c:
        await_voters(c)
        c.cut([0, 1], [2])
        shows(c.node(0), "keys wait for a dead node", "refused", majority=True, lease=True)
        c.until(lambda: "only dead nodes have them" in c.node(0).ctl("ring")[1], "ring says so")
        c.until(lambda: (lambda seen: 0.2 < seen["orphaned"] < 0.5 and
                         0.2 < seen["cluster_orphaned_partitions"] / 4096 < 0.5)(shown(c.node(0))),
                "their share is shown")
        c.heal()
        shows(c.node(0), "it is back", "served", orphaned=0, cluster_orphaned_partitions=0)


if __name__ == "__main__":
    run([cut_with_three_replicas, cut_with_two_replicas, primary_paused, primary_killed,
         killed_with_two_replicas, voters_killed_in_a_cut, level_switched, rolling_restart, join,
         shown_with_two_nodes, shown_with_too_few_nodes, shown_with_orphans],
        [] if sys.argv[1:] == ["all"] else sys.argv[1:] or QUICK)
