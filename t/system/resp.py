#!/usr/bin/python3
"""Clients of Redis: redis-cli, redis-benchmark, redis-py, lines typed by hand; and the same random
commands given to a real redis-server and to us, alone and as three nodes, compared byte by byte.

RESP_SEED makes another run, RESP_CASES a longer one.  What may differ is in allowed().
"""

import os
import random
import re
import shutil
import subprocess
import sys

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))

import redis_server  # noqa: E402
import resp  # noqa: E402
import scripts  # noqa: E402
import socket  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from server import DEADLINE, SANITIZED, Conn, Server, program_exists, wait_until  # noqa: E402

SEED = int(os.environ.get("RESP_SEED", "1"))
CASES = int(os.environ.get("RESP_CASES", "150"))
PORT = "--resp-port=-1"


def port_of(server):
    """Where a server of ours listens to clients of Redis."""
    return server.ports["RESP INET"][0]


def connect(port):
    """A connection to a port of this machine."""
    sock = socket.create_connection(("127.0.0.1", port), DEADLINE)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return Conn(sock)


# -- the same commands to both ---------------------------------------------------------------------

KEYS = [b"a", b"b", b"c", b"counter", b"d" * 250, b"key with blanks", b"\x00\r\n\xff", b"e", b"f"]
VALUES = [b"", b"x", b"value", b"0", b"1", b"-1", b"10", b"9223372036854775807", b"+1", b"007",
          b"-0", b"1.5", b" 1", b"-9223372036854775808", b"\r\n$5\r\n", bytes(range(256)),
          b"v" * 5000, b"w" * 70000]
NUMBERS = [b"1", b"-1", b"0", b"5", b"100", b"-100", b"9223372036854775807", b"x", b"", b"1.0",
           b"-9223372036854775808", b"9223372036854775808", b"+3"]
PATTERNS = [b"*", b"?", b"[a-c]*", b"[^a]", b"*e*", b"key\\ w*s", b"d*d*d", b"[c-a", b"", b"**?"]
TIMES = [b"100", b"1000", b"5000000", b"0", b"-1", b"x", b"9223372036854775807", b"1e3"]


def lifetime(rng):
    """An option of SET with what belongs behind it, mostly."""
    word = rng.choice([b"EX", b"PX", b"ex", b"KEEPTTL", b"EXAT", b"PXAT"])
    if word == b"KEEPTTL":
        return [word]
    if word in (b"EXAT", b"PXAT"):
        return [word, rng.choice([b"4000000000" if word == b"EXAT" else b"4000000000000", b"0", b"x"])]
    number = rng.choice(TIMES)
    if word == b"PX" and number == b"100":
        number = b"100000"  # nothing may end while we look
    return [word, number] if rng.random() < .95 else [word]


def set_command(rng):
    """SET with any options in any order."""
    options = []
    if rng.random() < .5:
        options.append(lifetime(rng))
    options += [[w] for w in (b"NX", b"XX", b"GET", b"nx", b"bad") if rng.random() < .12]
    rng.shuffle(options)
    return [b"SET", rng.choice(KEYS), rng.choice(VALUES)] + [w for o in options for w in o]


