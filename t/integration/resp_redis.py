#!/usr/bin/python3
"""Clients of Redis: redis-cli, redis-benchmark, redis-py, lines typed by hand; and the same random
commands given to a real redis-server and to us, alone and as three nodes, compared byte by byte.

RESP_SEED makes another run, RESP_CASES a longer one.  REDIS names another server, such as
Valkey for DELIFEQ or Redis 8.4 for DELEX.  What may differ is in allowed().
"""

import os
import random
import re
import shutil
import subprocess
import sys
import time

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))

import redis_server  # noqa: E402
import resp  # noqa: E402
import scripts  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from resp import PORT, connect, port_of, said  # noqa: E402
from server import DEADLINE, SANITIZED, Server, program_exists  # noqa: E402

SEED = int(os.environ.get("RESP_SEED", "1"))
CASES = int(os.environ.get("RESP_CASES", "150"))


# -- the same commands to both ---------------------------------------------------------------------

KEYS = [b"a", b"b", b"c", b"counter", b"d" * 250, b"key with blanks", b"\x00\r\n\xff", b"e", b"f"]
LONG_KEYS = [b"l" * 300 + b"1", b"l" * 300 + b"2"]  # KEYS would list them shortened
PEER_HAS = set()  # the newer commands that the other server knows
VALUES = [b"", b"x", b"value", b"0", b"1", b"-1", b"10", b"9223372036854775807", b"+1", b"007",
          b"-0", b"1.5", b" 1", b"-9223372036854775808", b"\r\n$5\r\n", bytes(range(256)),
          b"v" * 5000, b"w" * 70000]
NUMBERS = [b"1", b"-1", b"0", b"5", b"100", b"-100", b"9223372036854775807", b"x", b"", b"1.0",
           b"-9223372036854775808", b"9223372036854775808", b"+3"]
DIGEST_OF_X = b"eaf06c6480b2cd11"  # XXH3
PATTERNS = [b"*", b"?", b"[a-c]*", b"[^a]", b"*e*", b"key\\ w*s", b"d*d*d", b"[c-a", b"", b"**?"]
# No key may expire during a run, even if its time is in milliseconds.
TIMES = [b"2000000", b"3000000", b"5000000", b"0", b"-1", b"x", b"9223372036854775807", b"1e3"]


def lifetime(rng):
    """An option of SET with what belongs behind it, mostly."""
    word = rng.choice([b"EX", b"PX", b"ex", b"KEEPTTL", b"EXAT", b"PXAT"])
    if word == b"KEEPTTL":
        return [word]
    if word in (b"EXAT", b"PXAT"):
        return [word,
                rng.choice([b"4000000000" if word == b"EXAT" else b"4000000000000", b"0", b"x"])]
    number = rng.choice(TIMES)
    return [word, number] if rng.random() < .95 else [word]


def set_command(rng, names):
    """SET with any options in any order."""
    options = []
    if rng.random() < .5:
        options.append(lifetime(rng))
    options += [[w] for w in (b"NX", b"XX", b"GET", b"nx", b"bad") if rng.random() < .12]
    if b"delifeq" in PEER_HAS and rng.random() < .3:
        options.append([b"IFEQ", rng.choice(VALUES[:6])])
    rng.shuffle(options)
    return [b"SET", rng.choice(names), rng.choice(VALUES)] + [w for o in options for w in o]


def delete_if(rng, key):
    """DELIFEQ or DELEX, as far as the other server has them."""
    value = rng.choice(VALUES[:6])
    if b"delex" in PEER_HAS:
        return [b"DELEX", key] + rng.choice([[], [b"IFEQ", value], [b"ifne", value],
                                             [b"IFDEQ", DIGEST_OF_X], [b"IFDNE", DIGEST_OF_X]])
    return [b"DELIFEQ", key, value] if b"delifeq" in PEER_HAS else [b"DEL", key]


