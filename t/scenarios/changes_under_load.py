#!/usr/bin/python3
"""Five nodes with flash and gateways change replicas and placement, while clients check answers.

A full cluster must evict for further replicas. The notes say how many idle keys each step costs.
"""

import collections
import contextlib
import os
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from bulk import noise  # noqa: E402
from changes import copies, have, roll, says, set_all, succeed, sync  # noqa: E402
from levels import LEVELS, REFUSED, answers, at, each_level, holds, put  # noqa: E402
from machines import Load, Machines, read, run, write  # noqa: E402
from web import ask  # noqa: E402

FULL, ROOMY = 24000, 5000  # keys of 8 KB; a node has 16 MiB of memory and 32 MiB of flash
CHANGES = "replicas=3", "replicas=2", "placement=ketama-weighted", "replicas=3"
# For quorum keys, two dead nodes are replaced at once, and full survivors evict for that.
NO_QUORUM = "all:=all,quorum:=all"
MIX = [b"all", b"quorum"] + 8 * [b"one"]


def value(seed):
    return noise(seed, 8000).replace(b"\n", b" ")


class Client(Load):
    """Overwrites, deletes and reads its own keys, of all levels, through one server."""

    def __init__(self, door, name):
        super().__init__(self.verify)
        self.door, self.wrong = door, []
        self.keys, self.values = list(each_level(name, count=40)), {}

    def verify(self, number):
        wanted = dict.fromkeys(self.keys[number % 10 :: 10], b"%d" % number if number % 7 else None)
        self.values.update(wanted)
        for key in wanted.keys() - write(self.door, wanted).keys():
            self.wrong.append((key, REFUSED, self.values.pop(key)))
        for key, got in read(self.door, self.values).items():
            if got != self.values[key]:
                self.wrong.append((key, got, self.values[key]))
        self.stop.wait(0.02)  # leaves CPU to the servers


class Cache(Machines):
    """The cluster, with its gateways and the idle keys that it still has."""

    def __init__(self, folder, levels):
        self.gateways, self.idle = [], {}
        flash = os.path.join(folder, "flash-%d:32m")
        settings = dict(LEVELS, write_levels=levels, compression="no", http="127.0.0.1:0")
        super().__init__(5, memory_limit="16m", flash_path=flash, **settings)

    def fill(self, count):
        for first in range(0, count, 100):
            batch = {b"%s:idle-%d" % (MIX[n % 10], n): value(n) for n in range(first, first + 100)}
            self.idle.update(put(self, 0, batch))
        sync(self)
        self.count_losses("the fill")

    def count_losses(self, name):
        """Forgets the idle keys that miss, and returns their number by level."""
        had = collections.Counter(key.split(b":")[0].decode() for key in self.idle)
        lost = collections.Counter()
        for key, line in answers(self.running()[0], b"mg %s u\r\n", list(self.idle)).items():
            if line == b"EN\r\n":
                lost[key.split(b":")[0].decode()] += 1
                del self.idle[key]
        tap.note(f"{name} loses " + ", ".join(f"{k}: {lost[k]} of {had[k]}" for k in sorted(had)))
        return lost

    @contextlib.contextmanager
    def step(self, name, *, evicts, has_death=False):
        """Runs the clients during the block. A death may undo the last writes at the level one."""
        with Client(self.gateways[0], b"a") as a, Client(self.gateways[1], b"b") as b:
            yield
        wrong = [row for row in a.wrong + b.wrong if not (has_death and row[0].startswith(b"one"))]
        tap.is_(wrong[:5], [], f"{name}: no error, miss or old value", len(wrong))
        tap.note(f"{a.rounds} rounds; {self.stat('evictions')} evictions on the running nodes")
        lost = self.count_losses(name)
        if not evicts:
            tap.is_(dict(lost), {}, f"{name}: no idle key is lost")


@contextlib.contextmanager
def cache(count, levels=LEVELS["write_levels"]):
    with tempfile.TemporaryDirectory() as folder, Cache(folder, levels) as c:
        c.fill(count)
        tap.is_(len(c.idle) < count, count == FULL, "only the full cluster has evicted")
        with c.gateway() as first, c.gateway() as second:
            c.gateways = [first, second]
            c.until(lambda: all(g.cluster().get("acting") == "5" for g in c.gateways), "gateways")
            yield c


def evictions_of(nodes):
    with contextlib.ExitStack() as stack:
        rows = [stack.enter_context(node.conn()).stats() for node in nodes]
    return sum(int(row["evictions"]) + int(row["extstore_objects_evicted"]) for row in rows)


