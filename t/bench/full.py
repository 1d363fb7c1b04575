"""Measures what deaths, restarts and absences cost three full nodes, beside sharded memcached.

A cache-aside client with Zipf 0.9 fills the servers until eviction has settled. "Misses after" are
those of the first gets after the event, a quarter as many as the cache has items. The surviving
share compares the hits of the same gets before and after a kill, with no set in between.

BENCH_ONLY selects by words, such as "full", "death" or "drain json":

    cases     death sessions restart data_dir memory_file pause cut drain
    variants  random (values that do not compress), json (values that do), 1gb (random, in 1 GB)

A figure is the median of the rounds. The case cut needs root and nft, and is left out without them.
"""

from __future__ import annotations

import contextlib
import functools
import shutil
import signal
import statistics
import subprocess
import tempfile
import time
from typing import Callable, Iterator, NamedTuple

import harness
import page
import values
from cache_aside import CacheAside, Counts, Zipf, noise
from cluster import Cluster
from network import Network
from server import Server, wait_until

NODES = 3
VICTIM = 1        # the node that is away, unless the cluster names its worst node
ABSENCE = 10      # seconds of a pause or a cut
PATIENCE = 300    # seconds for a stop or a resync
VALUE_BYTES = 2000  # on average
SESSION = b"session:%d"
SESSIONS = range(600)
SESSION_READS = 6  # of each session, while the memory turns over once


@functools.lru_cache(maxsize=None)
def _users() -> values.Values:
    return values.kind("json")


def json_list(number: int) -> bytes:
    """Returns a list of users, of about VALUE_BYTES."""
    return b"[%b]" % b",".join(_users().many(12 * number, 6 + number % 7))


class Variant(NamedTuple):
    """A size of cache and a kind of value."""

    title: str
    mib: int                           # of each node
    value_of: Callable[[int], bytes]
    gain: int                          # about so many times more items fit with compression
    rate: int                          # gets a second

    @property
    def items(self) -> int:
        """About how many items all nodes hold together."""
        return self.gain * NODES * (self.mib << 20) // VALUE_BYTES


VARIANTS = {"random": Variant("random", 16, noise, 1, 30000),
            "json": Variant("JSON", 16, json_list, 4, 60000),
            "1gb": Variant("random, 1 GB", 342, noise, 1, 100000)}


@functools.lru_cache(maxsize=1)
def popularity(variant: Variant) -> Zipf:
    """Four times as many keys as fit."""
    return Zipf(4 * variant.items, 0.9)


# -- the servers -----------------------------------------------------------------------------------


class Setup(NamedTuple):
    """What a case needs of its servers."""

    run: harness.Settings
    variant: Variant
    settings: dict[str, str]  # Magpie's; "%d" is a node's index
    network: Network | None


class Servers:
    """What Magpie and memcached have in common. nodes has None for a server that has ended."""

    is_sharded = False
    settling = 24  # gets for each item until eviction has settled

    def __init__(self, setup: Setup) -> None:
        self.setup, self.variant = setup, setup.variant
        self.nodes: list[Server | None] = [None] * NODES
        network = setup.network
        self.hosts = network.hosts if network else ["127.0.0.1"] * NODES
        self.under = [network.under(i) if network else () for i in range(NODES)]
        self.args = ("-t", "1", "-m", str(self.variant.mib))

    def start(self, index: int) -> None:
        """Starts a server that has ended."""
        raise NotImplementedError

    def settle(self) -> None:
        """Waits until the running servers have finished what an event has caused."""

    def notice_death(self) -> None:
        """Waits until the running servers serve the keys of a killed one."""

    def stop(self, index: int, how: signal.Signals) -> None:
        """Sends a signal and waits for the server's end."""
        node, self.nodes[index] = self.nodes[index], None
        try:
            node.proc.send_signal(how)
            node.proc.wait(PATIENCE)
        finally:
            node.kill()
            shutil.rmtree(node.dir, ignore_errors=True)

    def close(self) -> None:
        """Kills all servers."""
        for index, node in enumerate(self.nodes):
            if node:
                self.stop(index, signal.SIGKILL)

    def client(self, seed: int, without: int | None = None) -> CacheAside:
        """Returns a client of the running servers. Equal seeds give equal gets."""
        return CacheAside([None if i == without else node for i, node in enumerate(self.nodes)],
                          popularity(self.variant), self.variant.value_of,
                          sharded=self.is_sharded, seed=seed)

    def load(self, gets_per_item: float, seed: int) -> Counts:
        """Runs so many gets for each item that fits."""
        with self.client(seed) as client:
            return client.run(int(gets_per_item * self.variant.items), self.variant.rate)

    def fill(self) -> None:
        """Loads empty servers until eviction has settled."""
        self.load(2 if self.setup.run.is_short else self.settling, seed=1)

    def steady_misses(self, seed: int = 2) -> float:
        """Returns the miss ratio of a long run."""
        return self.load(4, seed).miss_ratio

    def first_misses(self) -> float:
        """Returns the miss ratio before much is refilled."""
        return self.load(0.25, seed=3).miss_ratio