def command(rng, names):
    """One command by chance; some are wrong."""
    key, keys = rng.choice(names), [rng.choice(names) for _ in range(rng.randrange(1, 9))]
    options = [w for w in (b"NX", b"XX", b"GT", b"LT", b"FOO") if rng.random() < .1]
    seconds = rng.choice(TIMES)
    if b"GT" in options or b"LT" in options:
        seconds = b"%d" % rng.randrange(10 ** 4, 10 ** 7)  # of two in one second none is the later
    made = rng.choice([
        lambda: [b"GET", key],
        lambda: set_command(rng, names),
        lambda: set_command(rng, names),
        lambda: [rng.choice([b"GETDEL", b"TYPE", b"GETEX"]), key],
        lambda: [b"GETEX", key] + rng.choice([[b"PERSIST"], [b"EX", b"2000000"], [b"EXAT", b"5"],
                                              [b"PX", b"3000000000"], [b"KEEPTTL"], [b"EX"]]),
        lambda: delete_if(rng, key),
        lambda: [rng.choice([b"DEL", b"UNLINK", b"EXISTS", b"MGET"])] + keys,
        lambda: [b"MSET"] + [w for k in keys for w in (k, rng.choice(VALUES))],
        lambda: [rng.choice([b"INCR", b"DECR"]), rng.choice([key, b"counter"])],
        lambda: [rng.choice([b"INCRBY", b"DECRBY"]), rng.choice([key, b"counter"]),
                 rng.choice(NUMBERS)],
        lambda: [b"APPEND", key, rng.choice(VALUES[:-1])],
        lambda: [rng.choice([b"STRLEN", b"TTL", b"PTTL", b"PERSIST"]), key],
        lambda: [b"EXPIRE", key, seconds] + options,
        lambda: [b"PEXPIRE", key, seconds + b"000"] + options,
        lambda: [b"EXPIREAT", key, rng.choice([b"4000000000", b"5", b"x"])] + options,
        lambda: [b"SETNX", key, rng.choice(VALUES)],
        lambda: [b"GETSET", key, rng.choice(VALUES)],
        lambda: [b"SETEX", key, rng.choice(TIMES), rng.choice(VALUES)],
        lambda: [b"PSETEX", key, rng.choice([b"2000000", b"0", b"x"]), b"v"],
        lambda: [b"PING"] + [b"hello"] * rng.randrange(3),
        lambda: [b"ECHO", rng.choice(VALUES)],
        lambda: [b"SELECT", rng.choice([b"0", b"x"])],
        lambda: [b"CLIENT", rng.choice([b"GETNAME", b"SETNAME", b"FOO"])] +
                [b"me"] * rng.randrange(2),
        lambda: [b"FLUSHALL"] + [b"ASYNC"] * rng.randrange(2) + [b"x"] * (rng.random() < .2),
        lambda: [b"NOSUCH"] + keys,
        lambda: [rng.choice([b"GET", b"SET", b"DEL", b"MSET", b"INCRBY", b"MGET", b"EXPIRE"])] +
                keys[:rng.randrange(3)],
    ])()
    if rng.random() < .1:
        made[0] = made[0].lower()
    return made


def batch(rng):
    """MULTI, some commands and mostly EXEC. Left out are the replies that allowed() has to judge,
    and the subcommands, which Redis checks earlier."""
    names = rng.choice([KEYS, [rng.choice(KEYS)], [b"counter"]])  # one key is a transaction
    inner = [words for words in (command(rng, names) for _ in range(rng.randrange(9)))
             if words[0].upper() not in (b"TTL", b"PTTL", b"CLIENT", b"FLUSHALL", b"PING") and
             (words[0].upper() != b"MSET" or len(words) % 2 == 1)]
    inner += [[b"MULTI"]] * (rng.random() < .1 and b"delifeq" not in PEER_HAS)  # Valkey aborts
    rng.shuffle(inner)
    return [[b"MULTI"], *inner, [rng.choice([b"EXEC"] * 5 + [b"DISCARD"])]]


def allowed(words, theirs, ours, lag):
    """True if the answers are the same, or differ as doc/protocol.md says.  The two servers got
    any command at most lag seconds apart."""
    if theirs == ours:
        return True
    if words[0].upper() == b"KEYS":  # in any order
        return sorted(theirs.split(b"\r\n")) == sorted(ours.split(b"\r\n"))
    if words[0].upper() in (b"TTL", b"PTTL"):  # whole seconds, and two clocks
        slack = (2 + lag) * (1 if words[0].upper() == b"TTL" else 1000)
        return theirs[:1] == ours[:1] == b":" and int(theirs[1:]) > 0 and \
            abs(int(theirs[1:]) - int(ours[1:])) <= slack
    return False


