"""Measures compression beside memcached, and beside magpied with compression=no.

kept     Writes distinct keys until the cache stops growing, then reads them back and compares.
cluster  The same with two nodes of half the memory each, which keep two copies of each key.
trace    Replays gets with Zipf popularity and stores each miss. The last 30 % count.
cost     After that trace: unpipelined gets of the keys that hit, and pipelined sets of new keys.

`make bench-compression BENCH_ARGS=...` passes the options.
"""

import argparse
import collections
import contextlib
import functools
import itertools
import os
import random
import re
import shlex
import statistics
import tempfile
import time

import cluster
import harness
import page
import server
import values

PARTS = ("kept", "cluster", "trace", "cost")
BATCH = 500        # keys of one kind in a request
ZIPF = 0.99
TRACE_DATA = 8     # the values of a trace's keys are this many times the memory
TRACE_REQUESTS = 3  # for each of its keys; random values fill the memory with 1
RATE_BYTES = 400   # larger values are written at a rate that is lower in proportion
STALL_SECONDS = 2  # a cache grows again after a training, which is shorter
GETS_RATE = 20000  # a second
NO = "--compression=no"

# All keys have 20 bytes.
KEYS = {"json": b"user:%015d", "session": b"session:%012d", "package": b"package:%012d",
        "debian": b"debian:%013d", "random": b"blob:%015d"}

Load = collections.namedtuple("Load", "name title kinds")
LOADS = [Load("json", "JSON of users", ["json"]),
         Load("session", "PHP sessions", ["session"]),
         Load("debian", "Debian's package lists", ["debian"]),
         Load("mix", "JSON, sessions and text, mixed", ["json", "session", "package"]),
         Load("random", "random bytes", ["random"])]
QUOTED, FILLS = ("mix", "random"), 3  # the README has their figures, each a median of so many
TRACED = ("json", "random")
SHORT = "--values json --memory 16 --trace-memory 4 --sample 10000"


def mean_size(kinds):
    """Of the values of these kinds, in bytes."""
    return statistics.mean(len(value) for kind in kinds
                           for value in values.kind(kind).many(0, 10000))


# -- requests ------------------------------------------------------------------------------------


class Pace:
    """Limits a loop to a rate. Time that was lost is not made up for, so there are no bursts."""

    def __init__(self, rate):
        self.rate, self.due = rate, time.monotonic()

    def wait(self, count):
        """Waits until count more are allowed."""
        now = time.monotonic()
        time.sleep(max(0, self.due - now))
        self.due = max(self.due, now - 0.005) + count / self.rate


def sets(keys, data):
    """Sets without replies, and one command that is answered behind them."""
    return b"".join(map(b"set %b 0 0 %d noreply\r\n%b\r\n".__mod__,
                        zip(keys, map(len, data), data))) + b"mn\r\n"


def sets_end(conn):
    """Waits for the end of sets()."""
    line = conn.line()
    if line != b"MN\r\n":
        raise harness.Failed("a set is answered %r" % line)


def ask(conn, request):
    """The replies to pipelined requests."""
    conn.send(request + b"mn\r\n")
    reply = bytearray()
    while not reply.endswith(b"MN\r\n"):
        more = conn.sock.recv(1 << 20)
        if not more:
            raise harness.Failed("the server has closed the connection")
        reply += more
    return bytes(reply)


def get(conn, keys):
    """The reply to a get of the keys."""
    return ask(conn, b"get %b\r\n" % b" ".join(keys))


def batch(kinds, index):
    """The keys and values of one batch."""
    keys, data = [], []
    for kind in kinds:
        keys += map(KEYS[kind].__mod__, range(index * BATCH, (index + 1) * BATCH))
        data += values.kind(kind).many(index * BATCH, BATCH)
    return keys, data


def stat(conn, name):
    """A number of "stats"."""
    return int(conn.stats()[name])


# -- items kept ----------------------------------------------------------------------------------

Kept = collections.namedtuple("Kept", "items resident_mib")


