#!/usr/bin/python3
"""magpie-bench on a redis-server."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import redis_server  # noqa: E402
import tap  # noqa: E402
from benching import QUICK, bench, figures  # noqa: E402
from server import program_exists  # noqa: E402


def redis():
    """The protocol that is not memcached's, on the server that it is made for."""
    if not redis_server.PROGRAM:
        tap.skip("a load on Redis", "redis-server is not installed")
        return
    with redis_server.Redis() as s:
        got = figures(s.port, "--protocol", "resp", "--threads", "2", "--keys", "500", "--counters",
                      "3", "--value-size", "0-3000", "--key-size", "5-60", "--depth", "4", "--mix",
                      "get=60,set=20,delete=10,incr=10", "--set-on-miss", "--ttl", "0-1",
                      "--zipf", "0.9", "--verify", *QUICK)
        tap.ok(all(got[kind] > 0 for kind in
                   ("gets", "sets", "deletes", "incrs", "filled", "get_hits")) and
               0 < got["delete_hits"] < got["deletes"] and got["incr_hits"] == got["incrs"],
               "a load on Redis", got)
        tap.is_((got["errors"], got["wrong"]), (0, 0), "nothing is wrong there")
        s.ask("CONFIG SET maxmemory 1")
        code, out, err = bench(s.port, "--protocol", "resp", "--no-prefill", "--gets", "0", *QUICK)
        tap.ok(code == 1 and "the first: an error: \"OOM " in out, "its errors are told",
               (code, out, err))


if __name__ == "__main__":
    program_exists()
    tap.run([redis])