def compare(theirs, ours, rng, three, flushes, durations):
    """One case: commands sent together in random pieces.  What differed, or None.  Adds its
    seconds to durations."""
    began = time.monotonic()
    commands = [command(rng, KEYS + LONG_KEYS) for _ in range(rng.randrange(1, 25))]
    commands.append([b"DEL", *LONG_KEYS])
    commands = [words for words in commands if flushes or words[0].upper() != b"FLUSHALL"]
    commands += batch(rng) + [[b"KEYS", rng.choice(PATTERNS)], [rng.choice([b"EXEC", b"DISCARD"])]]
    data = b"".join(resp.encode(*words) for words in commands)
    pairs = []
    for port in (theirs, ours):
        cuts = random.Random(len(data))
        with connect(port) as conn:
            if three:
                resp.ask(conn, "HELLO", "3")
            rest = data
            while rest:
                n = cuts.choice([1, 7, 100, 4096, len(rest)])
                conn.send(rest[:n])
                rest = rest[n:]
            pairs.append([resp.answer(conn) for _ in commands])
    durations.append(time.monotonic() - began)
    for words, a, b in zip(commands, *pairs, strict=True):
        if not allowed(words, a, b, max(durations)):
            return "%r\nredis: %r\nours:  %r" % ([w[:80] for w in words], a[:300], b[:300])
    return None


def compared(theirs, ports, name, flushes=True):
    """All cases, each through one of our ports."""
    found, durations = None, []
    with connect(theirs) as conn:
        PEER_HAS.update(name for name in (b"delifeq", b"delex")
                        if b"arguments for" in resp.ask(conn, name))
    for case in range(CASES):
        rng = random.Random(SEED * 1000003 + case)
        found = compare(theirs, rng.choice(ports), rng, case % 4 == 3, flushes, durations)
        if found:
            found = "case %d of seed %d: %s" % (case, SEED, found)
            break
    tap.ok(found is None, name, found)


def test_same_as_redis():
    """One node."""
    with redis_server.Redis("--databases", "1") as theirs, Server(PORT) as ours:
        compared(theirs.port, [port_of(ours)], "%d cases are answered as Redis does" % CASES)


def test_same_as_redis_by_three():
    """Three nodes, each asked for keys of the others; and where answers wait for copies: those that
    a flush a moment ago makes nodes refuse are told to the client."""
    for level in ("one", "all"):
        with redis_server.Redis("--databases", "1") as theirs, \
                Cluster(3, PORT, write_level=level) as ours:
            ours.serves()
            ours.node(0).once(b"flush_all\r\n")  # KEYS would list what serves() has stored
            compared(theirs.port, [port_of(n) for n in ours.running()],
                     "%d cases are answered by three nodes as one Redis does, write_level=%s" %
                     (CASES, level), flushes=level == "one")


# -- what is typed, and what is wrong --------------------------------------------------------------

LINES = [
    b"SET k v\nGET k\n", b"  set   k  v  \r\n\r\n\r\nget k\r\n",
    b'SET k "a b\\r\\n\\x41\\"" \nGET k\n',
    b"SET k 'it\\'s'\nGET k\n", b'SET k "open\nGET k\n', b'SET k "a"b\nGET k\n',
    b"SET k a\"b c\"\nGET k\n",
    b"MSET a 1 'b c' 2\nMGET a x 'b c'\nDEL a 'b c' x\nEXISTS a a\n", b"PING\n", b"QUIT\nPING\n",
    b"*0\r\nPING\r\n", b"*-1\r\nPING\r\n", b"*x\r\nPING\r\n", b"*1\r\nPING\r\n",
    b"*99999999999\r\n",
    b"*1\r\n$-1\r\nPING\r\n", b"*1\r\n$4294967296\r\n", b"*1\r\n*1\r\n$4\r\nPING\r\n",
    b"*2\r\n$3\r\nDEL\r\n:5\r\n", b"*3\r\n$3\r\nDEL\r\n$1\r\na\r\n:5\r\nPING\r\n",
    b"*1\r\n$4\r\nPINGxx*1\r\n$4\r\nPING\r\n", b"DEL\n", b"MSET a\n",
    b"x" * 70000, b"*1\r\n$04\r\nPING\r\n", b"*20\r\n" + b"$1\r\nx\r\n" * 20 + b"PING\r\n",
]


