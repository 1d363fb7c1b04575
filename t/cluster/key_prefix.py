#!/usr/bin/python3
"""Sends the same requests to a plain gateway and to one with key_prefix, and compares the replies.

The rows come from the tables in src/, so a new command with a key fails until it has a request.
"""

import base64
import bisect
import contextlib
import os
import pathlib
import re
import struct
import sys
import tempfile
import urllib.parse

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import machines  # noqa: E402
import packets  # noqa: E402
import pages  # noqa: E402
import resp  # noqa: E402
import tap  # noqa: E402
import tenants  # noqa: E402
import web  # noqa: E402
from cluster import Cluster, Node, free_ports  # noqa: E402
from machines import records, write  # noqa: E402
from server import Server, exits, wait_until  # noqa: E402
from udp_client import Udp  # noqa: E402

PREFIX = b"a[p]*:"  # a pattern and a URL must both escape it
POOLS = """\
near  prefix=near: prefix=a%5Bp%5D%2A:near: near=1h
lock  prefix=a%5Bp%5D%2A:lock:
shop  prefix=shop: users=shop
bank  prefix=shop:1:secret: prefix=bank: users=bank
"""
PORTS = "--http=127.0.0.1:0", resp.PORT
FITS = 250 - len(PREFIX)
KEYS = [b"k" * size for size in (1, 186, FITS - 1, FITS, FITS + 1, 249, 250)]
KEYS += [PREFIX + b"j", b"near:k", b"near:".ljust(250, b"k"), b"k" * 249 + b"\x01"]
BINARY_KEYS = [b"a b\r\n\0", b"k" * 249 + b" "]
LARGE = b"0123456789" * 30000  # sent in parts, and pulled
DISCOVERY = b"AmazonElastiCache:cluster"

# @ is the key and ^ is its base64. A request runs without an item, and then with one.
TEXT = {
    **{op: [f"{op.lower()} @ 3 0 1\r\n8"] for op in ("SET", "ADD", "REPLACE", "APPEND", "PREPEND")},
    **{op: [f"{op.lower()} @ 1000"] for op in ("INCR", "DECR", "TOUCH")},
    "GET": ["get @", "get none @ @ none"], "GETS": ["gets @ none"], "GAT": ["gat 100 none @"],
    "GATS": ["gats 100 @ @"], "CAS": ["cas @ 0 0 1 1\r\n8"],
    "DELETE": ["delete @", "delete @ noreply"],
    "META_GET": ["mg @ v", "mg @ Ok1 k v f", "mg @ s k", "mg @ k v q", "mg @ k N30 v",
                 "mg ^ b k v", "mg ^ bL v"],
    "META_SET": ["ms @ 1 k\r\n8", "ms @ 1 ME k O1\r\n8", "ms ^ 1 b k\r\n8\r\nmg @ k v\r\nme @"],
    "META_DELETE": ["md @ k", "md @ I k\r\nmg @ k v", "md ^ b k"],
    "META_ARITH": ["ma @ k v", "ma ^ b N0 k v"], "META_DEBUG": ["me @", "me ^ b"],
    "REGION": ["mr @ MG"], "REGION_STORE": ["mw @ 1 E9\r\n8"],
}
ONLY_REDIS = {"COUNT", "EXPIRE", "LOOK", "TRANSACT", "INSPECT"}
REDIS = [
    *(f"{verb} @" for verb in ("GET", "TYPE", "EXISTS", "STRLEN", "GETDEL", "DEL", "UNLINK",
                               "DELEX", "INCR", "DECR", "PERSIST", "TTL", "PTTL")),
    *(f"{verb} @ 7" for verb in ("SET", "SETNX", "GETSET", "DELIFEQ", "APPEND", "INCRBY", "DECRBY",
                                 "EXPIREAT", "PEXPIREAT")),
    "EXPIRE @ 900", "PEXPIRE @ 900000", "SETEX @ 900 8", "PSETEX @ 900000 8", "GETEX @ EX 900",
    "SET @ 8 IFEQ 7;SET @ 9 IFEQ 8;DELEX @ IFNE 9", "MGET none @", "EXISTS none @ @",
    "MSET other 8 @ 8;DEL other @", "MULTI;INCR @;GET none;EXEC", "MULTI;GET @;STRLEN @;EXEC",
    "MULTI;INCR @;MSET @ 1 @ 2;ECHO @;MGET @ @;SET @ 1 EX x;EXISTS @ @;APPEND @ 0;PING;EXEC",
]
HTTP = ["GET /get/@", "GET /get?key=@", "PUT /put", "POST /set?key=@", "DELETE /delete/@",
        "DELETE /delete?key=@"]