class Magpie(Servers):
    """A cluster with default settings, but for those of the case."""

    def __init__(self, setup: Setup) -> None:
        super().__init__(setup)
        self.cluster = Cluster(NODES, *self.args, hosts=self.hosts, under=self.under, node_id="%d",
                               gossip_profile=None, peer_timeout=None, **setup.settings)
        self.nodes = self.cluster.nodes

    def start(self, index: int) -> None:
        self.cluster.start(index)

    def settle(self) -> None:
        def is_in_sync() -> bool:
            return all(node.has_settled() for node in self.cluster.running())

        self.cluster.agree(seconds=PATIENCE)
        if not wait_until(is_in_sync, PATIENCE):
            raise TimeoutError("the cluster is not in sync after %d s" % PATIENCE)

    def notice_death(self) -> None:
        self.cluster.agree(seconds=PATIENCE)

    def prediction(self) -> tuple[float, int]:
        """Returns the share of hits that the cluster expects to survive, and its worst node."""
        rows = wait_until(lambda: (r := self.nodes[0].cluster())["surviving_hits"] != "-" and r)
        if not rows:
            raise TimeoutError("the cluster does not know its surviving hits")
        worst = rows["worst_node"]
        return float(rows["surviving_hits"]), VICTIM if worst == "-" else int(worst)


class Memcached(Servers):
    """Independent servers, over which the client shards."""

    is_sharded = True
    settling = 8

    def __init__(self, setup: Setup) -> None:
        super().__init__(setup)
        for index in range(NODES):
            self.start(index)

    def start(self, index: int) -> None:
        self.nodes[index] = Server(*self.args, program=self.setup.run.theirs,
                                   host=self.hosts[index], under=self.under[index])


# -- the cases -------------------------------------------------------------------------------------

Figures = dict[str, float]


def death(servers: Servers) -> Figures:
    """Kills a node: the worst one of a cluster."""
    figures, victim = {}, VICTIM
    steady = servers.load(4, seed=2)
    with servers.client(seed=4) as client:
        gets = client.draw(20000)
        hits = client.peek(gets)
    if isinstance(servers, Magpie):
        figures["predicted"], victim = servers.prediction()
    servers.stop(victim, signal.SIGKILL)
    servers.notice_death()
    with servers.client(seed=4) as client:
        figures["surviving"] = client.peek(gets) / hits
    return dict(figures, before=steady.miss_ratio, after=servers.first_misses())


def is_on_victim(servers: Servers, client: CacheAside, session: int) -> bool:
    """True if VICTIM serves the session."""
    if servers.is_sharded:
        return client.shard_of(session) == VICTIM
    with servers.nodes[VICTIM].conn() as conn:
        where = conn.ask(b"cluster where %b\r\n" % (SESSION % session), b"END\r\n")
        return b"STAT acting %b " % conn.stats(b"cluster")["self"].encode() in where


def sessions(servers: Servers) -> Figures:
    """Reads sessions while the memory turns over twice, then kills a node."""
    variant, live = servers.variant, list(SESSIONS)
    with servers.client(seed=2) as client:
        client.store(live, SESSION)
        for _ in range(2 * SESSION_READS):
            sets = 0
            while sets < variant.items / 2 / SESSION_READS:  # at most two copies of each
                sets += client.run(1000, min(variant.rate, variant.items / 2)).misses
            live = client.found(live, SESSION)
        its = [session for session in live if is_on_victim(servers, client, session)]
    servers.stop(VICTIM, signal.SIGKILL)
    servers.notice_death()
    with servers.client(seed=2) as client:
        share = 1 - len(client.found(its, SESSION)) / len(its) if its else 1.0
    return {"lost": share, "evicted": 1 - len(live) / len(SESSIONS)}


def restart(servers: Servers) -> Figures:
    """Restarts each node in turn. Nothing is refilled in between."""
    before = servers.steady_misses()
    for index in range(NODES):
        servers.stop(index, signal.SIGTERM)
        servers.start(index)
        servers.settle()
    return {"before": before, "after": servers.first_misses()}


@contextlib.contextmanager
def away(servers: Servers) -> Iterator[None]:
    """Cuts VICTIM off if it has a network of its own, and else pauses it."""
    network, process = servers.setup.network, servers.nodes[VICTIM].proc
    if network:
        network.shell("ip link set port%d nomaster" % VICTIM)
    else:
        process.send_signal(signal.SIGSTOP)
    yield
    if network:
        network.shell("ip link set port%d master bridge0" % VICTIM)
    else:
        process.send_signal(signal.SIGCONT)


