"""Clients that talk through all nodes of a cluster at once, pipelined, and check every answer.

    with CheckingClients(hosts, ports, homes=3) as w:     they are at work
        ...                                         whatever is to happen to the cluster
    w.seconds, w.events                             what came of it

Each client has a home node. If that refuses it, it uses the next node until its home is back.
Values are self-verifying (see shared.py), and their client flags hold their expiry. A key has one
writer, which records acknowledged writes in shared memory. A reader on any node therefore knows the
legal values. Beside plain keys there are:

    counters    of one client, whose every answer must be the next number; and of all
    elections   many add the same key at the same time: one of them is told that it did

This module does not judge. It records each anomaly as an Event, with the time from which it was
wrong. The test that injected the faults decides which events are allowed (copies.py).
"""

import collections
import multiprocessing
import random
import select
import socket
import time

from acked_writes import ABSENT, PRESENT, UNSURE, Board, number_of, plain
from shared import make

PROCESSES = 2
COUNTERS = 4  # that all increase
REST = 2.0  # s; a write with an unknown outcome takes effect by then, or never
LATE = 0.02  # s; answers that took longer are noted one by one
LOOK = 0.2  # s between two looks whether the home is back
ROUND = 0.05  # s of one election
LONG = 1000  # s that some keys live
TURN = 0.01  # s; flags tell times in this unit
FORK = multiprocessing.get_context("fork")

# at: when it was noticed; since: when what it contradicts was acknowledged.
Event = collections.namedtuple("Event", "at since kind key text")
Slow = collections.namedtuple("Slow", "at seconds word")