# What depends on the time of a write, or on the stored key.
VARIES = re.compile(rb"(?m)(^VALUE \S+ \d+ \d+) \d+| (la|cas|cls|size)=\d+")


def rows_of(path, pattern):
    """Returns the matches in a file of src/."""
    return set(re.findall(pattern, pathlib.Path(pages.TOP, "src", path).read_text(), re.M))


def tables_are_covered():
    """Each row with a key has a request."""
    tap.is_(rows_of("types/commands.def", r"^COMMAND\((\w+),.*CMD_KEY") ^ {*TEXT, *ONLY_REDIS},
            set(), "text")
    tap.is_(rows_of("types/commands.def", r'^COMMAND\((\w+),.* ADMIN,.*\b(?:KEY|PREFIX|PATTERN) '),
            {"DELETE_PREFIX", "SCAN_KEYS", "EXPLAIN", "CLUSTER"}, "keys as arguments")
    tap.is_(rows_of("types/redis_commands.def", r'^REDIS\((\w+), +"\w+", +-?\d+, +1,') -
            {line.split()[0] for row in REDIS for line in row.split(";")}, set(), "Redis")


def with_key(request, key):
    """Fills in a request."""
    return request.encode().replace(b"^", base64.b64encode(key)).replace(b"@", key)


def read(server, keys):
    """Returns the values that exist."""
    return {key: value for key, value in machines.read(server, keys).items() if value is not None}


def stored_keys(node):
    """Returns the keys of the cluster, as a node or a gateway lists them."""
    with resp.connect(resp.port_of(node)) as conn:
        count = int(conn.ask(resp.encode("KEYS", "*"))[1:])
        return {resp.answer(conn).partition(b"\r\n")[2][:-2] for _ in range(count)}


def is_ready(gateway):
    """True if the gateway reaches all nodes. It leaves no key."""
    values = records(b"ready", 30)
    return len(write(gateway, values)) == 30 and gateway.once(
        b"".join(b"delete %s\r\n" % key for key in values)) == b"DELETED\r\n" * 30


@contextlib.contextmanager
def started(c, *options):
    """Yields a gateway that serves."""
    with c.gateway(*PORTS, *options) as gateway:
        assert wait_until(lambda: is_ready(gateway))
        yield gateway


def compare(w, name, keys, run):
    """run(gateway, key) returns a list of replies."""
    for key in keys:
        want, got = run(w.plain, key), run(w.prefixed, key)
        wrong = [(a[:700], b[:700]) for a, b in zip(want, got) if a != b]
        tap.ok(len(want) == len(got) > 0 and not wrong,
               "%s, key %r of %d bytes" % (name, key[:8], len(key)), repr(wrong[:2]))


# -- the same replies --------------------------------------------------------------------------


def text_replies_are_equal(w):
    """Also of the meta protocol. A key that was stored in base64 returns in it."""
    def run(gateway, key):
        rows = [row for rows in TEXT.values() for row in rows if key in KEYS or "@" not in row]
        starts = "md ^ bL\r\n", "ms ^ 1 bL\r\n7\r\n" if key in BINARY_KEYS else "ms @ 1\r\n7\r\n"
        replies = gateway.once(b"".join(with_key(start + row + "\r\nmg ^ bL v f\r\nmn\r\n", key)
                                        for row in rows for start in starts))
        return VARIES.sub(rb"\1", replies).split(b"MN\r\n")

    compare(w, "text", KEYS + BINARY_KEYS, run)


