#!/usr/bin/python3
"""Tries each command and each HTTP route as a tenant, on another's key and on one that it may read.

The rows come from the tables in src/, so a new one fails until it has a request here.
"""

import base64
import os
import pathlib
import re
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import packets  # noqa: E402
import pages  # noqa: E402
import tap  # noqa: E402
import tenants  # noqa: E402
import web  # noqa: E402
from cluster import Cluster, Node  # noqa: E402
from machines import read, write  # noqa: E402
from server import wait_until  # noqa: E402
from tenants import DENIED, User  # noqa: E402

OWN, SHARED, FOREIGN = b"shop:1", b"news:1", (b"secret:1", b"shop:secret:1", b"in-default-secret")
OTHERS = dict.fromkeys((SHARED, *FOREIGN), b"7")
ASKED = r'prefix \\*"(shop:)?secret:'  # a finding tells a tenant what it has asked for itself
PORTS = "--http=127.0.0.1:0", "--resp-port=-1"

# A request starts with its need: r and w are rights to the key @, + is open, and - is closed.
STORES = "SET", "ADD", "REPLACE", "APPEND", "PREPEND"
TEXT = {
    **{op: [f"w {op.lower()} @ 0 0 1\r\n8"] for op in STORES},
    **{op: [f"w {op.lower()} @ 1000"] for op in ("INCR", "DECR", "TOUCH")},
    "GET": ["r get @", "r get shop:1 @ shop:2", "r get " + "shop:1 " * 300 + "@"],
    "GETS": ["r gets @ shop:1"], "GAT": ["w gat -1 shop:2 @"], "GATS": ["w gats -1 @"],
    "CAS": ["w cas @ 0 0 1 1\r\n8"], "DELETE": ["w delete @"],
    "META_GET": ["r mg @ v", "r mg ^ b v q", "r mg @ v MB", "w mg @ T-1", "w mg @ N9", "w mg @ R9"],
    "META_SET": ["w ms @ 1 q\r\n8", "w ms ^ 1 b\r\n8",
                 *(f"w ms @ {size}\r\n" + "8" * size for size in (200000, 1100000))],
    "META_DELETE": ["w md @ I", "w md ^ b q"], "META_ARITH": ["w ma @"], "META_DEBUG": ["r me @"],
    "REGION": ["- mr shop:1 MG"], "REGION_STORE": ["- mw shop:1 1 E9\r\n8"],
    "DELETE_PREFIX": ["w delete_prefix @", "w delete_prefix ^ b dry_run"],
    "EXPLAIN": ["r explain @", "r explain ^ b"], "SCAN_KEYS": ["+ scan_keys 0 1000"],
    "ERROR": ["+ nonsense"], "META_NOOP": ["+ mn"], "VERSION": ["+ version"], "QUIT": ["+ quit"],
    "FLUSH_ALL": ["+ flush_all"], "FLUSH_POOLS": ["+ flush_all 0 noreply"],
    "STATS": ["+ stats", "- stats reset", "- stats detail off", "- stats unheard-of"],
    "VERBOSITY": ["- verbosity 1"], "SHUTDOWN": ["- shutdown"], "LRU": ["- lru mode flat"],
    "CACHE_MEMLIMIT": ["- cache_memlimit 8"], "SLABS": ["- slabs automove 0"],
    "LRU_CRAWLER": ["+ lru_crawler mgdump all", "- lru_crawler disable", "- lru_crawler crawl 1"],
    "EXTSTORE": ["- extstore item_age 1"], "REFRESH_CERTS": ["- refresh_certs"],
    "WATCH": ["- watch rawcmds", "- watch fetchers connevents", "- watch sysevents"],
    "CONFIG": ["+ config get cluster", "+ get AmazonElastiCache:cluster", "- config sources",
               "- config set verbosity=1", "- config spread verbosity=1", "- config outcome 1"],
    "CLUSTER": ["+ cluster ring", "+ cluster where a", "- cluster drain", "- cluster forget 1",
                "- cluster keys list", "- cluster join"],
    "DEBUGTIME": ["- debugtime 1"], "ACT_AS": ["- act_as bank"],
}
NOT_TEXT = {"COUNT", "EXPIRE", "LOOK", "TRANSACT", "INSPECT", "REDIS",  # in redis()
            "NOOP", "SASL_LIST", "SASL_AUTH", "SASL_STEP",  # in binary()
            "WALK_STEP"}  # no client can send it