def two_die(c, *, evicts=False):
    """evicts: full survivors may evict a region of flash for the records that they exchange."""
    evicted = evictions_of(c.running()[:3])
    sessions = at(c.idle, b"all:")
    tap.is_(copies(c, sessions), {3}, "each key at the level all is on three nodes")
    for index in 3, 4:
        c.pause(index)
    for index in 3, 4:
        c.kill(index)
    c.agree()
    got = read(c.gateways[0], sessions)
    tap.ok(len(sessions) > 100, "the cluster had keys at the level all")
    wrong = {key: got[key] and got[key][:60] for key in sessions if got[key] != sessions[key]}
    if evicts and len(wrong) <= min(evictions_of(c.running()) - evicted, len(sessions) // 30):
        tap.note(f"{len(wrong)} keys were evicted")
        wrong = {key: other for key, other in wrong.items() if other is not None}
    if not tap.is_(dict(collections.Counter(wrong.values())), {}, "two die: none of them misses"):
        tap.note(f"copies that are left of those: {copies(c, wrong)}")
        tap.note("\n".join(node.stderr()[-2000:] for node in c.running()))


def by_command(c, *changes, evicts):
    for change in changes:
        with c.step(change, evicts=evicts):
            set_all(c, change)
        have(c.running(), "it is in force", **dict([change.split("=", 1)]))


def cluster_with_room_loses_no_key():
    with cache(ROOMY) as c:
        by_command(c, *CHANGES, evicts=False)
        two_die(c)


def full_cluster_changes_by_command():
    with cache(FULL) as c:
        by_command(c, *CHANGES, evicts=True)
        # Both steps compare the replicas, which must not fetch cold copies and evict for them.
        by_command(c, "write_levels=" + NO_QUORUM, evicts=False)
        c.quorum_is("unused")
        two_die(c, evicts=True)


def full_cluster_survives_two_deaths_after_the_change():
    with cache(FULL, NO_QUORUM) as c:
        by_command(c, "replicas=3", evicts=True)
        two_die(c)


def full_cluster_changes_by_restarts():
    with cache(FULL) as c:
        for replicas in "3", "2":
            with c.step(f"restarts with replicas={replicas}", evicts=True):
                roll(c, range(5), replicas=replicas)
            have(c.running(), "it is in force", replicas=replicas)


def are_ready(c):
    return {ask(node, "GET", "/health/ready")[0] for node in c.running()} == {200}


def death_suspends_the_move():
    """With three replicas, a death refuses no quorum key."""
    with cache(2000) as c:
        set_all(c, "replicas=3")
        node = c.node(0)
        c.until(lambda: are_ready(c), "the nodes pass their first probe")
        with c.step("a death meanwhile", evicts=False, has_death=True):
            succeed(node, "config", "set", "--all", "resync_rate=64k", "placement=ketama-oat")
            says(node, "of 5 nodes have their new keys")
            tap.ok(are_ready(c), "the nodes stay ready, so Kubernetes keeps them in its Service")
            c.kill(4)
            says(node, "serves or has left the ring")
            node.ctl("config", "set", "--all", "resync_rate=64m", "rereplicate_after=1s")
            c.until(lambda: node.cluster()["settings"] == "stable", "the change is complete")
            c.synced()
        have(c.running(), "the others complete it", placement="ketama-oat")
        holds(c, c.idle, "all values are right")


def death_during_the_move_to_three_replicas():
    """With two replicas, a death may fail the quorum writes that are under way."""
    with cache(2000) as c:
        node = c.node(0)
        succeed(node, "config", "set", "--all", "resync_rate=64k", "replicas=3")
        says(node, "of 5 nodes have their new keys", "sync-status")
        c.kill(4)
        node.ctl("config", "set", "--all", "resync_rate=64m")
        holds(c, c.idle, "all values are right without the node")
        with c.step("its return", evicts=False):
            c.restart(4, replicas=3)
            c.agree()
            sync(c)
        have(c.running(), "the change is complete", replicas="3")
        two_die(c)


if __name__ == "__main__":
    run(
        [
            cluster_with_room_loses_no_key,
            full_cluster_changes_by_command,
            full_cluster_survives_two_deaths_after_the_change,
            full_cluster_changes_by_restarts,
            death_suspends_the_move,
            death_during_the_move_to_three_replicas,
        ],
        sys.argv[1:],
    )
