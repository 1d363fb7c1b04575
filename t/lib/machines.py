"""Runs a cluster in which a test can change each node's clock, network and disk.

    with Machines(4) as c:
        c.cut([0, 1], [2, 3]); c.apart([0, 1], [2, 3]); c.heal(); c.synced()

Needs a C compiler for machine.c, and no privileges.
"""

import itertools
import os
import shutil
import struct
import subprocess
import tempfile
import threading
import time

import tap
from cluster import AGREE, Cluster, poll, states
from server import PROGRAM, NotStarted, wait_until

_folder = tempfile.TemporaryDirectory(prefix="magpie-t-")
_compiling = threading.Lock()
_CLOCK = struct.Struct("=q")  # in front of one byte for each port
# enum disk of machine.c
_DISKS = ("runs", "stalls", "reads once", "writes slowly", "writes stall", "writes fail")


def _library():
    path = os.path.join(_folder.name, "machine.so")
    with _compiling:
        if not os.path.exists(path):
            compiler = shutil.which("cc") or tap.skip_all("cc is not installed")
            source = os.path.join(os.path.dirname(os.path.abspath(__file__)), "machine.c")
            subprocess.run([compiler, "-shared", "-fPIC", "-o", path, source, "-ldl"], check=True)
    return path


def environment(path):
    """Returns the variables with which a process takes its clock and its faults from that file."""
    with open(path, "ab") as file:
        file.truncate(_CLOCK.size + 65536 + 8)
    return {"LD_PRELOAD": _library(), "TEST_MACHINE": path,
            "ASAN_OPTIONS": os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0"}


class Machines(Cluster):
    """As Cluster.  clocks: {index: seconds ahead}; disks: each node has a data directory."""

    def __init__(self, count, clocks=None, disks=False, program=PROGRAM, **settings):
        self.folder = tempfile.mkdtemp(dir=_folder.name)
        self.program = program  # of the nodes that are started from now on
        for index, ahead in (clocks or {}).items():
            self.set_clock(index, ahead)
        if disks:
            settings["data_dir"] = os.path.join(self.folder, "data-%d")
        super().__init__(count, "-v", "-t", "2", **settings)

    def _file(self, index):
        path = os.path.join(self.folder, "machine-%d" % index)
        with open(path, "ab") as file:
            file.truncate(_CLOCK.size + 65536 + 8)
        return path

    def _write(self, index, offset, data):
        with open(self._file(index), "r+b") as file:
            os.pwrite(file.fileno(), data, offset)

    def start(self, index, **settings):
        self.more["program"] = self.program
        self.more["env"] = environment(self._file(index))
        return super().start(index, **settings)

    def set_clock(self, index, ahead):
        """Sets a node's time of day so many seconds ahead of the true one."""
        self._write(index, 0, _CLOCK.pack(ahead))

    def set_disk(self, index, state):
        """Sets one of _DISKS.  "stalls" and "reads once" (then stalls) act on the recovery."""
        self._write(index, _CLOCK.size + 65536, bytes([_DISKS.index(state)]))

    def cut(self, *groups, relays=True, udp=False):
        """Separates the groups, and ends earlier cuts.  A node in no group reaches all.  It relays
        unless relays is false, which needs plaintext links.  udp: datagrams still pass."""
        for index in range(len(self.nodes)):
            self._write(index, _CLOCK.size + 65536 + 1, bytes([not relays]))
        side = {index: number for number, group in enumerate(groups) for index in group}
        for a, b in itertools.permutations(range(len(self.nodes)), 2):
            blocked = a in side and b in side and side[a] != side[b]
            self._write(a, _CLOCK.size + self.cluster_ports[b], bytes([blocked * (1 + udp)]))

    def block_tcp(self, source, target):
        """The connections that one node makes to another one pass nothing, until heal()."""
        self._write(source, _CLOCK.size + self.cluster_ports[target], bytes([2]))

    def drop_udp(self, *deaf):
        """No datagram reaches these nodes, until heal()."""
        for a, b in itertools.product(range(len(self.nodes)), deaf):
            self._write(a, _CLOCK.size + self.cluster_ports[b], bytes([3 * (a != b)]))

    def heal(self):
        """Ends all cuts."""
        self.cut()

    def until(self, condition, what, seconds=AGREE):
        """Waits for a condition, or raises NotStarted."""
        if not poll(condition, seconds):
            raise NotStarted("not true after %g s: %s" % (seconds, what))

    def apart(self, *groups):
        """Waits until each node takes only its own group for alive and unsuspected."""
        self.until(lambda: all(list(states(self.node(i)).values()).count("alive") == len(group)
                               for group in groups for i in group), "the cut is noticed")

    def synced(self, group=None):
        """Waits until these nodes, or all that run, are one cluster with no copy missing."""
        nodes = self.running() if group is None else [self.node(i) for i in group]
        self.until(lambda: self.agreed(nodes, len(nodes)) and
                   all(node.has_settled() for node in nodes), "in sync")

    def quorum_is(self, state):
        """Waits until all running nodes report this state of their quorum keys."""
        self.until(lambda: all(node.cluster()["quorum"] == state for node in self.running()),
                   "quorum is " + state)

    def expect(self, values, name, group=None):
        """Checks {key: value, or None for a miss} through these nodes, or all that run."""
        wrong = {}
        for node in self.running() if group is None else map(self.node, group):
            bad = [(key, got, values[key]) for key, got in read(node, values).items()
                   if got != values[key]]
            if bad:
                wrong[node.index] = "%d of %d; (key, got, want): %r" % (len(bad), len(values), bad[:2])
        return tap.ok(not wrong, name, wrong)

    def all_store(self, group, values):
        """Waits until each of these nodes acknowledges all writes, and reads them through each."""
        self.until(lambda: all(write(self.node(i), values) == values for i in group),
                   "all writes succeed")
        self.expect(values, "all values are read", group)


def records(prefix, count=500, value=b"first"):
    """Returns {key: value} for so many keys."""
    return {b"%s-%d" % (prefix, number): value for number in range(count)}


def write(node, values, ttl=0):
    """Stores {key: value}; None deletes.  Returns the part that was acknowledged."""
    with node.conn() as conn:
        conn.send(b"".join(b"delete %s\r\n" % key if value is None else
                           b"set %s 0 %d %d\r\n%s\r\n" % (key, ttl, len(value), value)
                           for key, value in values.items()))
        return {key: value for key, value in values.items()
                if conn.line() in (b"STORED\r\n", b"DELETED\r\n", b"NOT_FOUND\r\n")}


def store(node, values, ttl=0):
    """As write(), and checks that all are acknowledged."""
    tap.is_(len(write(node, values, ttl)), len(values), "node %d acknowledges all" % node.index)
    return dict(values)


def read(node, keys):
    """Returns {key: value, None for a miss, or the error line}.  Values have no line ends."""
    def answer(conn):
        line = conn.line()
        return conn.line()[:-2] if line.startswith(b"VA ") else None if line == b"EN\r\n" else line

    with node.conn() as conn:
        conn.send(b"".join(b"mg %s v\r\n" % key for key in keys))
        return {key: answer(conn) for key in keys}


def expire_many(node, count=20000):
    """Writes short-lived keys, as a rate limiter does, and waits until they have expired."""
    keys = []
    for batch in range(count // 1000):
        keys += write(node, records(b"rate%d" % batch, 1000), ttl=1)
    for at in range(0, len(keys), 1000):
        batch = keys[at:at + 1000]
        tap.ok(wait_until(lambda batch=batch: b"first" not in read(node, batch).values(), AGREE),
               "short-lived keys expire")


class Load:
    """Calls step(round) in a thread for as long as the with block runs, and once after it."""

    def __init__(self, step):
        self.step, self.rounds, self.longest = step, 0, 0.0
        self.error = None
        self.stop = threading.Event()
        self.thread = threading.Thread(target=self._run)

    def _run(self):
        try:
            last = False
            while not last:
                last = self.stop.wait(0.001)
                began = time.monotonic()
                self.step(self.rounds)
                self.longest = max(self.longest, time.monotonic() - began)
                self.rounds += 1
        except Exception as error:  # raised again in the test's thread
            self.error = error

    def __enter__(self):
        self.thread.start()
        wait_until(lambda: self.rounds > 0 or self.error)
        return self

    def __exit__(self, kind, error, trace):
        self.stop.set()
        self.thread.join()
        if self.error and kind is None:
            raise self.error


class Verifier(Load):
    """Writes keys and reads all values through a node.  Checks at its end that nothing failed."""

    def __init__(self, node, values, expires=False):
        super().__init__(self._verify)
        self.expires = expires  # it also writes short-lived keys
        self.node, self.values, self.wrong = node, values, []

    def _verify(self, number):
        wanted = records(b"load%d" % (number % 10), 20, b"%d-%d" % (self.node.index, number))
        self.wrong.extend((key, "refused") for key in wanted.keys() - write(self.node, wanted).keys())
        self.values.update(wanted)
        if self.expires:
            write(self.node, records(b"rate%d" % number, 200), ttl=1)
        self.wrong.extend((key, got) for key, got in read(self.node, self.values).items()
                          if got != self.values[key])

    def __exit__(self, kind, error, trace):
        super().__exit__(kind, error, trace)
        tap.ok(not self.wrong, "no miss, old value or refusal in %d rounds" % self.rounds,
               (len(self.wrong), self.wrong[:5]))
        tap.note("the longest round took %.2f s" % self.longest)


def run(scenarios, names):
    """Runs the named scenarios; with no names, those that TESTS selects, or all."""
    known = {scenario.__name__: scenario for scenario in scenarios}
    names = names or [name for name, scenario in known.items() if tap.is_wanted(scenario)]
    if not set(names) <= set(known):
        raise SystemExit("scenarios: " + " ".join(known))
    for name in names:
        began = time.monotonic()
        tap.guarded(known[name])
        tap.note("%s: %.1f s" % (name, time.monotonic() - began))
    tap.done()