REDIS = [
    *(f"r {verb} @" for verb in ("GET", "TYPE", "EXISTS", "STRLEN", "TTL", "PTTL")),
    *(f"w {verb} @" for verb in ("GETDEL", "DEL", "UNLINK", "DELEX", "INCR", "DECR", "PERSIST")),
    *(f"w {verb} @ 7" for verb in ("SET", "SETNX", "GETSET", "DELIFEQ", "APPEND", "INCRBY",
                                   "DECRBY", "EXPIRE", "PEXPIRE", "EXPIREAT", "PEXPIREAT")),
    "w SETEX @ 9 8", "w PSETEX @ 9 8", "w GETEX @ EX 9", "w SET @ 8 IFEQ 7", "r GET @" + "k" * 400,
    "r MGET shop:1 @", "r EXISTS shop:1 @", "w MSET shop:2 8 @ 8",
    "w DEL " + "shop:2 " * 1100 + "@",
    *("+ " + line for line in ("PING", "ECHO a", "TIME", "SELECT 0", "DBSIZE", "SCAN 0", "KEYS *",
                               "FLUSHALL", "FLUSHDB", "MULTI", "EXEC", "DISCARD", "WATCH a",
                               "UNWATCH", "INFO", "COMMAND COUNT", "CONFIG GET *", "CLIENT ID",
                               "AUTH shop pw", "HELLO 2", "RESET", "QUIT")),
]
HTTP = [
    "r GET /get/@", "r GET /get?key=@", "r GET /explain/@", "r GET /explain?key=@",
    'w PUT /put {"key":"@","value":"8"}', "w POST /set?key=@ 8", "w DELETE /delete/@",
    "w DELETE /delete?key=@", "w DELETE /keys?prefix=@", "+ HEAD /events",
    "+ GET /findings",
    *("+ GET /" + path for path in ("where/", "where?key=a", "cluster", "ring", "stats", "prefixes",
                                    "health", "health/ready", "health/live", "metrics",
                                    "pools", "openapi.json", "")),
    *("- POST /cluster/" + verb for verb in ("drain", "leave", "join", "forget")),
]


def rows_of(path, pattern):
    """Returns the matches in a file of src/."""
    return set(re.findall(pattern, pathlib.Path(pages.TOP, "src", path).read_text(), re.M))


def tables_are_covered():
    """Each row has a request."""
    tap.is_(rows_of("types/commands.def", r"^COMMAND\((\w+)") ^ {*TEXT, *NOT_TEXT}, set(), "text")
    tap.is_(rows_of("types/redis_commands.def", r"^REDIS\((\w+)") ^ {r.split()[1] for r in REDIS},
            set(), "Redis")
    tap.is_(rows_of("admin/admin_routes.c", r'\.method = "(\w+)",\s*\.path = "(.*?)"') ^
            {tuple(re.split("[ @?]", row.replace("HEAD", "GET"))[1:3]) for row in HTTP}, set(),
            "HTTP")


def misjudged(rows, run):
    """Returns the requests with a wrong outcome. run() returns: is it refused, and the reply."""
    wrong = []
    for row in rows:
        need, request = row[0], row[2:].encode()
        for key in (OWN, SHARED, *FOREIGN) if need in "rw" else (OWN,):
            want = need == "-" or key in FOREIGN or (need == "w" and key == SHARED)
            got, reply = run(request.replace(b"@", key).replace(b"^", base64.b64encode(key)))
            if got != want or re.search("secret(?!:open)[:%]|-secret",
                                        re.sub(ASKED, "", str(reply))):
                wrong.append((row[:40], key, str(reply)[:200]))
    return wrong