def binary_replies_are_equal(w):
    """All opcodes with a key."""
    def request(op, key):
        name = op.rstrip("kq")
        if name in ("set", "add", "replace"):
            return packets.store(op, key, b"8")
        if name in ("incr", "decr"):
            return packets.count(op, key)
        if name in ("touch", "gat"):
            return packets.touch(op, key, 1000)
        return packets.packet(op, key, b"8" if name.endswith("pend") else b"")

    def run(gateway, key):
        ops = [op for op in packets.OPCODES if not re.match("quit|flush|noop|ver|stat|sasl", op)]
        starts = packets.packet("deleteq", key), packets.store("setq", key, b"7")
        sent = b"".join(start + request(op, key) + packets.packet("getk", key)
                        for op in ops for start in starts)
        return [repr((a.op, a.status, a.bodylen, a.extras, a.key, a.value))
                for a in packets.answers(gateway.once(sent))]

    compare(w, "binary", KEYS + BINARY_KEYS, run)


def redis_replies_are_equal(w):
    """As arrays and as inline commands with quotes."""
    def inline(*words):
        return b" ".join(b'"%s"' % b"".join(b"\\x%02x" % byte for byte in word)
                         for word in words) + b"\r\n"

    def run(gateway, key):
        lines = [[with_key(word, key) for word in line.split()] for row in REDIS
                 for start in ("DEL @", "SET @ 7") for line in f"{start};{row};GET @".split(";")]
        lines += [[b"SET", key, LARGE], [b"SET", key, LARGE[1:], b"IFEQ", LARGE], [b"GET", key]]
        with resp.connect(resp.port_of(gateway)) as conn:
            conn.send(b"".join(inline(*line) for line in lines[:-3]))
            replies = [resp.answer(conn) for _ in lines[:-3]]
            conn.send(b"".join(resp.encode(*line) for line in lines))
            return replies + [resp.answer(conn) for _ in lines]

    compare(w, "Redis", KEYS + BINARY_KEYS + [b"k" * 251, b"k" * 1000], run)


def udp_replies_are_equal(w):
    """A reply of several datagrams too."""
    def run(gateway, key):
        udp = Udp(gateway.ports["UDP INET"][0])
        gateway.once(b"set %s 0 0 5000\r\n%s\r\n" % (key, LARGE[:5000]))
        with udp.sock:
            return [udp.ask(b"get none %s %s\r\n" % (key, key), b"END\r\n"),
                    udp.ask(b"delete %s\r\n" % key, b"\r\n")]

    compare(w, "UDP", KEYS, run)


def http_replies_are_equal(w):
    """But for the node and the version."""
    def run(gateway, key):
        replies = []
        for row in HTTP:
            method, path = row.replace("@", urllib.parse.quote(key, safe="")).split()
            body = {"PUT": {"key": key.decode(), "value": "8"}, "POST": "8"}.get(method)
            gateway.once(b"set %s 0 0 1\r\n7\r\n" % key)
            status, _, data = web.ask(gateway, method, path, body)
            replies += [repr((status, [(name, value) for name, value in (data or {}).items()
                                       if not re.match("node|version", name)])),
                        gateway.once(b"get %s\r\n" % key)]
        return replies

    compare(w, "HTTP", KEYS[:-1], run)


def large_values_are_equal(w):
    """Uploads, replies in parts, pulled values, and confirmed or near copies."""
    def run(gateway, key):
        replies = []
        for size in 2000, 40000, len(LARGE):
            replies.append(gateway.once(b"ms %s %d k\r\n%s\r\n" % (key, size, LARGE[:size])))
            for _ in range(3):
                replies.append(gateway.once(with_key("get @ @ @\r\nmg @ k v\r\n", key)))
                answer, = packets.answers(gateway.once(packets.packet("getk", key)))
                replies.append(answer.key + answer.value)
        return replies

    compare(w, "large values", [b"k", b"k" * 250, b"near:k", b"near:".ljust(250, b"k")], run)
    with w.prefixed.conn() as conn:
        metrics = conn.stats(b"metrics")
    tap.is_([name for name in ("same_reads", "near_hits") if not any(
        name in row and int(count) > 0 for row, count in metrics.items())], [], "copies were used")


