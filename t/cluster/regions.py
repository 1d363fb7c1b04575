#!/usr/bin/python3
"""Tests what travels between regions that work; t/scenarios/regions_faults.py has the faults."""

import base64
import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster, poll  # noqa: E402
from regions import POOLS, Regions  # noqa: E402
from server import exits, program_exists  # noqa: E402

FIELDS = b" v f c\r\n"


def record(conn, key, flags=b""):
    """The value of a key with its flags and cas, or None."""
    head = conn.ask(b"mg " + key + flags + FIELDS)
    return (head, conn.exact(int(head.split()[1]) + 2)) if head.startswith(b"VA") else None


def every_change_travels(r, eu, us):
    odd = base64.b64encode(b"session: \r\n" + b"\xff" * 239)
    eu.set(b"session:plain", b"x", flags=1 << 31, exptime=500)
    eu.set(b"session:long", os.urandom(300000))
    eu.set(b"session:count", b"1")
    eu.ask(b"incr session:count 6\r\n")
    eu.ask(b"ms session:cas 1 E77\r\nx\r\n")
    eu.ask(b"ms %s 1 bL\r\nx\r\n" % odd)
    for key in (b"session:deleted", b"session:ended", b"session:stale", b"session:kept"):
        eu.set(key, b"x", exptime=100)
    tap.ok(r.sync(), "in sync")
    for key in (b"session:plain", b"session:long", b"session:count", b"session:cas"):
        tap.ok(record(eu, key) and record(us, key) == record(eu, key), "%r is the same" % key)
    tap.ok(record(us, odd, b" bL"), "a binary key of the greatest length arrives")
    us.ask(b"delete session:deleted\r\n")
    us.ask(b"touch session:ended -1\r\n")
    us.ask(b"touch session:plain 9000\r\n")
    us.ask(b"touch session:kept 0\r\n")
    us.ask(b"md session:stale I\r\n")
    tap.ok(r.sync(), "in sync")
    tap.is_((eu.get(b"session:deleted"), eu.get(b"session:ended")), (None, None), "removals travel")
    tap.between(int(eu.ask(b"mg session:plain t\r\n")[4:]), 8900, 9001, "a touch travels")
    tap.is_(eu.ask(b"mg session:kept t\r\n"), b"HD t-1\r\n", "so does one that ends the expiry")
    tap.ok(b" X" in eu.ask(b"mg session:stale\r\n"), "and an invalidation")


def only_deletes_travel_and_are_repeated(r, eu, us):
    eu.set(b"own", b"eu")
    for key in (b"page", b"counter", b"local:lock", b"emptied"):
        us.set(key, b"1")
    tap.is_(eu.ask(b"incr counter 1\r\n"), b"NOT_FOUND\r\n", "a write misses")
    eu.ask(b"delete local:lock\r\n")
    eu.set(b"emptied", b"1")
    eu.ask(b"md emptied x\r\n")
    eu.ask(b"delete page\r\n")
    eu.set(b"page", b"from a lagging database")
    tap.ok(poll(lambda: us.get(b"page") is None), "the delete of an absent key arrives")
    us.set(b"page", b"from a lagging database")
    tap.ok(poll(lambda: us.get(b"page") is None and eu.get(b"page") is None),
           "both regions repeat it")
    tap.ok(r.sync(), "in sync")
    tap.is_(us.get(b"emptied"), None, "a delete that leaves an empty value travels too")
    tap.is_([us.get(key) for key in (b"own", b"counter", b"local:lock")], [None, b"1", b"1"],
            "values, failed writes and other pools do not travel")


def deletions_keep_to_the_pools_that_travel(r, eu, us):
    keys = (b"session:a1", b"session:b1", b"local:1", b"lo", b"page")
    for command, left in ((b"delete_prefix session:a", keys[1:]),
                          (b"delete_prefix l", keys[:3] + keys[4:]),
                          (b"delete_prefix s", keys[2:]), (b"flush_all", keys[2:3])):
        for key in keys:
            us.set(key, b"x")
        tap.ok(r.sync(), "in sync")
        eu.ask(command + b"\r\n")
        tap.ok(r.sync(), "in sync")
        kept = {key for key in keys if us.get(key)}
        # The pool default repeats the deletion before, which may or may not have happened yet.
        tap.is_(kept - {b"lo"}, set(left) - {b"lo"}, "%r leaves these" % command)
        tap.ok(b"lo" in left or b"lo" not in kept, "and not the key of the pool default")


def changes_travel():
    pools = POOLS.replace("lag=1s", "lag=1s repeat=everywhere")
    with Regions("eu", "us", pools=pools) as r, r["eu"].conn() as eu, r["us"].conn() as us:
        gaps = r.gaps()
        every_change_travels(r, eu, us)
        only_deletes_travel_and_are_repeated(r, eu, us)
        deletions_keep_to_the_pools_that_travel(r, eu, us)
        tap.is_(r.gaps(), gaps, "none of that has needed a comparison")


def standalone_node_refuses_regions():
    code, said = exits("--region=eu", "--regions=us=127.0.0.1:1")
    tap.ok(code != 0 and "needs a cluster" in said, "the setting", said)
    with Regions(wait=False) as r:
        r.set_pools("eu", POOLS)
        code, said = exits("--pools-file=" + r.path("eu.pools"))
    tap.ok(code != 0 and "needs a cluster" in said, "a pool that travels", said)


def login_has_no_rights_before_a_pool_travels():
    """The gateway and the second node have neither the setting region nor operators."""
    def may_write(server, user):
        admin, server.login = server.login, None
        with server.conn() as c:
            server.login = admin
            c.set(b"auth", user + b" secret")
            return c.ask(b"set key 0 0 1\r\nx\r\n") == b"STORED\r\n"

    with Regions(wait=False) as files:
        with open(files.path("users"), "w") as out:
            out.write("region:secret\nadmin:secret\n")
        with Cluster(2, auth_file=files.path("users"),
                     login=b"set auth 0 0 12\r\nadmin secret\r\n") as c, \
                c.gateway("-Y", files.path("users")) as gateway:
            tap.ok(poll(lambda: may_write(gateway, b"region")), "it is a plain user at first")
            with c.conn(0) as conn:
                tap.is_(conn.ask(b"config set region=eu\r\n"), b"OK\r\n", "one node gets a region")
            for name, s in ("that node", c.node(0)), ("another", c.node(1)), ("gateway", gateway):
                tap.ok(poll(lambda s=s: not may_write(s, b"region")), name + " refuses the login")
                tap.ok(may_write(s, b"admin"), "and no other")


if __name__ == "__main__":
    program_exists()
    tap.run([changes_travel, standalone_node_refuses_regions,
             login_has_no_rights_before_a_pool_travels])