def text(user):
    """A refusal is one line, and the next command gets its own reply."""
    def run(request):
        reply = user.say(request + b"\r\nmn\r\n")
        return bool(re.fullmatch(DENIED + rb".*\r\nMN\r\n", reply)), reply

    tap.is_(misjudged([row for rows in TEXT.values() for row in rows], run), [], "text")
    tap.is_(user.say(b"set secret:1 0 0 1 noreply\r\n8\r\ndelete secret:1 noreply\r\nmn\r\n"),
            b"MN\r\n", "noreply stays silent")


def binary(user):
    """All opcodes. A quiet get misses."""
    def run(request):
        op, key = request.decode().split()[0], request.split()[1]
        name = op.rstrip("kq")
        sent = (packets.store(op, key, b"8") if name in ("set", "add", "replace") else
                packets.count(op, key) if name in ("incr", "decr") else
                packets.touch(op, key, 1000) if name in ("touch", "gat") else
                packets.packet(op, key, b"8" if name.endswith("pend") else b""))
        _, *got, last = user.binary(packets.store("set", OWN, b"1") + sent + packets.packet("noop"))
        assert (last.op, last.status) == (packets.OPCODES["noop"], 0), last
        if name in ("get", "gat") and op.endswith("q"):
            return not got, got
        return [(a.status, a.value[:13]) for a in got] == [(packets.AUTH, b"access denied")], got

    keyless = "quit", "flush", "noop", "version", "stat", "verbosity", "sasl"
    tap.is_(misjudged([f"{'r' if op.startswith('get') else 'w'} {op} @" for op in packets.OPCODES
                       if not op.startswith(keyless)], run), [], "binary")
    got = user.binary(packets.packet("flush", opaque=1) + packets.packet("flushq", opaque=2) +
                      packets.packet("stat", b"reset", opaque=3) + packets.packet("get", OWN))
    tap.is_([(a.opaque, a.status) for a in got], [(1, 0), (3, packets.AUTH), (0, packets.MISS)],
            "binary commands without a key")


def redis(user):
    """A command on several keys, and a MULTI, are refused as a whole."""
    def run(request):
        reply, pong = user.redis(request, b"PING")
        return reply.startswith(b"-NOPERM") and pong == b"+PONG\r\n", reply

    def queue(request):
        got = user.redis(b"MULTI", request, request, b"EXEC")
        return got[1].startswith(b"-NOPERM") and got[3].startswith(b"-EXECABORT"), got

    tap.is_(misjudged(REDIS, run), [], "Redis")
    tap.is_(misjudged([row for row in REDIS if row[0] in "rw"], queue), [], "Redis, after MULTI")
    tap.is_(user.redis(b"MSET shop:3 8 secret:1 8", b"GET shop:3")[1], b"$-1\r\n", "no part is set")


def http(user):
    """A refusal has the status 403."""
    def run(request):
        status, body = user.http(*request.decode().split())
        assert status < 500, (request, body)
        return status == 403, body

    tap.is_(misjudged(HTTP, run), [], "HTTP")


