#!/usr/bin/python3
"""The Redis protocol: limits, errors and expiry.  t/integration/resp_redis.py compares with Redis.
"""

import base64
import contextlib
import hmac
import os
import sys
import tempfile
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import resp  # noqa: E402
import tap  # noqa: E402
from resp import PORT, connect, port_of, said  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402


def test_limits():
    """Where we are not Redis: keys, and large values."""
    with Server(PORT) as s, connect(port_of(s)) as c:
        key = b"-ERR a key must not be empty\r\n"
        large = b"-ERR the value is larger than item_size_max\r\n"
        for words in ([b"GET", b""], [b"SET", b"", b"v"], [b"DEL", b"a", b""],
                      [b"MSET", b"a", b"1", b"", b"2"]):
            tap.is_(resp.ask(c, *words), key, "%s of a wrong key" % words[0].decode())
        tap.is_(resp.ask(c, b"SET", b"k", b"old"), b"+OK\r\n", "a value")
        for size in (1 << 20, (1 << 20) + 100000, 5 << 20):
            tap.is_(resp.ask(c, b"SET", b"k", bytes(size)), large, "%d bytes are refused" % size)
            tap.is_(resp.ask(c, b"MSET", b"j", b"1", b"k", bytes(size), b"l", b"2"), large,
                    "and among others")
            tap.is_(resp.ask(c, b"APPEND", b"k", bytes(size)), large, "and appended")
        for line in (b"DEL k ''",  b"MSET k new '' 2"):
            c.send(line + b"\r\n")
            tap.is_(resp.answer(c), key, "inline %s of a wrong key" % line[:4].decode())
        tap.is_(resp.ask(c, b"UNLINK", b"k", b""), key, "UNLINK of a wrong key")
        tap.is_(resp.ask(c, b"EXPIRE", b"k", b"0", *[b"lt"] * 60, b"xx"), b"-ERR syntax error\r\n",
                "options beyond the words that are kept")
        tap.is_(resp.ask(c, b"MGET", b"a", b"j", b"k", b"l"),
                b"*4\r\n$-1\r\n$-1\r\n$3\r\nold\r\n$-1\r\n", "nothing is changed")


def test_long_keys():
    """They are stored under a shorter key with the same start."""
    with Server(PORT) as s, connect(port_of(s)) as c:
        one, other = b"page:" + b"x" * 2000 + b"1", b"page:" + b"x" * 2000 + b"2"
        tap.is_(resp.ask(c, b"MSET", one, b"1", other, b"2"), b"+OK\r\n", "two long keys are set")
        tap.is_(resp.ask(c, b"MGET", one, other, one[:250]), b"*3\r\n$1\r\n1\r\n$1\r\n2\r\n$-1\r\n",
                "and stay apart")
        listed = resp.ask(c, b"KEYS", b"page:*").split(b"\r\n")[2::2]
        digest = hmac.digest(b"magpie key", one, "sha256")[:30]
        tap.ok(one[:209] + b"#" + base64.b64encode(digest) in listed, "the stored key is as "
               "documented", listed)
        tap.is_(resp.ask(c, b"DEL", *listed), b":2\r\n", "the listed keys can be deleted")


def test_pipeline_before_any_read():
    """The client reads only when it has written all, as redis-py does."""
    request = resp.encode(b"GETSET", b"k", bytes(10000))
    with Server(PORT) as s:
        with connect(port_of(s)) as c:
            c.send(request * 700)
            tap.is_(sum(len(resp.answer(c)) > 10000 for _ in range(700)), 699, "7 MB are answered")
        for cause, data in (("an error", request * 500 + b"*x\r\n" + request * 1500),
                            ("a lack of buffers", request * 5000)):
            with connect(port_of(s)) as c, contextlib.suppress(ConnectionError):
                c.send(data)  # a timeout fails the test
            tap.is_(said(port_of(s), b"QUIT\n"), b"+OK\r\n", cause + " leaves no client hanging")
        tap.ok(wait_until(lambda: "out of buffer memory" in s.stderr()), "the log says why")


def test_scripts_are_logged():
    """Libraries hide the error."""
    with Server(PORT) as s, connect(port_of(s)) as c:
        for _ in range(3):
            resp.ask(c, "EVALSHA", "0" * 40, "0")
        tap.ok(wait_until(lambda: "refused a script from client tcp:127." in s.stderr()), "with the "
               "client's address")
        resp.ask(c, "PING")
        tap.is_(s.stderr().count("DELIFEQ"), 1, "once")


def test_reset_logs_out():
    """The rest of a pipeline needs a login too."""
    with tempfile.NamedTemporaryFile("w") as users:
        print("app:secret", file=users, flush=True)
        with Server(PORT, "-Y", users.name) as s:
            tap.is_(said(port_of(s), b"AUTH app secret\nGET k\nRESET\nGET k\nRESET\n"
                         b"AUTH app secret\nGET k\nQUIT\n"),
                    b"+OK\r\n$-1\r\n+RESET\r\n-NOAUTH Authentication required.\r\n+RESET\r\n"
                    b"+OK\r\n$-1\r\n+OK\r\n", "RESET ends a login")


WRITES = [["SET", "k", "new"], ["MSET", "k", "new", "j", "new"], ["DEL", "k", "j"], ["INCR", "j"],
          ["DEL"] + ["k"] * 100, ["EXPIRE", "k", "0"], ["FLUSHDB"], ["FLUSHALL"], ["GET", "k"],
          ["MGET", "k", "j"], ["DBSIZE"], ["KEYS", "*"], ["SCAN", "0"]]
IGNORED_ERRORS = [  # what comes before the writes, what follows them, and the last reply
    (["MULTI"], ["DISCARD"], b"+OK"),
    (["multi", "eval x 0"], ["exec"], b"-EXECABORT"),
    (["WATCH k", "MULTI", "MULTI", "SELECT 0"], ["EXEC"], b"-EXECABORT"),
    (["SELECT 1"], ["SELECT 0"], b"+OK"),
    (["SELECT 15", "SELECT x", "NOSUCH", "HELLO 4", "MULTI", "SELECT 0", "DISCARD"], ["SELECT 0"],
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
        for i in range(5):
            began = time.monotonic()
            c.send(b"SET k%d v PX 300\r\nGET k%d\r\n" % (i, i))
            got = [resp.answer(c), resp.answer(c)]
            tap.ok(got == [b"+OK\r\n", b"$1\r\nv\r\n"] or time.monotonic() - began >= 0.3,
                   "it does not end before its time", got)
        tap.ok(wait_until(lambda: resp.ask(c, "EXISTS", "k0", "k4") == b":0\r\n"), "then it ends")
        tap.is_(resp.ask(c, "SET", "k", "v", "PXAT", "5"), b"+OK\r\n", "a time in the past")
        tap.is_(resp.ask(c, "MGET", "k"), b"*1\r\n$-1\r\n", "is over")


if __name__ == "__main__":
    program_exists()
    tap.run((test_limits, test_ignored_errors, test_web_page, test_half_closed, test_shared,
             test_expiry, test_long_keys, test_pipeline_before_any_read, test_scripts_are_logged,
             test_reset_logs_out))