class Client:
    """One connection and what is known of its keys."""

    def __init__(self, board, places, home, me, rate):
        self.board, self.places, self.home, self.me = board, places, home, me
        self.rng = random.Random(me)
        self.rate = rate
        self.at = home
        self.sock = None
        self.have = b""
        self.out = []
        self.waiting = collections.deque()  # (what to do with the answer, word, ...)
        self.sent = 0.0
        self.asked = 0  # requests of this batch
        self.next = 0.0
        self.look = 0.0
        self.busy = set()  # own keys of which a change is under way
        self.resting = {}  # own key -> when it may be changed again
        self.cas = {}  # own key -> the token of its value
        self.count = 0  # what my own counter is at,
        self.counted = 0.0  # ... when that was told,
        self.maybe = 0  # ... and how often it may have been increased beyond
        self.maybe_until = 0.0
        self.is_gone = False  # it was not there
        self.sums = [[0, 0, 0, 0] for _ in range(COUNTERS)]  # acknowledged, unsure, highest, when
        self.votes = {}  # round -> True: won, None: not known
        self.round = 0
        self.seconds = collections.defaultdict(collections.Counter)
        self.events, self.slow = {}, []

    # -- the connection ------------------------------------------------------

    def connect(self, now):
        """To the home, or else to the next one that is there."""
        for step in range(len(self.places)):
            at = (self.home + step) % len(self.places)
            try:
                self.sock = socket.create_connection(self.places[at], 1)
            except OSError:
                continue
            self.sock.settimeout(None)
            self.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.at, self.have, self.look = at, b"", now + LOOK
            return
        self.next = now + 0.01

    def go_home(self, now):
        """Away from home: looks whether it is back and has recovered, as a load balancer does."""
        self.look = now + LOOK
        try:
            with socket.create_connection(self.places[self.home], 1) as probe:
                probe.sendall(b"stats persist\r\n")
                if b"state recovering" in probe.recv(4096):
                    return
        except OSError:
            return
        self.sock.close()
        self.sock = None

    def is_over(self):
        """True if the node has closed the connection, as any good client looks before it asks."""
        return bool(select.select([self.sock], [], [], 0)[0])

    def cut(self):
        """The connection has ended; what was asked may have been done, or not."""
        if self.sock is not None:
            self.sock.close()
            self.sock = None
            if len(self.waiting) == self.asked:  # the end was on its way when they were sent
                self.tally("crossings")
                self.seconds[int(time.monotonic())]["crossed"] += self.asked
        while self.waiting:
            handler, word, *args = self.waiting.popleft()
            self.tally("cut")
            handler(self, None, b"", *args)

    # -- asking --------------------------------------------------------------

    def ask(self, request, handler, word, *args):
        """One more request of this batch."""
        self.out.append(request)
        self.waiting.append((handler, word, *args))

    def talk(self, now):
        """Sends a batch."""
        if self.at != self.home and now > self.look:
            self.go_home(now)
            return
        self.next = now
        if self.is_gone:
            self.is_gone = False
            self.count_again(now)
        for _ in range(self.rng.choice((1, 4, 16, 32))):
            self.next += 1 / self.rate
            self.rng.choice(STEPS)(self, now)
        self.vote(now)
        self.sent, self.asked = now, len(self.waiting)
        data, self.out = b"".join(self.out), []
        if self.is_over():  # nothing was asked yet: another node can as well be
            self.sock.close()
            self.sock = None
            self.connect(now)
        if self.sock is None:
            self.cut()
            return
        try:
            self.sock.sendall(data)
        except OSError:
            pass  # the end is read, behind what was answered

    def hear(self):
        """Takes what has come."""
        try:
            data = self.sock.recv(1 << 18)
        except OSError:
            data = b""
        if not data:
            self.cut()
            return
        data = self.have + data
        at = 0
        while self.waiting:
            end = data.find(b"\r\n", at)
            if end < 0:
                break
            words = data[at:end].split(b" ")
            value = b""
            if words[0] == b"VA":
                size = int(words[1])
                if len(data) < end + 4 + size:
                    break
                value = data[end + 2:end + 2 + size]
                end += 2 + size
            at = end + 2
            self.answered(words, value)
        self.have = data[at:]
        if self.have and not self.waiting:
            self.event("speech", b"", 0, "not asked for: %r" % self.have[:100])

    def answered(self, words, value):
        """One answer."""
        now = time.monotonic()
        handler, word, *args = self.waiting.popleft()
        self.tally("ops")
        if now - self.sent > LATE:
            self.slow.append(Slow(self.sent, now - self.sent, word))
        row = self.seconds[int(now)]
        row["slowest"] = max(row["slowest"], int((now - self.sent) * 1000))
        if words[0] in (b"SERVER_ERROR", b"CLIENT_ERROR", b"ERROR"):
            self.tally("errors")
            text = "%s: %s" % (word, b" ".join(words).decode())
            if words[0] != b"SERVER_ERROR":
                self.event("speech", b"", 0, text)
            self.events.setdefault(("error", now, text), Event(now, now, "error", b"", text))
            words = None
        handler(self, words, value, *args)

    def tally(self, what):
        """Counts something that is so now."""
        self.seconds[int(time.monotonic())][what] += 1

    def event(self, kind, key, since, text):
        """Something that should not be; once for each time that it was made so."""
        self.tally(kind)
        now = time.monotonic()
        self.events.setdefault((kind, key, since), Event(now, since or now, kind, key, text))

    # -- plain keys ----------------------------------------------------------

    def any(self, client):
        """A key of a client, the first ones more often."""
        return client * self.board.keys + int(self.board.keys * self.rng.random() ** 2)

    def own(self, now):
        """An own key that may be changed; None if it is not the time."""
        index = self.any(self.me)
        if index in self.busy or self.resting.get(index, 0) > now:
            return None
        self.busy.add(index)
        return index

    def write(self, now):
        """Stores an own key, often with the token that it has."""
        index = self.own(now)
        if index is None:
            return
        key, number = plain(index), self.board.tried(index) + 1
        exptime = self.rng.choice((0, 0, LONG))
        flags = 0 if exptime == 0 else int((now + exptime) / TURN)
        size = self.rng.choice((0, 100, 1000)) if self.rng.random() < 0.98 else 30000
        value = make(key, number, size)
        token = self.cas.get(index) if self.rng.random() < 0.5 else None
        self.board.trying(index, number)
        self.ask(b"ms %s %d T%d F%d c%s\r\n%s\r\n" % (
            key, len(value), exptime, flags, b"" if token is None else b" C%d" % token, value),
                 Client.written, "set", index, number, token)

    def written(self, words, _, index, number, token):
        """The answer to write()."""
        self.busy.discard(index)
        if words and words[0] == b"HD":
            self.board.acknowledge(index, number, PRESENT)
            self.cas[index] = int(words[1][1:])
            return
        self.cas.pop(index, None)
        if words:  # refused: another client has written the key, or it is absent
            since = self.board.key(index)[2]
            self.event("lost" if words[0] == b"NF" else "cas", plain(index), since / 1e6,
                       "number %d with token %s: %r" % (number, token, words))
            self.board.doubt(index)
        else:
            self.unsure(index)

    def unsure(self, index):
        """A change of an own key was not answered."""
        self.resting[index] = time.monotonic() + REST
        self.board.doubt(index)

    def delete(self, now):
        """Deletes an own key, and stores it again soon."""
        index = self.own(now)
        if index is None:
            return
        number = self.board.tried(index) + 1
        self.board.trying(index, number)
        self.cas.pop(index, None)
        self.ask(b"md %s\r\n" % plain(index), Client.deleted, "delete", index, number)

    def deleted(self, words, _, index, number):
        """The answer to delete()."""
        self.busy.discard(index)
        if not words:
            self.unsure(index)
            return
        _, state, since = self.board.key(index)
        if (words[0] == b"HD") != (state == PRESENT) and state != UNSURE:
            self.event("lost" if state == PRESENT else "stale", plain(index), since / 1e6,
                       "delete says %r" % words)
        self.board.acknowledge(index, number, ABSENT)

    def read(self, _):
        """Reads a key of any client."""
        index = self.any(self.rng.randrange(self.board.clients))
        self.ask(b"mg %s v f t c\r\n" % plain(index), Client.found, "get", index,
                 self.board.key(index))

    def found(self, words, value, index, then):
        """The answer to read(); then is what was acknowledged before it was asked."""
        if not words:
            return
        mine = index // self.board.keys == self.me
        # Own changes that were sent before the question have been answered before it.
        number, state, since = self.board.key(index) if mine else then
        key, since = plain(index), since / 1e6
        sure = self.board.tried(index) == number  # no write since, and none in progress
        if words[0] == b"EN":
            if state == PRESENT and sure:
                self.tally("misses")
                self.event("lost", key, since, "number %d is a miss at %s" % (number, self.at))
            return
        got = number_of(key, value)
        if got is None:
            self.event("torn", key, since, "%d bytes: %r" % (len(value), value[:100]))
            return
        if state == PRESENT and sure:
            self.tally("hits")
        if got < number or (got == number and state == ABSENT):
            self.event("stale", key, since, "number %d at %s, %d was acknowledged%s" % (
                got, self.at, number, " (a delete)" if state == ABSENT else ""))
            if mine:
                self.board.doubt(index, got)
        flags, left = int(words[2][1:]), int(words[3][1:])
        # It was told some time between question and answer, and counts from when the key was stored,
        # which is some time between another question and its answer.
        least, most = flags * TURN - time.monotonic(), flags * TURN - self.sent
        most += max(0, since - flags * TURN + LONG) if got == number else LONG
        if (left != -1) if flags == 0 else not least - 2.1 < left < most + 2.1:
            self.event("ttl", key, since, "%d s are left, should be %.1f to %.1f" % (
                left, least, most))

    # -- counters ------------------------------------------------------------

    def count_again(self, now):
        """Stores the own counter as it should be."""
        self.counted = now
        self.ask(b"ms own-%d %d\r\n%d\r\n" % (self.me, len(b"%d" % self.count), self.count),
                 Client.stored, "set")

    def stored(self, _, __):
        """The answer to count_again(): increase() will see it."""

    def increase(self, _):
        """The own counter."""
        self.ask(b"ma own-%d v\r\n" % self.me, Client.increased, "incr")

    def increased(self, words, value):
        """The answer to increase()."""
        now = time.monotonic()
        if not words:
            self.maybe, self.maybe_until = self.maybe + 1, now + REST
            return
        if words[0] != b"VA":
            self.event("lost", b"own-%d" % self.me, self.counted, "%r after %d" % (
                words, self.count))
            self.is_gone = True
            return
        got = int(value)
        if not 1 <= got - self.count <= 1 + self.maybe:
            self.event("counter", b"own-%d" % self.me, self.counted,
                       "%d after %d, and %d unsure" % (got, self.count, self.maybe))
        self.maybe = self.maybe - max(0, got - self.count - 1) if now < self.maybe_until else 0
        self.count, self.counted = got, now

    def increase_all(self, _):
        """A counter that all increase."""
        which = self.rng.randrange(COUNTERS)
        self.ask(b"ma all-%d v\r\n" % which, Client.all_increased, "incr", which)

    def all_increased(self, words, value, which):
        """The answer to increase_all()."""
        row = self.sums[which]
        if not words:
            row[1] += 1
            return
        if words[0] != b"VA":
            self.event("lost", b"all-%d" % which, row[3], "%r after %d" % (words, row[2]))
            return
        row[0] += 1
        got = int(value)
        if got <= row[2]:
            self.event("counter", b"all-%d" % which, row[3], "%d after %d" % (got, row[2]))
        row[2:] = got, time.monotonic()

    # -- elections -----------------------------------------------------------

    def vote(self, now):
        """All add one key at the same time."""
        this = int(now / ROUND)
        if this != self.round:
            self.round = this
            self.votes[this] = None
            self.ask(b"ms vote-%d %d ME T60\r\n%d\r\n" % (this, len(b"%d" % self.me), self.me),
                     Client.voted, "add", this)

    def voted(self, words, _, this):
        """The answer to vote()."""
        if words:
            self.votes[this] = words[0] == b"HD"

    # -- the whole -----------------------------------------------------------

    def fill(self):
        """Stores all own keys."""
        keys = self.board.keys
        for index in range(self.me * keys, (self.me + 1) * keys):
            key = plain(index)
            value = make(key, 1, self.rng.choice((100, 1000)))
            self.board.trying(index, 1)
            self.ask(b"ms %s %d c\r\n%s\r\n" % (key, len(value), value), Client.written, "set",
                     index, 1, None)
            if len(self.out) == 100:
                self.say()
        self.count_again(0)
        self.say()

    def say(self):
        """Sends what is to be asked, and waits for the answers."""
        self.sent = time.monotonic()
        self.sock.sendall(b"".join(self.out))
        self.out = []
        while self.waiting:
            self.hear()