def absence(servers: Servers) -> Figures:
    """A node is away with its memory intact. A light load goes on, so that it misses writes."""
    before = servers.steady_misses()
    with servers.client(seed=5, without=VICTIM) as client, away(servers):
        until = time.monotonic() + ABSENCE
        while time.monotonic() < until:
            client.run(1, servers.variant.items / 100)
    servers.settle()
    return {"before": before, "after": servers.first_misses()}


def drain(servers: Servers) -> Figures:
    """Drains a node. The base of comparison is the smaller cache, once it has settled."""
    servers.stop(VICTIM, signal.SIGUSR1)
    servers.settle()
    after = servers.first_misses()
    servers.load(servers.settling / 2, seed=6)
    return {"before": servers.steady_misses(), "after": after}


# -- the table -------------------------------------------------------------------------------------


def percent(share: float) -> str:
    """A cell."""
    return "%.1f %%" % (100 * share)


def change(figures: Figures) -> str:
    """A cell with two miss ratios."""
    return "%.1f to %s" % (100 * figures["before"], percent(figures["after"]))


def surviving(figures: Figures) -> str:
    """A cell with the share of hits that survive, and the cluster's prediction."""
    return percent(figures["surviving"]) + (
        " (predicted: %s)" % percent(figures["predicted"]) if "predicted" in figures else "")


def lost(figures: Figures) -> str:
    """A cell with the share of sessions that a death has cost, and that eviction had."""
    return "%s (evicted before: %s)" % (percent(figures["lost"]), percent(figures["evicted"]))


class Case(NamedTuple):
    """An event on full servers, and its rows."""

    run: Callable[[Servers], Figures]
    rows: dict[str, Callable[[Figures], str]]  # what makes each server's cell
    settings: dict[str, str] = {}  # "{}" is a temporary folder


CASES = {
    "death": Case(death, {"hits that survive `kill -9` of a node": surviving,
                          "misses before and after the kill": change}),
    "sessions": Case(sessions, {"the dead node's sessions that are lost, at level `all`": lost},
                     {"write_levels": "session:=all"}),
    "restart": Case(restart, {"misses before and after a rolling restart": change}),
    "data_dir": Case(restart, {"the same with `data_dir`": change}, {"data_dir": "{}/%d"}),
    "memory_file": Case(restart, {"the same with `-e`": change}, {"memory_file": "{}/%d"}),
    "pause": Case(absence, {"misses before and after a pause of 10 s": change}),
    "cut": Case(absence, {"misses before and after a cut of 10 s": change}),
    "drain": Case(drain, {"misses long after, and just after, a drain to two nodes": change}),
}
# The page has these. BENCH_ONLY selects among all.
SHOWN = [*(("death", variant) for variant in VARIANTS),
         *((name, "random") for name in ("sessions", "restart", "data_dir", "drain"))]


def measure(kind: type[Servers], case: Case, setup: Setup) -> Figures:
    """Runs a case on new servers, in each round. Returns the medians."""
    rounds = []
    for _ in range(setup.run.rounds):
        with tempfile.TemporaryDirectory(prefix="magpie-bench-") as folder:
            settings = {name: value.format(folder) for name, value in case.settings.items()}
            with contextlib.closing(kind(setup._replace(settings=settings))) as servers:
                servers.settle()
                servers.fill()
                rounds.append(case.run(servers))
    return {name: statistics.median(one[name] for one in rounds) for name in rounds[0]}


def compare(run: harness.Settings, name: str, variant: Variant) -> tuple[Figures, Figures]:
    """Measures a case with both programs. Returns no figures if this machine cannot run it."""
    with contextlib.ExitStack() as stack:
        try:
            network = stack.enter_context(contextlib.closing(Network(NODES))) \
                if name == "cut" else None
        except (OSError, subprocess.CalledProcessError):
            return {}, {}
        setup = Setup(run, variant, {}, network)
        # memcached has no data directory, and no memory file below 39 MB.
        is_ours_only = name in ("data_dir", "memory_file")
        theirs = {} if is_ours_only else measure(Memcached, CASES[name], setup)
        return measure(Magpie, CASES[name], setup), theirs


def tables(run: harness.Settings) -> page.Tables:
    """Returns the rows that the words select, with the variants of a row below each other."""
    chosen = [(name, variant) for name in CASES for variant in VARIANTS
              if set(run.only.split()) <= {"full", name, variant}] if run.only else SHOWN
    rows: dict[str, list[list[str]]] = {}
    for name, variant in chosen[:1] if run.is_short else chosen:
        both = compare(run, name, VARIANTS[variant])
        for title, cell in CASES[name].rows.items() if both[0] else []:
            group = rows.setdefault(title, [])
            group.append(["" if group else title, VARIANTS[variant].title,
                          *(cell(figures) if figures else "" for figures in both)])
            harness.progress(page.row([title, *group[-1][1:]]))
    return {"full": page.table(["", "values", "Magpie", "memcached"],
                               [row for group in rows.values() for row in group])}
