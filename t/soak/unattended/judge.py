"""Holds what the clients saw against "Never worse than memcached" in doc/failures.md.

Each fault is a breach, unless the script has excused that outcome at that level and time.
"""

import collections
import dataclasses
import math
import threading
import time

now = time.monotonic

LEVELS = ("one", "all", "quorum")
SERVES_WITHIN = 10  # seconds; also the longest wait of a request
ABSENT_NODE_WAIT = 30  # seconds after a start, at the level "all"
PEER_TIMEOUT = 1  # seconds
UNLOGGED = 2  # seconds of writes that a crash of all nodes may lose


@dataclasses.dataclass
class Excuse:
    """Allows an outcome at some levels, from its start to its end."""

    outcome: str
    levels: tuple
    start: float
    end: float = math.inf

    def ends_in(self, seconds):
        self.end = now() + seconds


@dataclasses.dataclass
class Fault:
    """outcome: "error", "miss", "stale", or "twice" for a lock.  A cause between start and end
    explains it."""

    outcome: str
    level: str
    start: float
    end: float
    text: str


class Judge:
    """Collects faults from any thread."""

    def __init__(self):
        self.began = now()
        self.lock = threading.Lock()
        self.excuses, self.faults = [], []
        self.requests, self.longest = collections.Counter(), 0

    def excuse(self, outcome, *levels, seconds=math.inf):
        """Returns an excuse that starts now."""
        self.excuses.append(Excuse(outcome, levels, now(), now() + seconds))
        return self.excuses[-1]

    def all_nodes_crash(self):
        """Gives up the last writes.  A reply may still be on its way."""
        self.excuses.append(Excuse("lost", LEVELS, now() - UNLOGGED, now() + 1))

    def may_be_lost(self, written):
        """True if a crash may have undone the write that was acknowledged at this time."""
        return self.is_excused(Fault("lost", "all", written, written, ""))

    def is_excused(self, fault):
        return any(one.outcome == fault.outcome and fault.level in one.levels
                   and one.start <= fault.end and fault.start <= one.end for one in self.excuses)

    def fault(self, outcome, level, start, text):
        with self.lock:
            self.faults.append(Fault(outcome, level, start, now(), text))

    def request_failed(self, level, start, text):
        """An error needs an excuse at its end, not only at the start of its wait."""
        self.fault("error", level, max(start, now() - PEER_TIMEOUT), text)

    def request_ended(self, level, start):
        """A request that has waited too long counts as an error at its end."""
        took = now() - start
        with self.lock:
            self.requests[level] += 1
            self.longest = max(self.longest, took)
        if took > SERVES_WITHIN:
            self.fault("error", level, now(), f"a request took {took:.1f} s")

    def verdict(self):
        """Returns the breaches as lines, and a summary, both since the last call."""
        with self.lock:
            faults, requests, longest = self.faults, self.requests, self.longest
            self.faults, self.requests, self.longest = [], collections.Counter(), 0
        breaches = [f"{one.end - self.began:.1f} s: {one.outcome} at {one.level}: {one.text}"
                    for one in faults if not self.is_excused(one)]
        breaches += [f"no request at {level} has ended" for level in LEVELS if not requests[level]]
        counts = collections.Counter(f"{one.outcome} at {one.level}" for one in faults)
        seen = "".join(f"; {what}: {count}" for what, count in sorted(counts.items()))
        return breaches, f"{requests.total()} requests, the longest {longest:.1f} s{seen}"