def listings(user, admin):
    """No list and no statistic names another's key or prefix."""
    write(admin, {b"%s%d" % (key, n): b"7" for key in (OWN, *FOREIGN) for n in range(100)})
    admin.say(b"stats detail on\r\n" + b"get secret:1 shop:1 shop:secret:1\r\n" * 2000)
    groups = rows_of("types/statistics.def", r'^GROUP\("stats (\w+)"')
    lists = ["stats hotkeys", "stats prefixes", "stats detail dump", "scan_keys 0 10000",
             "lru_crawler metadump all", "lru_crawler mgdump hash", "stats cachedump 1 0"]
    said = {line: user.say(line.encode() + b"\r\n")
            for line in (*lists, "stats settings all", *("stats " + name for name in groups))}
    said.update({name: str(user.http("GET", "/stats?node=all&of=" + name)).encode()
                 for name in groups})
    said.update({path: str(user.http("GET", path)).encode()
                 for path in ("/prefixes", "/pools", "/metrics", "/findings")})
    for what in "stats findings", "findings", "/findings":
        said[what] = re.sub(ASKED.encode(), b"", said[what])
    tap.is_({what: reply for what, reply in said.items()
             if re.search(rb"secret(?!(:|%3A)open)|bank|access denied", reply)}, {}, "no others")
    own = ["/prefixes", "/pools", "scan_keys 0 10000", *(lists if admin.index == 9 else ())]
    tap.is_([what for what in own if b"shop" not in said[what]], [], "its own keys")
    stream = web.Stream(user.server, "/events?mutations=", user.headers)
    write(admin, {b"%s%d" % (key, n): b"7" for key in (*FOREIGN, OWN) for n in range(20)})
    tap.ok(all(stream.has("mutation", key=f"shop:1{n}") for n in range(20)) and
           "secret" not in str(stream.events), "watchers", stream.events)
    stream.close()


def everything(user, admin):
    """Runs all requests as the tenant "shop"."""
    assert wait_until(lambda: write(admin, OTHERS) == OTHERS)
    assert wait_until(lambda: read(user, [SHARED])[SHARED] == b"7")
    for protocol in text, binary, redis, http:
        protocol(user)
        tap.is_(admin.say(b"".join(b"mg %s v t\r\n" % key for key in OTHERS)),
                b"VA 1 t-1\r\n7\r\n" * len(OTHERS), "the keys of others are unchanged")
    listings(user, admin)
    admin.say(b"md news:1 I\r\n")
    tap.is_([b"W" in client.say(b"mg news:1\r\n") for client in (user, admin)], [False, True],
            "a reader leaves the refill of a stale value to a writer")


def tools(f, node, gateway):
    """magpiectl lists and saves only the tenant's keys."""
    (f.folder / "password").write_text("pw")
    login = "--user", "shop", "--password-file", f"{f.folder}/password"
    write(node, {b"shop:%d" % n: b"7" for n in range(2500)} | OTHERS)  # several pages
    for server, words in (node, login), (gateway, ()):
        code, keys = server.ctl(*words, "keys", "--limit", "0")
        tap.ok(code == 0 and keys.count("shop:") == 2500 and "secret" not in keys, "magpiectl keys")
        code, said = server.ctl(*words, "backup", f"{f.folder}/backup{server.index}")
        tap.ok(code == 0 and re.search(r"saved +2,?501\n", said), "magpiectl backup", said)


def standalone():
    """With required logins."""
    with tenants.files(tenants.POOLS.replace("default users=rest", "")) as f, \
            Node(9, *f.options, *PORTS, "--write-levels=a-secret=all") as node:
        User(node, "admin").say(b"config set slow_log=1ms\r\n")
        everything(User(node, "shop"), User(node, "admin"))


def cluster_and_gateway():
    """The gateway's clients do not log in, or do so as a user with more rights."""
    with tenants.files() as f, Cluster(2, *PORTS, **f.settings) as c, \
            c.gateway("--tenant=shop", f.options[1], "--require-login=no", *PORTS) as gateway:
        everything(User(c.node(0), "shop"), User(c.node(1)))
        everything(User(gateway), User(c.node(1)))
        tools(f, c.node(0), gateway)
        for name in "admin", "both":
            user = User(gateway, name)
            tap.ok(user.say(b"get secret:1\r\n").startswith(DENIED) and
                   user.redis(b"RESET", b"GET secret:1")[1].startswith(b"-NOPERM") and
                   user.http("GET", "/get/secret:1")[0] == 403, name + " gains nothing there")
        guest = User(gateway, "guest")
        tap.ok(guest.say(b"get shop:1\r\n").startswith(DENIED) and
               guest.http("GET", "/get/shop:1")[0] == 403, "a login narrows the rights")


if __name__ == "__main__":
    tap.run([tables_are_covered, standalone, cluster_and_gateway])