def many_long_keys_return(w):
    """More than a client remembers at once, while other clients share the replies."""
    values = {(b"%d" % n).rjust(250, b"k"): b"%d" % n for n in range(300)}
    want = b"".join(b"VALUE %s 0 %d\r\n%s\r\n" % (k, len(v), v) for k, v in values.items())
    write(w.prefixed, values)
    with contextlib.ExitStack() as stack:
        conns = [stack.enter_context(w.prefixed.conn()) for _ in range(6)]
        for conn in conns:
            conn.send(b"get %s\r\n" % b" ".join(values))
        conns.pop(0).close()
        tap.is_([conn.until(b"END\r\n") == want + b"END\r\n" for conn in conns], [True] * 5, "get")
    gets = VARIES.sub(rb"\1", w.prefixed.once(b"gets %s\r\n" % b" ".join(values)))
    tap.ok(gets == want + b"END\r\n", "gets")


def mset_is_refused_as_a_whole(w):
    """Its second value would fit only without the prefix."""
    with resp.connect(resp.port_of(w.plain)) as plain, \
            resp.connect(resp.port_of(w.prefixed)) as conn:
        size = (1 << 20) - bisect.bisect(range(200), False, key=lambda less: resp.ask(
            plain, "SET", "full", b"v" * ((1 << 20) - less)) == b"+OK\r\n")
        mset = "MSET", "first", 1, "full", b"v" * size
        tap.is_([resp.ask(c, *mset)[:1] + resp.ask(c, "GET", "first") for c in (plain, conn)],
                [b"+$1\r\n1\r\n", b"-$-1\r\n"], "MSET")


def discovery_works(w):
    """Its key has no prefix, and it leads no client past the prefix or the tenant."""
    want = w.plain.once(b"get %s\r\n" % DISCOVERY)
    tap.ok(want.startswith(b"VALUE " + DISCOVERY), "a plain gateway lists the nodes")
    with Node(-1, "--gateway", "--join=" + w.c.seeds(None), "--tenant=shop") as of_tenant:
        for name, gateway in ("key_prefix", w.prefixed), ("tenant", of_tenant):
            itself = b"\n127.0.0.1|127.0.0.1|%d\n\r\n" % gateway.port
            for request in (b"config get cluster", b"get " + DISCOVERY, b"gets " + DISCOVERY):
                said = gateway.once(request + b"\r\n")
                tap.ok(said.endswith(itself + b"END\r\n"), f"{name}: it lists itself", said)
            said = gateway.once(packets.packet("get", DISCOVERY))
            tap.ok(said.endswith(itself[:-2]), f"{name}: also in the binary protocol", said)
            tap.ok("auto-discovery" not in gateway.stderr(), f"{name}: and logs no warning")
    with tempfile.TemporaryDirectory() as folder, \
            Server("--gateway", "--join=" + w.c.seeds(None), "--key-prefix=a:", "-s",
                   folder + "/socket", tcp=False, unix=folder + "/socket") as local:
        tap.is_(local.once(b"config get cluster\r\nget %s\r\n" % DISCOVERY), b"ERROR\r\nEND\r\n",
                "a Unix socket has no address to list")


# -- what the nodes have -----------------------------------------------------------------------