def fill(conn, kinds, rate):
    """Writes until the cache evicts, and a tenth of its items adds less than 0.5 %. Returns the
    number of batches. Writes are paced from 90 % of the memory on, unless rate is None."""
    size, pace, paced = len(kinds) * BATCH, Pace(rate), False
    mark, marked = 0, 0
    window = rate * STALL_SECONDS if rate else 0
    request = sets(*batch(kinds, 0))
    for done in itertools.count(1):
        conn.send(request)
        request = sets(*batch(kinds, done))  # while the server works
        sets_end(conn)
        if paced:
            pace.wait(size)
        if done % 8 != 0:
            continue
        rows = conn.stats()
        items, evicts = int(rows["curr_items"]), rows["evictions"] != "0"
        if rate and not paced:
            used = int(conn.stats(b"slabs")["total_malloced"]) + int(rows["hash_bytes"])
            paced = evicts or used > 0.9 * int(rows["limit_maxbytes"])
        if evicts and (done - marked) * size >= max(items / 10, window):
            if items < mark * 1.005:
                return done
            mark, marked = items, done
    raise AssertionError("not reached")


def count_equal(reply, keys, data):
    """The number of values in the reply to a get. Fails if one differs from what was stored."""
    at = found = 0
    for item in map(b"VALUE %b 0 %d\r\n%b\r\n".__mod__, zip(keys, map(len, data), data)):
        if reply.startswith(item, at):
            at, found = at + len(item), found + 1
    if reply[at:] != b"END\r\nMN\r\n":
        raise harness.Failed("a value differs from what was stored: %r" % reply[at:at + 300])
    return found


