#!/usr/bin/python3
"""A cluster refuses to die: nodes are killed, stopped, added, drained, started anew and cut off,
while clients of all of them check every answer (t/soak/checking_clients.py).

SOAK_SECONDS is about how long the clients go on in all; the table of what happened in each second
is printed with COPIES_TABLE=1, or if something is wrong.
"""

import contextlib
import os
import signal
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "lib"), os.path.join(HERE, "..", "soak")]

import tap  # noqa: E402
from cluster import AGREE, PATIENCE, Cluster, NotStarted  # noqa: E402
from network import Network  # noqa: E402
from server import program_exists, wait_until  # noqa: E402
from checking_clients import LATE, CheckingClients  # noqa: E402

SECONDS = float(os.environ.get("SOAK_SECONDS", "40")) / 40  # between two blows
TABLE = os.environ.get("COPIES_TABLE", "") not in ("", "0")
SWEEPS = 5  # at most, until one sees no eviction
RATE = float(os.environ.get("COPIES_RATE", "6000"))  # operations a second, of all clients
POINT = 0.01
# A soak has an idle machine, and so tests the default timeouts.
TIMES = dict.fromkeys(PATIENCE) if "SOAK_SECONDS" in os.environ else {}
WORKERS = 4  # of a node, by default
PROBES = [b"probe-%d" % number for number in range(50)]  # each node is the primary of some


def in_sync(node, count):
    """True if a node has all copies, and so have the others as far as it knows."""
    try:
        rows = node.cluster()
        return rows["phase"] == "up" and int(rows["acting"]) == count == int(rows["alive"])
    except (OSError, ValueError, KeyError):  # one that reads its disk has no cluster yet
        return False


def probes_send(conn):
    """Asks for keys of all nodes."""
    conn.send(b"".join(b"mg %s\r\n" % key for key in PROBES))


def probes_succeed(conn):
    """Reads the answers.  Unless all are hits, asks again and returns False."""
    if {conn.line() for _ in PROBES} == {b"HD\r\n"}:
        return True
    probes_send(conn)
    return False