def nodes_have_the_prefix(w):
    """Long keys are shortened, keep their pool, and collide with nothing."""
    node = w.c.node(0)
    node.once(b"flush_all\r\n")
    values = {key: b"%d" % n for n, key in enumerate(KEYS[:-1] + [b"lock:".ljust(250, b"k")])}
    write(w.prefixed, values)
    write(w.plain, {b"apk:outside": b"1", PREFIX: b"1"})
    stored = stored_keys(node) - {b"apk:outside", PREFIX}
    names = {key[len(PREFIX):] for key in stored}
    short = names - set(values)
    tap.is_((len(stored), {key[:len(PREFIX)] for key in stored}), (len(values), {PREFIX}), "stored")
    tap.is_(names - short, {key for key in values if len(key) <= FITS}, "keys that fit are whole")
    tap.is_({name[:209 - len(PREFIX) + 1] for name in short},
            {key[:209 - len(PREFIX)] + b"#" for key in values if len(key) > FITS}, "short names")
    tap.is_(stored_keys(w.prefixed), names, "KEYS lists only these, without the prefix")
    listed = w.prefixed.once(b"scan_keys 0 1000 near:?\r\n")
    tap.ok(listed.startswith(b"KEY near:k\r\nEND"), "scan_keys with a pattern", listed)
    tap.is_(w.prefixed.ctl("keys", "near:"),
            (0, "".join(name.decode() + "\n" for name in sorted(names) if name[:5] == b"near:")),
            "magpiectl keys")
    lock = b"lock:".ljust(250, b"k")
    lock_name, = (name for name in short if name.startswith(b"lock:"))
    for key in lock, lock_name:
        tap.is_(w.prefixed.once(b"explain %s\r\n" % key),
                re.compile(rb"(?s)STAT state present.*STAT pool lock\r\n.*"), "explain")
        tap.is_(w.prefixed.once(b"cluster where %s\r\n" % key),
                node.once(b"cluster where %s\r\n" % (PREFIX + lock_name)), "cluster where")
    with tempfile.TemporaryDirectory() as folder:
        tap.is_([w.prefixed.ctl("backup", folder + "/b")[0], w.prefixed.once(b"flush_all\r\n"),
                 stored_keys(node), w.prefixed.ctl("restore", folder + "/b")[0]],
                [0, b"OK\r\n", {b"apk:outside"}, 0], "backup, flush_all and restore")
    tap.is_(stored_keys(node), stored | {b"apk:outside"}, "the same keys are back")
    write(w.prefixed, dict.fromkeys(short, b"other"))
    tap.is_(read(w.prefixed, [*values, *short]), {**values, **dict.fromkeys(short, b"other")},
            "a short name is a key of its own")
    tap.is_((w.prefixed.once(b"delete %s\r\n" % lock_name), read(w.prefixed, [lock])),
            (b"DELETED\r\n", {}), "but a key can be deleted as it is listed")


def deletions_stay_inside(w):
    """Whatever the protocol, and with a delay."""
    values, others = records(b"x", 20), {b"x1": b"1", b"apk:x1": b"1"}
    write(w.plain, others)
    deletions = {
        "delete_prefix": lambda: w.prefixed.once(b"delete_prefix x\r\n") == b"DELETED 20\r\n",
        "DELETE /keys": lambda: web.ask(w.prefixed, "DELETE", "/keys?prefix=x")[2]["keys"] == 20,
        "flush_all": lambda: w.prefixed.once(b"flush_all noreply\r\nmn\r\n") == b"MN\r\n",
        "FLUSHDB": lambda: resp.said(resp.port_of(w.prefixed), b"FLUSHDB\r\n") == b"+OK\r\n",
        "binary": lambda: packets.answers(w.prefixed.once(packets.packet("flush")))[0].status == 0,
        "a delay": lambda: w.prefixed.once(b"flush_all 3\r\n") == b"OK\r\n" and
        read(w.prefixed, values) == values and wait_until(lambda: not read(w.prefixed, values)),
    }
    for name, delete in deletions.items():
        write(w.prefixed, values)
        tap.is_((bool(delete()), read(w.prefixed, values), read(w.plain, others)),
                (True, {}, others), name)
    write(w.prefixed, {b"near:k": b"1"})
    tap.is_(w.prefixed.once(b"get near:k\r\nflush_all\r\nget near:k\r\n"),
            b"VALUE near:k 0 1\r\n1\r\nEND\r\nOK\r\nEND\r\n", "a near copy is flushed too")
    tap.is_(w.prefixed.once(b"delete_prefix %s\r\n" % (b"k" * 204)),
            re.compile(rb"CLIENT_ERROR .*key_prefix.*\r\n"), "a prefix that would miss long keys")


