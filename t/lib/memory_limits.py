"""Starts nodes under a limit on their memory, and checks how they size their cache."""

import tap
from cgroup import MIB
from server import NotStarted, Server, wait_until


def refusal(*args, under):
    """What a node says that does not start."""
    try:
        with Server(*args, under=under):
            return "it started"
    except NotStarted as error:
        return str(error)


def auto_fits_and_more_warns(under, name, most, too_much):
    """A full cache of the size of auto works within the limit."""
    with Server("-m", "auto", under=under) as s, s.conn() as c:
        limit = int(c.stats()["limit_maxbytes"]) // MIB
        tap.between(limit, most // 4, most, "auto follows " + name)
        stored = {c.set(b"k%d" % i, bytes(500000)) for i in range(3 * limit)}
        tap.is_((stored, s.stderr()), ({b"STORED\r\n"}, ""), "it fills without a complaint")
    with Server("-m", too_much, under=under) as s:
        tap.ok(wait_until(lambda: "memory_limit (-m)" in s.stderr() and name in s.stderr()),
               "-m %d warns, and names both" % too_much, s.stderr())