def command(rng):
    """One command by chance; some are wrong."""
    key, keys = rng.choice(KEYS), [rng.choice(KEYS) for _ in range(rng.randrange(1, 9))]
    options = [w for w in (b"NX", b"XX", b"GT", b"LT", b"FOO") if rng.random() < .1]
    seconds = rng.choice(TIMES)
    if b"GT" in options or b"LT" in options:
        seconds = b"%d" % rng.randrange(200, 10 ** 7)  # of two in one second none is the later
    made = rng.choice([
        lambda: [b"GET", key],
        lambda: set_command(rng),
        lambda: set_command(rng),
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
        lambda: [b"PSETEX", key, rng.choice([b"100000", b"0", b"x"]), b"v"],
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
    inner = [words for words in (command(rng) for _ in range(rng.randrange(6)))
             if words[0].upper() not in (b"TTL", b"PTTL", b"CLIENT", b"FLUSHALL", b"PING") and
             (words[0].upper() != b"MSET" or len(words) % 2 == 1)]
    inner += [[b"MULTI"]] * (rng.random() < .1)
    rng.shuffle(inner)
    return [[b"MULTI"], *inner, [rng.choice([b"EXEC"] * 5 + [b"DISCARD"])]]


def allowed(words, theirs, ours):
    """True if the answers are the same, or differ as doc/protocol.md says."""
    if theirs == ours:
        return True
    if words[0].upper() == b"KEYS":  # in any order
        return sorted(theirs.split(b"\r\n")) == sorted(ours.split(b"\r\n"))
    if words[0].upper() in (b"TTL", b"PTTL"):  # whole seconds, and two clocks
        slack = 2 if words[0].upper() == b"TTL" else 2000
        return theirs[:1] == ours[:1] == b":" and int(theirs[1:]) > 0 and \
            abs(int(theirs[1:]) - int(ours[1:])) <= slack
    return False


def compare(theirs, ours, rng, three, flushes):
    """One case: commands sent together in random pieces.  What differed, or None."""
    commands = [command(rng) for _ in range(rng.randrange(1, 25))]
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
    for words, a, b in zip(commands, *pairs):
        if not allowed(words, a, b):
            return "%r\nredis: %r\nours:  %r" % ([w[:80] for w in words], a[:300], b[:300])
    return None


def compared(theirs, ports, name, flushes=True):
    """All cases, each through one of our ports."""
    found = None
    for case in range(CASES):
        rng = random.Random(SEED * 1000003 + case)
        found = compare(theirs, rng.choice(ports), rng, case % 4 == 3, flushes)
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
    b"SET k v\nGET k\n", b"  set   k  v  \r\n\r\n\r\nget k\r\n", b'SET k "a b\\r\\n\\x41\\"" \nGET k\n',
    b"SET k 'it\\'s'\nGET k\n", b'SET k "open\nGET k\n', b'SET k "a"b\nGET k\n', b"SET k a\"b c\"\nGET k\n",
    b"MSET a 1 'b c' 2\nMGET a x 'b c'\nDEL a 'b c' x\nEXISTS a a\n", b"PING\n", b"QUIT\nPING\n",
    b"*0\r\nPING\r\n", b"*-1\r\nPING\r\n", b"*x\r\nPING\r\n", b"*1\r\nPING\r\n", b"*99999999999\r\n",
    b"*1\r\n$-1\r\nPING\r\n", b"*1\r\n$4294967296\r\n", b"*1\r\n*1\r\n$4\r\nPING\r\n",
    b"*2\r\n$3\r\nDEL\r\n:5\r\n", b"*3\r\n$3\r\nDEL\r\n$1\r\na\r\n:5\r\nPING\r\n",
    b"*1\r\n$4\r\nPINGxx*1\r\n$4\r\nPING\r\n", b"DEL\n", b"MSET a\n",
    b"x" * 70000, b"*1\r\n$04\r\nPING\r\n", b"*20\r\n" + b"$1\r\nx\r\n" * 20 + b"PING\r\n",
]


def said(port, data):
    """Everything that is answered to data until the connection ends."""
    with connect(port) as conn:
        try:
            conn.send(data)
        except OSError:
            pass  # it has heard enough
        return conn.finish()


def test_lines():
    """By hand, and hostile."""
    with redis_server.Redis("--databases", "1") as theirs, Server(PORT) as ours:
        for data in LINES:
            tap.is_(said(port_of(ours), data), said(theirs.port, data), "%r" % data[:60])


def test_limits():
    """Where we are not Redis: keys, and large values."""
    with Server(PORT) as s, connect(port_of(s)) as c:
        key = b"-ERR a key must have 1 to 250 bytes\r\n"
        large = b"-ERR the value is larger than item_size_max\r\n"
        for words in ([b"GET", b"k" * 251], [b"SET", b"", b"v"], [b"DEL", b"a", b"k" * 251],
                      [b"MSET", b"a", b"1", b"k" * 251, b"2"]):
            tap.is_(resp.ask(c, *words), key, "%s of a wrong key" % words[0].decode())
        tap.is_(resp.ask(c, b"SET", b"k", b"old"), b"+OK\r\n", "a value")
        for size in (1 << 20, (1 << 20) + 100000, 5 << 20):
            tap.is_(resp.ask(c, b"SET", b"k", bytes(size)), large, "%d bytes are refused" % size)
            tap.is_(resp.ask(c, b"MSET", b"j", b"1", b"k", bytes(size), b"l", b"2"), large,
                    "and among others")
            tap.is_(resp.ask(c, b"APPEND", b"k", bytes(size)), large, "and appended")
        for line in (b"DEL k " + b"k" * 251, b"MSET k new '' 2"):
            c.send(line + b"\r\n")
            tap.is_(resp.answer(c), key, "inline %s of a wrong key" % line[:4].decode())
        tap.is_(resp.ask(c, b"UNLINK", b"k", b""), key, "UNLINK of a wrong key")
        tap.is_(resp.ask(c, b"EXPIRE", b"k", b"0", *[b"lt"] * 60, b"xx"), b"-ERR syntax error\r\n",
                "options beyond the words that are kept")
        tap.is_(resp.ask(c, b"MGET", b"a", b"j", b"k", b"l"),
                b"*4\r\n$-1\r\n$-1\r\n$3\r\nold\r\n$-1\r\n", "nothing is changed")


WRITES = [["SET", "k", "new"], ["MSET", "k", "new", "j", "new"], ["DEL", "k", "j"], ["INCR", "j"],
          ["DEL"] + ["k"] * 100, ["EXPIRE", "k", "0"], ["FLUSHDB"], ["FLUSHALL"], ["GET", "k"],
          ["MGET", "k", "j"], ["DBSIZE"], ["KEYS", "*"], ["SCAN", "0"]]
IGNORED_ERRORS = [  # what comes before the writes, what follows them, and the last reply
    (["MULTI"], ["DISCARD"], b"+OK"),
    (["multi", "eval x 0"], ["exec"], b"-EXECABORT"),
    (["WATCH k", "MULTI", "MULTI", "SELECT 0"], ["EXEC"], b"-EXECABORT"),
    (["SELECT 1"], ["SELECT 0"], b"+OK"),
    (["SELECT 15", "SELECT x", "RESET", "HELLO 4", "MULTI", "SELECT 0", "DISCARD"], ["SELECT 0"],
     b"+OK"),
    (["SELECT 1", "MULTI", "SELECT 0", "NOSUCH", "EXEC"], ["SELECT 0"], b"+OK"),
    (["MULTI", "SELECT 1", "EXEC"], ["SELECT 0"], b"+OK"),
]


def test_ignored_errors():
    """A client that sends on after a refused command changes nothing."""
    with Server(PORT) as s:
        for encode in (resp.encode, lambda *words: " ".join(words).encode() + b"\r\n"):
            for before, behind, last in IGNORED_ERRORS:
                with connect(port_of(s)) as c:
                    resp.ask(c, "SET", "k", "old")
                    commands = [line.split() for line in before] + WRITES + [behind[0].split()]
                    c.send(b"".join(encode(*words) for words in commands))
                    got = [resp.answer(c) for _ in commands][len(before):]
                    each = b"-ERR" if behind == ["SELECT 0"] else b"+QUEUED"
                    tap.ok(all(a.startswith(each) for a in got[:-1]) and got[-1].startswith(last),
                           "commands after %s do not run" % ", ".join(before), got)
                    tap.is_(resp.ask(c, "MGET", "k", "j"), b"*2\r\n$3\r\nold\r\n$-1\r\n",
                            "after %s, the connection works and nothing is changed" % behind[0])
        for mode in (b"OFF", b"skip"):
            tap.is_(said(port_of(s), b"CLIENT REPLY %s\r\nDEL k\r\nGET k\r\n" % mode),
                    b"-ERR CLIENT REPLY is not supported; closing the connection\r\n",
                    "CLIENT REPLY %s ends the connection" % mode.decode())


def test_web_page():
    """A browser that a page sends here changes nothing."""
    with Server(PORT) as s:
        with connect(port_of(s)) as c:
            tap.is_(resp.ask(c, b"SET", b"victim", b"v"), b"+OK\r\n", "a value")
        for first in (b"POST / HTTP/1.1\r\nHost: a\r\n", b"PUT / HTTP/1.1\r\nHost: a\r\n"):
            answer = said(port_of(s), first + b"\r\nDEL victim\r\n")
            tap.ok(answer.endswith(b"this is no port for HTTP\r\n"), "%r ends it" % first[:4],
                   answer)
        with connect(port_of(s)) as c:
            tap.is_(resp.ask(c, b"GET", b"victim"), b"$1\r\nv\r\n", "the value is still there")


def test_half_closed():
    """A client that half-closes in the middle of many keys gets replies to the complete
    commands."""
    with Server(PORT) as s:
        first = resp.encode("MSET", "a", "1", "b", "2")
        whole = first + resp.encode("DEL", "a", "b", "c")
        for cut in range(1, len(whole)):
            got = said(port_of(s), b"PING\r\n" + whole[:cut])
            want = b"+PONG\r\n" + (b"+OK\r\n" if cut >= len(first) else b"")
            if got != want:
                break
        tap.is_(got, want, "cut behind each byte")


# -- clients ---------------------------------------------------------------------------------------

def run(*command, stdin=None):
    """What a program prints."""
    done = subprocess.run([str(w) for w in command], input=stdin, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, timeout=10 * DEADLINE, check=False)
    return done.stdout.decode("utf-8", "replace")


def test_shared():
    """One store behind both ports."""
    with Server(PORT) as s, connect(port_of(s)) as r, s.conn() as m:
        m.set(b"a", b"from memcached", 5, 100)
        tap.is_(resp.ask(r, "GET", "a"), b"$14\r\nfrom memcached\r\n", "memcached to Redis")
        resp.ask(r, "SET", "b", "from Redis")
        tap.is_(m.get(b"b"), b"from Redis", "Redis to memcached")
        m.set(b"n", b"10")
        m.ask(b"decr n 1\r\n")
        tap.is_(resp.ask(r, "INCR", "n"), b":10\r\n", "a counter of both")
        tap.is_(m.ask(b"incr n 5\r\n"), b"15\r\n", "and back")


def test_expiry():
    """Keys end, and not too early."""
    with Server(PORT) as s, connect(port_of(s)) as c:
        for i in range(5):  # at any time of a second
            c.send(b"SET k%d v PX 300\r\nGET k%d\r\n" % (i, i))  # no time passes between them
            tap.is_([resp.answer(c), resp.answer(c)], [b"+OK\r\n", b"$1\r\nv\r\n"],
                    "it lives for a while")
        tap.ok(wait_until(lambda: resp.ask(c, "EXISTS", "k0", "k4") == b":0\r\n"), "then it ends")
        tap.is_(resp.ask(c, "SET", "k", "v", "PXAT", "5"), b"+OK\r\n", "a time in the past")
        tap.is_(resp.ask(c, "MGET", "k"), b"*1\r\n$-1\r\n", "is over")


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
    said_ = run("redis-benchmark", "-p", port, "-t", "ping,set,get,incr,mset", "-P", "16", "-c", "20",
                "-n", "2000" if SANITIZED else "20000", "-r", "1000", "-q")
    tap.ok(said_.count("requests per second") == 6 and "rr" not in said_.lower().replace("incr", ""),
           name, said_)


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
    ("Keyv", "nodejs, and contrib/check node", "node", "node/keyv.js"),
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
TESTS = [test_lines, test_limits, test_ignored_errors, test_web_page, test_half_closed, test_shared,
         test_expiry, test_redis_cli, test_redis_benchmark, test_libraries]
if redis_server.PROGRAM is None:
    tap.skip("the same as Redis", "Debian package redis-server is missing")
    TESTS.remove(test_lines)
else:
    TESTS += [test_same_as_redis, test_same_as_redis_by_three]
tap.run(TESTS)