def events_and_statistics_have_no_prefix(w):
    """Those of the nodes are filtered too."""
    stream = web.Stream(w.prefixed, "/events?mutations=e")
    with w.prefixed.conn() as watcher, contextlib.closing(stream):
        watcher.ask(b"watch mutations\r\n")
        write(w.plain, {b"e:outside": b"1"})
        write(w.plain, {PREFIX + b"e:node": b"1"})
        write(w.prefixed, {b"e:own": b"1", PREFIX + b"twice": b"1"})
        tap.is_({re.search(rb"key=(\S+)", watcher.line())[1] for _ in range(2)},
                {b"e%3Aown", b"a%5Bp%5D%2A%3Atwice"}, "watch")
        tap.ok(stream.has("mutation", key="e:node") and stream.has("mutation", key="e:own") and
               "outside" not in str(stream.events), "/events", stream.events)
    write(w.prefixed, records(b"group:", 300))
    write(w.plain, records(b"outside:", 300))

    def shown():
        w.prefixed.once(b"get hot\r\n" * 2000)
        w.plain.once(b"get outside\r\n" * 2000)
        nodes = web.ask(w.prefixed, "GET", "/stats?of=hotkeys&node=all")[2]["nodes"]
        return "'hot'" in str(nodes) and str(nodes)

    text = wait_until(shown) + str(web.ask(w.prefixed, "GET", "/prefixes")[2])
    member = re.search(r"(\w+):state", " ".join(w.prefixed.cluster()))[1].encode()
    rows = w.prefixed.once(b"stats member %s stats prefixes\r\n" % member).decode()
    tap.ok("'group:" in text and not re.search("outside|%3Ahot|:group", text), "HTTP", text)
    tap.ok(":prefix group" in rows and not re.search("outside|%3Agroup", rows), "member", rows)
    with started(w.c, "--key-prefix=p:", "--slow-log=1us") as slow:
        for name in b"slow", b"apps":
            tap.ok(wait_until(lambda n=name: b":key k\r\n" in slow.once(
                b"get k\r\n") + slow.once(b"stats %s\r\n" % n)), "stats " + name.decode())


# -- tenants, failures and slips ---------------------------------------------------------------


def rights_apply_to_complete_keys(w):
    """Two gateways of one tenant have different prefixes. A third has a wrong one."""
    values, denied = records(b"x", 20), tenants.DENIED
    with started(w.c, "--tenant=shop", "--key-prefix=shop:1:") as one, \
            started(w.c, "--tenant=shop", "--key-prefix=shop:2:") as two, \
            w.c.gateway("--tenant=shop", "--key-prefix=shop") as wrong:
        for gateway in one, two:
            write(gateway, values)
        write(w.plain, {b"shop:1:secret:k": b"1"})
        tap.is_(read(one, values), values, "a multiget")
        tap.is_([one.once(line)[:len(denied)] for line in
                 (b"get secret:k\r\n", b"get x1 secret:k\r\n", b"explain secret:k\r\n")],
                [denied] * 3, "a longer prefix of another pool is closed")
        replies = tenants.User(one).redis(b"MSET a 1 b 2", b"MSET a 3 secret:k 4", b"MULTI",
                                          b"INCR a", b"INCR a", b"EXEC", b"MULTI", b"GET secret:k")
        tap.is_([reply[:3] for reply in replies] + [replies[5]],
                [b"+OK", b"-NO", b"+OK", b"+QU", b"+QU", b"*2\r", b"+OK", b"-NO",
                 b"*2\r\n:2\r\n:3\r\n"], "Redis")
        tap.is_((one.once(b"flush_all\r\n"), read(one, values), read(two, values),
                 len(read(w.plain, [b"shop:1:secret:k"]))), (b"OK\r\n", {}, values, 1), "flush_all")
        tap.ok(wait_until(lambda: b"key_prefix is not in a pool" in wrong.once(b"get k\r\n")),
               "the error names a wrong key_prefix")