def test_lines():
    """By hand, and hostile."""
    with redis_server.Redis("--databases", "1") as theirs, Server(PORT) as ours:
        for data in LINES:
            tap.is_(said(port_of(ours), data), said(theirs.port, data), "%r" % data[:60])


# -- clients ---------------------------------------------------------------------------------------

def run(*command, stdin=None):
    """What a program prints."""
    done = subprocess.run([str(w) for w in command], input=stdin, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, timeout=10 * DEADLINE, check=False)
    return done.stdout.decode("utf-8", "replace")


def test_redis_cli():
    """As people use it."""
    if shutil.which("redis-cli") is None:
        tap.skip("redis-cli", "Debian package redis-tools is missing")
        return
    with Server(PORT) as s:
        cli = ["redis-cli", "-p", port_of(s)]
        tap.is_(run(*cli, "set", "k", "v", "ex", "100"), "OK\n", "set")
        tap.is_(run(*cli, "get", "k"), "v\n", "get")
        tap.is_(run(*cli, "-3", "mget", "k", "none"), "v\n\n", "RESP3")
        got = run(*cli, stdin=b"set a 'b c'\nget a\ndbsize\nnosuch\n")
        tap.is_(got, re.compile(r"OK\nb c\n2\nERR unknown command 'nosuch'.*\n+", re.S), "a script")
        tap.is_(run(*cli, "info", "keyspace"), re.compile(r"# Keyspace\r\ndb0:keys=2,.*\n", re.S),
                "info")


def benchmark(port, name):
    """redis-benchmark runs through, without an error."""
    said_ = run("redis-benchmark", "-p", port, "-t", "ping,set,get,incr,mset", "-P", "16",
                "-c", "20", "-n", "2000" if SANITIZED else "20000", "-r", "1000", "-q")
    tap.ok(said_.count("requests per second") == 6 and
           "rr" not in said_.lower().replace("incr", ""), name, said_)


def test_redis_benchmark():
    """Alone and by three nodes."""
    if shutil.which("redis-benchmark") is None:
        tap.skip("redis-benchmark", "Debian package redis-tools is missing")
        return
    with Server(PORT) as s:
        benchmark(port_of(s), "redis-benchmark")
    with Cluster(3, PORT) as c:
        benchmark(port_of(c.node(0)), "redis-benchmark of three nodes")


LIBRARIES = [  # name, where it comes from, interpreter, script
    ("redis-py", "python3-redis", "/usr/bin/python3", "redis_session.py"),
    ("Django", "python3-django-redis", "/usr/bin/python3", "redis_django.py"),
    ("Flask-Caching", "python3-flask-caching", "/usr/bin/python3", "redis_flask.py"),
    ("Rails", "ruby-activesupport, ruby-redis", "ruby", "redis_rails.rb"),
    ("Symfony", "php-symfony-cache, php-redis", "php", "redis_symfony.php"),
    ("Keyv", "Node.js 26, and contrib/check node", "node", "node/keyv.js"),
]


def test_libraries():
    """Client libraries, and the cache backends of frameworks."""
    environment = dict(os.environ, PYTHONDONTWRITEBYTECODE="1")
    environment.setdefault("NODE_PATH",
                           os.path.join(HERE, "..", "..", "build-check", "node", "node_modules"))
    with Server(PORT) as s, Cluster(3, PORT) as c:
        c.serves()
        for where, port in (("", port_of(s)), (" on three nodes", port_of(c.node(1)))):
            for name, package, interpreter, script in LIBRARIES:
                report = []
                scripts.run(report, name + where, package, interpreter,
                            os.path.join(HERE, "clients", script), ["127.0.0.1", port], environment)
                scripts.show(report)
                said(port, b"FLUSHALL\r\n")


program_exists()
TESTS = [test_lines, test_redis_cli, test_redis_benchmark, test_libraries]
if redis_server.PROGRAM is None:
    tap.skip("the same as Redis", "Debian package redis-server is missing")
    TESTS.remove(test_lines)
else:
    TESTS += [test_same_as_redis, test_same_as_redis_by_three]
tap.run(TESTS)
