#!/usr/bin/python3
"""A session of redis-py."""

import sys

try:
    import redis
except ImportError:
    sys.exit(77)

HOST, PORT = sys.argv[1], int(sys.argv[2])


def check(got, want, name):
    """One line of the report."""
    print("ok " + name if got == want else "not ok %s - got %.200r, want %.200r" % (name, got,
                                                                                    want))


def raised(function, *args, **more):
    """The name and text of what function raises."""
    try:
        return function(*args, **more)
    except redis.RedisError as error:
        return "%s: %s" % (type(error).__name__, error)


r = redis.Redis(HOST, PORT, client_name="session")
check(r.client_getname(), "session", "a name")
check(r.ping(), True, "ping")
check((r.set("k", "v", ex=100), r.get("k"), 98 <= r.ttl("k") <= 101), (True, b"v", True), "set, get, ttl")
check((r.set("k", "w", nx=True), r.set("none", "w", xx=True)), (None, None), "nx and xx")
check((r.set("k", "w", keepttl=True, get=True), r.ttl("k") > 90), (b"v", True), "keepttl and get")
check((r.setex("e", 100, "x"), r.psetex("e", 100000, "x"), r.setnx("e", "y")), (True, True, False),
      "setex, psetex, setnx")
check((r.incr("n"), r.incr("n", 5), r.decr("n", 10), r.get("n")), (1, 6, -4, b"-4"), "counters")
check((r.append("k", "!"), r.strlen("k")), (2, 2), "append and strlen")
check((r.mset({"a": 1, "b": 2}), r.mget("a", "x", "b")), (True, [b"1", None, b"2"]), "mset, mget")
check((r.exists("a", "b", "x", "a"), r.delete("a", "b", "x"), r.unlink("a")), (3, 2, 0),
      "exists, delete, unlink")
check((r.expire("k", 50), r.persist("k"), r.ttl("k"), r.ttl("x")), (True, True, -1, -2),
      "expire and persist")
for size in (0, 1, 4096, 8192, 50000, 1000000):
    r.set("s", b"v" * size)
    check(r.get("s"), b"v" * size, "a value of %d bytes" % size)
pipe = r.pipeline(transaction=False)
for i in range(500):
    pipe.set("p%d" % i, i).get("p%d" % i)
check(pipe.execute(), [x for i in range(500) for x in (True, b"%d" % i)], "a pipeline")
check(raised(r.incr, "s"), "ResponseError: value is not an integer or out of range", "an error")
check(r.pipeline().set("a", 1).incr("a").get("a").execute(), [True, 2, b"2"], "multi and exec")
check(raised(r.pipeline().watch, "a").split(":")[0], "ResponseError", "no watch")
check((len(r.keys("p*")), len(set(r.scan_iter("p*")))), (500, 500), "keys and scan")
check(r.info()["redis_mode"], "standalone", "info")
check(r.config_get("save"), {"save": ""}, "config get")
check("get" in r.command(), True, "command")
check((r.flushall(), r.get("k")), (True, None), "flushall")