def prefix_outside_the_pools_is_a_finding(w):
    """If the prefix admits some keys of a pool, only a refusal shows that it is wrong."""
    def findings(gateway):
        return gateway.once(b"stats findings\r\n")

    with w.c.gateway("--tenant=shop", "--key-prefix=elsewhere:") as wrong, \
            w.c.gateway("--tenant=shop", "--key-prefix=shop") as short, \
            started(w.c, "--tenant=shop", "--key-prefix=shop:1:") as right:
        tap.ok(wait_until(lambda: b"shop for the gateway's key_prefix" in findings(wrong)),
               "without any command", findings(wrong))
        tap.ok(wait_until(lambda: short.once(b"get k\r\n") and
                          b"tenant_refused" in findings(short)),
               "a prefix that is too short")
        tap.ok(b"tenant_unnamed" not in findings(right) + findings(short), "some keys work there")


def login_works(w):
    """Its "set" stores nothing."""
    with w.c.gateway(w.files.options[1], "--key-prefix=bank:") as gateway:
        user = tenants.User(gateway, "bank")
        tap.ok(wait_until(lambda: user.say(b"set k 0 0 1\r\n1\r\n") == b"STORED\r\n"), "a write")
        tap.is_({key for key in stored_keys(w.plain) if key.startswith(b"bank:")}, {b"bank:k"},
                "is the only key")


def misses_of_the_gateway_have_the_key(_):
    """It reaches no node."""
    with Node(-1, "--weight=0", "--join=127.0.0.1:%d" % free_ports(1)[0], "--key-prefix=p:") as g:
        for key in b"k", b"k" * 250:
            answer, = packets.answers(g.once(packets.packet("getk", key)))
            tap.is_((answer.status, answer.key), (packets.MISS, key), "getk")
            tap.is_(g.once(b"mg %s k\r\n" % key), b"EN k%s\r\n" % key, "mg")


def wrong_values_are_refused(_):
    """Before the process starts."""
    gateway = "--weight=0", "--join=127.0.0.1:%d" % free_ports(1)[0]
    for options, words in [(["--key-prefix=a:"], "only for a gateway"),
                           ([*gateway, "--key-prefix=a b"], "blank"),
                           ([*gateway, "--key-prefix=" + "a" * 65], "64")]:
        code, said = exits("-p", free_ports(1)[0], "-l", "127.0.0.1", *options)
        tap.ok(code and re.search("key.prefix", said) and words in said, words, said)


def retries_keep_the_key(w):
    """A node dies with the requests on their way. It stays dead, so this comes last."""
    values = {(b"%d" % n).rjust(size, b"k"): b"v" for n in range(12) for size in (5, 250)}
    write(w.prefixed, values)
    w.c.rest()
    w.c.pause(2)
    with w.prefixed.conn() as conn:
        conn.send(b"".join(packets.packet("getk", key, opaque=n) for n, key in enumerate(values)))
        w.c.kill(2)
        got = [packets.read(conn) for _ in values]
    tap.is_([(a.key, a.value, a.extras) for a in got],
            [(key, b"v", struct.pack(">I", 0)) for key in values], "all hit")


class World:
    """A cluster with both gateways."""

    def __init__(self, stack):
        self.files = stack.enter_context(tenants.files(POOLS))
        self.c = stack.enter_context(Cluster(3, resp.PORT, pools_file=str(self.files.pools)))
        udp = [("-U", port) for port in free_ports(2)]
        self.plain = stack.enter_context(started(self.c, *udp[0]))
        self.prefixed = stack.enter_context(
            started(self.c, *udp[1], "--key-prefix=" + PREFIX.decode()))


def main():
    """Runs all functions on one cluster."""
    tap.guarded(tables_are_covered)
    with contextlib.ExitStack() as stack:
        world = World(stack)
        for function in (text_replies_are_equal, binary_replies_are_equal, redis_replies_are_equal,
                         udp_replies_are_equal, http_replies_are_equal, large_values_are_equal,
                         many_long_keys_return, mset_is_refused_as_a_whole, discovery_works,
                         nodes_have_the_prefix, deletions_stay_inside,
                         events_and_statistics_have_no_prefix,
                         rights_apply_to_complete_keys, prefix_outside_the_pools_is_a_finding,
                         login_works,
                         misses_of_the_gateway_have_the_key, wrong_values_are_refused,
                         retries_keep_the_key):
            tap.guarded(function, world)
    tap.done()


if __name__ == "__main__":
    main()