STEPS = ([Client.read] * 60 + [Client.write] * 22 + [Client.delete] * 3 + [Client.increase] * 9
         + [Client.increase_all] * 6)


def work(clients, board, pipe):
    """The body of a process: until the board says stop, and everything is answered."""
    for client in clients:
        client.connect(time.monotonic())
        client.fill()
    pipe.send("ready")
    over = 0
    while not board.stop or any(c.waiting for c in clients):
        now = time.monotonic()
        over = over or (board.stop and now + 20)
        if over and now > over:
            break
        for client in clients:
            if client.waiting or now < client.next or board.stop:
                continue
            if client.sock is None:
                client.connect(now)
            if client.sock is not None:
                client.talk(now)
        waiting = [c for c in clients if c.waiting]
        pause = min((c.next for c in clients if not c.waiting), default=now + 0.1) - now
        ready = select.select([c.sock for c in waiting], [], [], max(0, min(pause, 0.1)))[0]
        for client in waiting:
            if client.sock in ready:
                client.hear()
    pipe.send([(dict(c.seconds), list(c.events.values()), c.slow, c.sums, c.votes,
                (c.me, c.count, c.maybe), len(c.waiting)) for c in clients])


class CheckingClients:
    """Runs clients in their own processes, with homes at the first `homes` nodes."""

    def __init__(self, hosts, ports, homes=3, rate=8000, keys=250):
        places = list(zip(hosts, ports))
        count = homes * PROCESSES
        self.board = Board(count, keys)
        self.clients = [Client(self.board, places, me % homes, me, rate / count)
                        for me in range(count)]
        self.pipes, self.processes = [], []
        self.seconds = collections.defaultdict(collections.Counter)
        self.events, self.slow, self.stuck = [], [], 0
        self.votes = collections.defaultdict(list)
        self.sums = [[0, 0] for _ in range(COUNTERS)]
        self.counts = []
        self.places = places

    def __enter__(self):
        with socket.create_connection(self.places[0], 10) as first:
            for i in range(COUNTERS):
                first.sendall(b"set all-%d 0 0 1\r\n0\r\n" % i)
                if first.recv(100) != b"STORED\r\n":
                    raise OSError("a counter is not stored")
        for i in range(PROCESSES):
            here, there = FORK.Pipe()
            process = FORK.Process(target=work,
                                   args=(self.clients[i::PROCESSES], self.board, there))
            process.start()
            there.close()
            self.pipes.append(here)
            self.processes.append(process)
        for pipe in self.pipes:
            pipe.recv()
        return self

    def __exit__(self, kind, error, trace):
        self.board.end()
        for pipe, process in zip(self.pipes, self.processes):
            try:
                for report in pipe.recv():
                    self.add(*report)
            except EOFError:
                self.events.append(Event(0, 0, "speech", b"", "a process of clients has died"))
            process.join()
        self.events.sort()
        self.slow.sort()
        for this, votes in self.votes.items():
            won = votes.count(True)
            if won > 1 or (won == 0 and None not in votes):
                self.events.append(Event(this * ROUND, this * ROUND, "election", b"vote-%d" % this,
                                         "%d of %d have won" % (won, len(votes))))

    def add(self, seconds, events, slow, sums, votes, count, stuck):
        """What one client has seen."""
        for second, row in seconds.items():
            slowest = max(self.seconds[second]["slowest"], row["slowest"])
            self.seconds[second].update(row)
            self.seconds[second]["slowest"] = slowest
        self.events += events
        self.slow += slow
        self.stuck += stuck
        for this, vote in votes.items():
            self.votes[this].append(vote)
        for total, row in zip(self.sums, sums):
            total[0] += row[0]
            total[1] += row[1]
        self.counts.append(count)

    # -- when all is over ----------------------------------------------------

    def read_all(self, conn):
        """What one node says of every key: {key: number, None if it is no value of this key}."""
        def peek(key):
            """A get would count as a read, and replicas would evict for copies of hot keys."""
            conn.send(b"mg " + key + b" v u\r\n")
            head = conn.line()
            if head == b"EN\r\n":
                return None
            if not head.startswith(b"VA "):
                raise ValueError("mg %r: %r" % (key, head))
            return conn.exact(int(head.split()[1]) + 2)[:-2]

        found = {}
        for index in range(self.board.clients * self.board.keys):
            key = plain(index)
            value = peek(key)
            if value is not None:
                found[key] = number_of(key, value)
        for i in range(COUNTERS):
            found[b"all-%d" % i] = int(peek(b"all-%d" % i) or -1)
        for me in range(self.board.clients):
            found[b"own-%d" % me] = int(peek(b"own-%d" % me) or -1)
        return found

    def sweep(self, found, name, lost=0):
        """Looks at what read_all() found through a node: events, as if a client had read it.  So
        many steps may be lost of each counter."""
        now, events = time.monotonic(), []
        for index in range(self.board.clients * self.board.keys):
            number, state, since = self.board.key(index)
            key = plain(index)
            if state == UNSURE or found.get(key, "") == (number if state == PRESENT else ""):
                continue
            events.append(Event(now, since / 1e6, "stale" if key in found else "lost", key,
                                "number %r in the end at %s, %d was acknowledged, %d tried" % (
                                    found.get(key), name, number, self.board.tried(index))))
        sums = [(b"all-%d" % i, sure, sure + unsure) for i, (sure, unsure) in enumerate(self.sums)]
        sums += [(b"own-%d" % me, count, count + unsure) for me, count, unsure in self.counts]
        for key, low, high in sums:
            if not low - lost <= found[key] <= high:
                events.append(Event(now, now, "counter", key,
                                    "%d in the end at %s, not %d to %d" % (
                                        found[key], name, low, high)))
        return events

    def table(self, began):
        """What happened in each second, as text."""
        names = ("ops", "errors", "cut", "hits", "misses", "stale", "slowest")
        lines = ["%6s" % "second" + "".join("%9s" % name for name in names)]
        for second in sorted(self.seconds):
            row = self.seconds[second]
            lines.append("%6d" % (second - int(began)) + "".join("%9d" % row[n] for n in names))
        return "\n".join(lines)