def keep(args, nodes, kinds, rate):
    """Fills the cache through its first node, and counts what can be read back."""
    with nodes[0].conn() as conn:
        batches = fill(conn, kinds, rate)
        written = batches * len(kinds) * BATCH
        step = max(1, written // args.sample) if args.sample else 1
        chosen, found = range(step // 2, batches, step), 0
        for index in chosen:
            keys, data = batch(kinds, index)
            found += count_equal(get(conn, keys), keys, data)
    return Kept(round(found * batches / len(chosen)),
                sum(node.status("VmRSS") for node in nodes) / 1024)


def keep_alone(args, program, load, haste=1):
    """What one server keeps. Only a compressor needs paced writes; haste multiplies their rate."""
    key = (program, load.name, haste)
    if key not in args.known:
        is_ours, fills = program == args.settings.ours, []
        rate = haste * args.rate * min(1, RATE_BYTES / mean_size(load.kinds))
        for _ in range(min(FILLS, args.settings.rounds) if is_ours and load.name in QUOTED else 1):
            with server.Server("-t", 1, "-m", args.memory, program=program) as node:
                fills.append(keep(args, [node], load.kinds, rate if is_ours else None))
        args.known[key] = statistics.median_low(fills)
    return args.known[key]


def kept_row(title, kinds, ours, other):
    """A row of the table of items."""
    cells = [title, page.number(mean_size(kinds)), page.number(ours.items),
             "%.2f" % (ours.items / other.items),
             "%.0f / %.0f" % (ours.resident_mib, other.resident_mib)]
    harness.progress(page.row(cells))
    return cells


def kept_rows(args):
    """Yields the rows of the table of items."""
    settings = args.settings
    for load in args.loads if "kept" in args.parts else []:
        yield kept_row(load.title, load.kinds, keep_alone(args, settings.ours, load),
                       keep_alone(args, settings.theirs, load))
        if load.name == "json":
            yield kept_row("the same, written twice as fast", load.kinds,
                           keep_alone(args, settings.ours, load, 2),
                           keep_alone(args, settings.theirs, load))
    if "cluster" in args.parts and settings.only in "JSON, two copies":
        two = cluster.Cluster(2, "-t", 1, "-m", args.memory // 2, program=settings.ours, replicas=2,
                              write_level="all")  # at one, a full node drops unread copies
        try:
            two.serves()
            ours = keep(args, two.running(), LOADS[0].kinds, args.rate)
        finally:
            problem = two.end()
        if problem:
            raise harness.Failed(problem)
        yield kept_row("JSON, two copies on two nodes of half the size", LOADS[0].kinds, ours,
                       keep_alone(args, settings.theirs, LOADS[0]))


# -- a trace, and what its requests cost ---------------------------------------------------------


class Trace:
    """Draws keys of one kind with Zipf popularity."""

    def __init__(self, kind, mib):
        self.kind, self.rng = kind, random.Random(1)
        self.size = round(mean_size([kind]))
        self.count = (mib << 20) * TRACE_DATA // self.size
        self.weights = list(itertools.accumulate(n ** -ZIPF for n in range(1, self.count + 1)))

    def draw(self, count):
        """The keys of the next requests."""
        return list(map(KEYS[self.kind].__mod__, self.rng.choices(
            range(self.count), cum_weights=self.weights, k=count)))

    def value(self, key):
        """The value of a key."""
        return values.kind(self.kind).one(int(key.partition(b":")[2]))


def replay(args, trace, conns):
    """Sends the same requests to each server. Returns their hits in per cent."""
    requests = trace.count * (1 if trace.kind == "random" else TRACE_REQUESTS)
    batches, pace = requests // BATCH, Pace(args.rate)
    warmup, misses = batches * 7 // 10, [0] * len(conns)
    for index in range(batches):
        keys, most = trace.draw(BATCH), 0
        for side, conn in enumerate(conns):
            found = set(re.findall(rb"VALUE (\S{20}) ", get(conn, keys)))
            missed = list(set(keys) - found)  # a repeated key would hit the second time
            conn.send(sets(missed, list(map(trace.value, missed))))
            sets_end(conn)
            misses[side] += len(missed) if index >= warmup else 0
            most = max(most, len(missed))
        pace.wait(most)
    return [100 - 100 * each / ((batches - warmup) * BATCH) for each in misses]


def get_cost(args, trace, node, keys):
    """CPU in us of unpipelined gets, at GETS_RATE, of the keys that the server holds."""
    hits = []
    with node.conn() as conn:
        for at in range(0, len(keys), BATCH):  # u: this is no access
            request = b"".join(b"mg %b k u q\r\n" % key for key in keys[at:at + BATCH])
            hits += re.findall(rb" k(\S+)", ask(conn, request))
    with tempfile.NamedTemporaryFile(prefix="magpie-bench-") as file:
        file.write(b"time,key,op,size\n" + b"".join(
            b"%.6f,%b,get,%d\n" % (i / GETS_RATE, key, trace.size) for i, key in enumerate(hits)))
        file.flush()
        before = harness.cpu_seconds([node.pid])
        harness.load(args.settings, node.port, "--trace", file.name, "--trace-speed", "1",
                     "--connections", "8")
    used = harness.cpu_seconds([node.pid]) - before
    return {"unpipelined get that hits": used * 1e6 / len(hits)}


def background_seconds(node):
    """CPU time of magpied's threads that serve no client; 0 for memcached."""
    total = 0
    for task in os.listdir("/proc/%d/task" % node.pid):
        path = "/proc/%d/task/%s/" % (node.pid, task)
        with open(path + "comm") as name, open(path + "schedstat") as line:
            if re.match("mp-(?!worker)", name.read()):
                total += int(line.read().split()[0])
    return total / 1e9


def set_cost(args, node, requests):
    """CPU in us of a pipelined set: without background threads, and with them."""
    pace = Pace(args.rate)
    with node.conn() as conn:
        whole, background = harness.cpu_seconds([node.pid]), background_seconds(node)
        for request in requests:
            conn.send(request)
            sets_end(conn)
            pace.wait(BATCH)
        whole = harness.cpu_seconds([node.pid]) - whole
        background = background_seconds(node) - background
    scale = 1e6 / (len(requests) * BATCH)
    return {"pipelined set, the worker thread": (whole - background) * scale,
            "pipelined set, all threads": whole * scale}


def cost_rows(args, load, trace, nodes):
    """The rows of the table of costs for one trace. In a round, all nodes get the same requests."""
    settings = args.settings
    batches = max(1, int(args.rate * settings.seconds) // BATCH)
    first = trace.count // BATCH + 1

    @functools.lru_cache(maxsize=1)
    def keys(_):
        return trace.draw(int(GETS_RATE * settings.seconds))

    @functools.lru_cache(maxsize=1)
    def requests(number):
        return [sets(*batch(load.kinds, first + number * batches + i)) for i in range(batches)]

    for node in nodes:
        for task in os.listdir("/proc/%d/task" % node.pid):
            os.sched_setaffinity(int(task), harness.cores()[1])
    with harness.pinned([]):
        found = [harness.in_turns(settings, load.title, nodes, measure) for measure in (
            lambda node, number: get_cost(args, trace, node, keys(number)),
            lambda node, number: set_cost(args, node, requests(number)))]
    return [["%s: %s" % (load.title, figure), harness.medians(figure, 0)(rounds),
             harness.ratio(figure, 0, 1)(rounds), harness.ratio(figure, 0, 2)(rounds)]
            for rounds in found for figure in rounds[0][0]]


def trace_rows(args):
    """Returns the rows of the tables of hit ratios and of costs."""
    settings, hits, costs = args.settings, [], []
    for load in args.loads:
        has_cost = "cost" in args.parts
        if load.name not in TRACED or not (has_cost or "trace" in args.parts):
            continue
        trace = Trace(load.name, args.trace_memory)
        with contextlib.ExitStack() as stack:
            nodes = [stack.enter_context(server.Server(
                "-t", 1, "-m", args.trace_memory, *options, program=program)) for program, options
                in ((settings.ours, []), (settings.ours, [NO]), (settings.theirs, []))]
            found = replay(args, trace, [stack.enter_context(node.conn()) for node in nodes])
            hits.append([load.title, *("%.1f" % one for one in found)])
            harness.progress(page.row(hits[-1]))
            costs += cost_rows(args, load, trace, nodes) if has_cost else []
    return hits, costs


# -- the run -------------------------------------------------------------------------------------


def arguments(settings):
    """The options in BENCH_ARGS."""
    def list_of(known):
        def parse(text):
            if not set(text.split(",")) <= set(known):
                raise argparse.ArgumentTypeError("choose among " + ",".join(known))
            return text.split(",")
        return {"type": parse, "default": ",".join(known), "metavar": "LIST", "help": "%(default)s"}

    parser = argparse.ArgumentParser(prog="BENCH_ARGS", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", **list_of(PARTS))
    parser.add_argument("--values", **list_of([load.name for load in LOADS]))
    for name, default, what in (
            ("memory", 512, "MiB for the items kept"),
            ("trace-memory", 32, "MiB for the traces"),
            ("rate", 100000, "writes a second into a full cache that compresses"),
            ("sample", 300000, "keys to read back at least, evenly spread; 0: all")):
        parser.add_argument("--" + name, type=type(default), default=default, metavar="N",
                            help=what + " (%(default)s)")
    args = parser.parse_args((SHORT.split() if settings.is_short else []) +
                             shlex.split(os.environ.get("BENCH_ARGS", "")))
    args.settings = settings
    args.loads = [load for load in LOADS if load.name in args.values and
                  settings.only in load.title and all(map(values.kind, load.kinds))]
    args.known = {}
    return args


def tables(settings):
    """The tables of items, hit ratios and costs."""
    args = arguments(settings)
    kept = list(kept_rows(args))
    hits, costs = trace_rows(args)
    return {"compression": page.table(
                ["values", "mean bytes", "Magpie holds", "ratio to memcached",
                 "resident MiB: Magpie / memcached"], kept),
            "compression hits": page.table(
                ["values", "Magpie, %", "with `compression=no`, %", "memcached, %"], hits),
            "compression cost": page.table(
                ["request", "Magpie's CPU, µs", "ratio to `compression=no`", "ratio to memcached"],
                costs)}