class Trial:
    """A cluster, its clients, and what is done to it."""

    def __init__(self, name, *args, level="one", keys=250, hosts=None, under=None, evicts=False,
                 **settings):
        self.name, self.level, self.keys = name, level, keys
        self.evicts = evicts  # there is not enough memory for all
        self.cluster = Cluster(3, *args, "-v", hosts=hosts, under=under, wait=False,
                               write_level=level, **TIMES, **settings)
        self.kills, self.unsent, self.blows, self.splits = [], [], [], []
        self.load = None

    def __enter__(self):
        self.cluster.__enter__()
        self.sync()
        c = self.cluster
        self.load = CheckingClients(c.hosts, c.client_ports, rate=RATE, keys=self.keys)
        self.load.__enter__()
        self.began = time.monotonic()
        return self

    def __exit__(self, kind, error, trace):
        self.load.__exit__(kind, error, trace)
        if kind is None:
            self.timeouts = self.cluster.total("disagreed")  # of ring barriers
            self.judge()
        self.cluster.__exit__(kind, error, trace)

    # -- what is done --------------------------------------------------------

    def go_on(self, seconds=SECONDS):
        """Lets the clients work."""
        time.sleep(seconds)

    def sync(self, count=None):
        """Waits until all that run are one cluster again, and nothing is to be copied."""
        nodes = self.cluster.running()
        count = count or len(nodes)
        began = time.monotonic()
        if not wait_until(lambda: all(in_sync(n, count) for n in nodes), AGREE):
            raise NotStarted("%d nodes are not in sync: %s" % (
                count, [self.cluster.describe(n) for n in nodes]))
        return time.monotonic() - began

    def blow(self, what):
        """Notes what happens now."""
        self.blows.append((time.monotonic(), what))

    def freeze(self, index):
        """Suspends a node that is to be killed.  It may not have sent the writes since the last
        blow; t/sim/cluster/failover_times.c checks that only the last milliseconds are lost."""
        since = self.blows[-1][0] if self.blows else self.began
        self.kills.append(time.monotonic())
        self.blow("kill %d" % index)
        self.cluster.pause(index)
        self.unsent.append((since, time.monotonic()))

    def kill(self, index):
        """kill -9, with reads of PROBES on their way to the node.  Returns the seconds until
        the other nodes find all of these keys."""
        others = [node for node in self.cluster.running() if node.index != index]
        with contextlib.ExitStack() as stack:
            conns = [stack.enter_context(node.conn()) for node in others for _ in range(WORKERS)]
            self.freeze(index)
            for conn in conns:
                probes_send(conn)
            self.cluster.kill(index)
            for conn in conns:
                if not wait_until(lambda conn=conn: probes_succeed(conn), AGREE):
                    raise AssertionError("%s: reads still fail after %g s" % (self.name, AGREE))
            return time.monotonic() - self.kills[-1]

    def restart(self, index):
        """Starts a node again, and waits until it has its copies."""
        self.blow("start %d" % index)
        self.cluster.restart(index)
        took = self.sync()
        self.blow("in sync")
        return took

    # -- what came of it -----------------------------------------------------

    def is_lost_with(self, event):
        """True if it is explained by a node that died before it had told others."""
        def read_by(end):  # a client may read its last answers from that node later
            return max([end + LATE] + [s.at + s.seconds for s in self.load.slow if s.at <= end])

        return self.level == "one" and any(
            first <= event.since <= read_by(end) for first, end in self.unsent)

    def is_explained(self, event):
        """True if it may be, after what was done."""
        if event.kind == "lost" and self.evicts or self.is_lost_with(event):
            return True
        # Each side of a cluster that is cut in two goes on with what it has, and one side wins.
        return any(cut <= event.since <= healed or
                   event.kind == "lost" and cut <= event.at <= healed
                   for cut, healed in self.splits)

    def failed(self):
        """Operations that ended with an error, or with their connection."""
        return sum(row["errors"] + row["cut"] for row in self.load.seconds.values())

    def is_smooth(self, name, ends):
        """Checks that no request failed, although `ends` nodes exited. A node may close a
        connection just after the client has checked it. That race is unavoidable, but rare."""
        rows = self.load.seconds.values()
        tap.is_(self.timeouts, 0, name + ": no ring barrier times out")
        tap.is_(self.failed() - sum(row["crossed"] for row in rows), 0, name)
        tap.between(sum(row["crossings"] for row in rows), 0, ends,
                    name + ": batches that crossed the end of their connection")

    def done(self):
        """All operations."""
        return sum(row["ops"] for row in self.load.seconds.values())

    def rate(self, since, until):
        """The hit rate of the whole seconds that lie between two moments, or else of the first."""
        rows = [row for second, row in self.load.seconds.items() if since <= second < until - 1]
        rows = rows or [self.load.seconds[int(since)]]
        hits, misses = (sum(row[name] for row in rows) for name in ("hits", "misses"))
        return hits / max(1, hits + misses)

    def worst(self):
        """The lowest hit rate of any second."""
        rates = [row["hits"] / (row["hits"] + row["misses"]) for row in self.load.seconds.values()
                 if row["hits"] + row["misses"] > 100]
        return min(rates, default=0)

    def evictions(self):
        """The counter of each node."""
        counts = []
        for node in self.cluster.running():
            with node.conn() as conn:
                counts.append(conn.stats()["evictions"])
        return counts

    def swept(self):
        """What is there in the end, through each node."""
        found = {}
        for _ in range(SWEEPS):  # the last hints of the load may still make replicas evict
            before = self.evictions()
            for node in self.cluster.running():
                with node.conn() as conn:
                    found[node.index] = self.load.read_all(conn)
            if self.evictions() == before:
                break
        else:
            raise AssertionError(self.name + ": the nodes keep evicting without a load")
        first = next(iter(found.values()))
        differ = [k for k in first if any(f.get(k) != first[k] for f in found.values())]
        tap.is_(differ, [], self.name + ": in the end all nodes say the same",
                [[(k, f.get(k)) for k in differ[:8]] for f in found.values()])
        if self.splits:  # what it should be was told to one side alone, perhaps
            return []
        unsent = sum(end - since for since, end in self.unsent) if self.level == "one" else 0
        lost = int(unsent * RATE)
        evicted = {key for key, number in first.items() if number == -1 and self.evicts}  # counters
        return [e for index, one in found.items() for e in self.load.sweep(one, index, lost)
                if e.key not in evicted]

    def judge(self):
        """What no fault explains."""
        load = self.load
        events = [e for e in load.events + self.swept() if e.kind != "error"]
        lost = {(e.kind, e.key, e.since) for e in events if self.is_lost_with(e)}
        wrong = [e for e in events if not self.is_explained(e)]
        told = [e for e in load.events if e.kind == "error"]
        good = tap.ok(not wrong, self.name + ": every answer is right", "%d are not" % len(wrong))
        tap.is_(load.stuck, 0, self.name + ": every request is answered")
        for e in wrong[:12]:
            tap.note("%.3f s, since %.3f: %s %s: %s" % (
                e.at - self.began, e.since - self.began, e.kind, e.key.decode(), e.text))
        for text in sorted({e.text for e in told}):
            at = [e.at - self.began for e in told if e.text == text]
            tap.note("%d times from %.3f to %.3f s: %s" % (len(at), min(at), max(at), text))
        tap.note("%d operations, %d errors, %d cut off, %d writes lost with a dead node, lowest "
                 "hit rate %.2f %%" % (self.done(), len(told), self.failed() - len(told), len(lost),
                                       100 * self.worst()))
        if TABLE or not good:
            tap.note(", ".join("%.3f %s" % (at - self.began, what) for at, what in self.blows))
            tap.note(load.table(self.began))
        for node in self.cluster.running() if not good or TABLE else ():
            tap.note("node %d:\n%s" % (node.index, node.stderr()[-4000:]))


def killed(level):
    """Each of three in turn is killed, and is back in sync before the next one."""
    with Trial("killed at level " + level, level=level) as t:
        t.cluster.owners(PROBES)  # stores them
        t.go_on()
        times, synced = [], []
        for index in (2, 0, 1):
            times.append(t.kill(index))
            t.go_on()
            synced.append(t.restart(index))
            t.go_on()
    tap.note("level %s: recovered after %s s, in sync after %s s" % (
        level, ", ".join("%.3f" % s for s in times), ", ".join("%.2f" % s for s in synced)))
    tap.between(t.failed() / len(t.kills) / (60 * RATE), 0, 0.001,
                "at most 0.1 % of a minute's operations fail")


def kill_at_level_one_loses_only_unsent_writes():
    """What a dead node had not sent is lost."""
    killed("one")


def kill_at_level_all_loses_nothing():
    """Nothing is."""
    killed("all")


def suspended_node_resyncs():
    """SIGSTOP of one until it counts as dead, and SIGCONT, its clients still waiting for it."""
    with Trial("suspended", level="all") as t:
        t.go_on()
        t.blow("stop")
        t.cluster.pause(2)
        t.cluster.agree()
        t.go_on()
        t.blow("continue")
        t.cluster.resume(2)
        took = t.sync()
        t.blow("in sync")
        t.go_on()
    tap.note("in sync %.2f s after it went on" % took)


def come_and_go(name, *args, **more):
    """A fourth node joins, and one of the first is drained."""
    with Trial(name, *args, **more) as t:
        t.go_on()
        t.blow("join")
        t.cluster.add()
        joined = t.sync()
        t.blow("in sync")
        t.go_on()
        t.blow("drain")
        began = time.monotonic()
        node, t.cluster.nodes[1] = t.cluster.nodes[1], None
        tap.is_(node.stop(signal.SIGUSR1), 0, name + ": a node that is drained ends with 0")
        drained = time.monotonic() - began
        t.sync()
        t.blow("gone")
        t.go_on()
    tap.note("joined after %.2f s, drained after %.2f s" % (joined, drained))
    return t


def join_and_drain_cause_no_errors():
    """No error, and hardly a miss."""
    t = come_and_go("join and drain")
    t.is_smooth("nothing fails when nodes come and go", 1)
    tap.between(t.worst(), 1 - POINT, 1, "nor are there more misses")


def join_with_full_memory_causes_no_errors():
    """Likewise with full memory: copied records evict others."""
    t = come_and_go("join and drain, little memory", "-m", 8, keys=4000, evicts=True)
    t.is_smooth("nothing fails when nodes come and go that are full", 1)
    tap.note("hit rate %.1f %% before, %s" % (100 * t.rate(0, t.blows[0][0]), ", ".join(
        "%.1f %% from %r on" % (100 * t.rate(at, until), what)
        for (at, what), (until, _) in zip(t.blows, t.blows[1:] + [(time.monotonic(), "")]))))


def rolling_restart_causes_no_errors(**settings):
    """SIGTERM and a new start of all three, one after the other."""
    with Trial("rolling restart", **settings) as t:
        t.go_on()
        for index in range(3):
            t.blow("leave %d" % index)
            tap.is_(t.cluster.leave(index), 0, "node %d ends with 0" % index)
            t.blow("left")
            t.go_on(SECONDS / 2)
            t.restart(index)
            t.go_on(SECONDS / 2)
    t.is_smooth("nothing fails in a rolling restart", 3)
    tap.between(t.worst(), 1 - POINT, 1, "nor are there more misses")


def rolling_restart_with_disks_causes_no_errors():
    """Each node has a data directory."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
        rolling_restart_causes_no_errors(data_dir=folder + "/%d")


def partitioned_node_resyncs():
    """A firewall between one and two others, and none again."""
    try:
        network = Network(3)
    except (OSError, subprocess.CalledProcessError) as error:
        tap.skip("three nodes, one cut off", "no network namespaces: %s" % (
            getattr(error, "stdout", None) or error))
        return
    try:
        with Trial("cut off", hosts=network.hosts,
                   under=[network.under(i) for i in range(3)]) as t:
            t.go_on()
            cut = time.monotonic()
            t.blow("cut off")
            network.deaf(2, [0, 1])
            network.deaf(0, [2])
            network.deaf(1, [2])
            t.cluster.agree(nodes=t.cluster.nodes[:2])
            t.go_on(5 + SECONDS)
            network.heal()
            t.blow("healed")
            took = t.sync(3)
            t.cluster.agree(3)
            t.blow("in sync")
            t.splits.append((cut, time.monotonic()))
            t.go_on(2 * SECONDS)
        tap.note("in sync %.2f s after it was healed" % took)
        late = {e.text for e in t.load.events if e.kind == "error" and e.at > t.splits[0][1] + 0.1}
        tap.is_(late, set(), "no error afterwards")
    finally:
        network.close()


if __name__ == "__main__":
    program_exists()
    # The last one moves this process into a network of its own.
    tap.run([kill_at_level_one_loses_only_unsent_writes, kill_at_level_all_loses_nothing,
             suspended_node_resyncs, join_and_drain_cause_no_errors,
             join_with_full_memory_causes_no_errors, rolling_restart_causes_no_errors,
             rolling_restart_with_disks_causes_no_errors, partitioned_node_resyncs])
