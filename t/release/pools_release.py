#!/usr/bin/python3
"""The pools of a release keep their meaning: in a file, in a data directory and in an upgrade."""

import base64
import os
import pathlib
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import releases  # noqa: E402
import tap  # noqa: E402
import tenants  # noqa: E402
from changes import roll, sync  # noqa: E402
from cluster import Cluster, Node, poll  # noqa: E402
from explaining import explain  # noqa: E402
from machines import Load, Verifier, read, records, store, write  # noqa: E402
from resp import PORT  # noqa: E402
from server import PROGRAM, program_exists  # noqa: E402
from tenants import User  # noqa: E402

POOLS = pathlib.Path(releases.SOURCE, "t/data/format-1.pools").read_bytes().decode()
LATER_POOLS = pathlib.Path(releases.SOURCE, "t/data/format-2.pools").read_bytes().decode()
OLD = {version: releases.magpied(commit) for version, commit in releases.since("0.4.0").items()}
# A key, its pool, the tenants that may write it, and those that may only read it.
KEYS = [(b"shop", "default", "rest", "guest"),
        (b"shop:k", "shop", "shop both", ""),
        (b"loadk", "shop", "shop both", ""),
        (b"shop:lock:k", "locks", "shop", "both"),
        (b"shop:bare:k", "bare", "", ""),
        (b"bank:k", "bank", "bank both", ""),
        (b"news:k", "news", "bank", "shop guest rest"),
        (b"a bk", "Odd_1.b-c", "guest", ""),
        (b"%,*\xffk", "Odd_1.b-c", "guest", ""),
        (b"x#y=zk", "Odd_1.b-c", "guest", "")]


def wrong_rights(client, name):
    """Returns the commands that a user's client may run but should not, and the reverse."""
    wrong = []
    with client.conn() as conn:
        for key, _, writers, readers in KEYS:
            for command, allowed in (b"md", writers), (b"mg", f"{writers} {readers}"):
                reply = conn.ask(b"%s %s b\r\n" % (command, base64.b64encode(key)))
                may = name in ("admin", *allowed.split())
                if not reply.startswith((b"NF", b"EN") if may else tenants.DENIED):
                    wrong.append((name, command, key, reply))
    return wrong


def shares(server):
    """The options of each pool, and on a node the bytes that follow from them."""
    with server.conn() as conn:
        return {name: value for name, value in conn.stats(b"pools").items() if name.endswith(
            (":options", ":reserve_bytes", ":reserve_memory_bytes", ":max_bytes", ":reserve_cut"))}


def check(node, before, what):
    """Checks a node's shares against the earlier ones, and its pools and rights against KEYS."""
    tap.ok(before and poll(lambda: shares(node) == before), f"{what}: options and shares",
           sorted(shares(node).items() ^ before.items()))
    with node.conn() as conn:
        tap.is_([explain(conn, key).get("pool") for key, *_ in KEYS], [row[1] for row in KEYS],
                "each key is in its pool")
    tap.is_([row for name in tenants.USERS for row in wrong_rights(User(node, name), name)], [],
            "each user has its rights")


def fill(c):
    """Stores keys in pools of each level. Returns those that the shop may read, and the others."""
    c.serves()
    sync(c)
    return [store(c.node(0), {key: key for prefix in prefixes for key in records(prefix, 100)})
            for prefixes in ((b"shop:", b"shop:lock:", b"news:"), (b"bank:", b"other"))]


def file_keeps_its_meaning():
    for version, program in OLD.items():
        with tenants.files(POOLS) as f:
            args = *f.options, "--require-login=no"
            with Node(0, *args, program=program) as old, Node(0, *args) as new:
                check(new, shares(old), f"the file of {version}")


def options_of_refill_and_regions_keep_their_meaning():
    """After the restart, the nodes ask for different pools. So only the saved ones can apply."""
    for version in releases.since("0.5.0"):
        with tenants.files(LATER_POOLS) as f, Cluster(1, **f.settings) as new, \
                Cluster(2, "-t", "1", program=OLD[version], data_dir=f"{f.folder}/data%d",
                        **f.settings) as c:
            def options(node):
                return {name: row for name, row in shares(node).items() if name.endswith("options")}

            sync(c)
            sync(new)
            before = options(c.node(0))
            tap.ok(all(word in str(before) for word in ("refill=", "regions=", "lag=")),
                   f"{version} shows the options", before)
            tap.is_(options(new.node(0)), before, "this build reads the same from the file")
            tap.is_(c.end(), "", "all nodes end")
            c.more["program"] = PROGRAM
            f.change(LATER_POOLS + "further prefix=further\n")
            for index in range(2):
                c.restart(index, pools_file=None if index else f.pools)
            c.agree()
            sync(c)
            tap.is_([options(node) for node in c.running()], [before] * 2, "and from its disks")


def saved_pools_stay_in_force():
    """After the restart, the nodes ask for different pools. So only the saved ones can apply."""
    for version, program in OLD.items():
        for end in Cluster.end, Cluster.power_off:
            with tenants.files("first prefix=first:\n") as f, \
                    Cluster(3, "-t", "2", program=program, data_dir=f"{f.folder}/data%d",
                            fsync="always", **f.settings) as c:
                f.change(POOLS, *c.running())
                tap.ok(poll(lambda: all("shop:options" in shares(node) for node in c.running())),
                       f"the nodes of {version} agree on new pools")
                values = {key: value for part in fill(c) for key, value in part.items()}
                before = [shares(node) for node in c.running()]
                problem = end(c)
                tap.ok(not problem, "all nodes end", problem)
                c.more["program"] = PROGRAM
                f.change(POOLS + "\nfurther prefix=further\n")
                for index in range(3):
                    c.restart(index, pools_file=None if index else f.pools)
                c.agree()
                sync(c)
                for node in c.running():
                    check(node, before[node.index], f"saved by {version} before {end.__name__}")
                tap.ok(read(c.node(0), values) == values, "all keys are there")


def upgrade_under_load(c, gateways):
    """The gateways act as the tenant shop. Its prefix "load" covers the keys of Verifier."""
    of_shop, others = fill(c)
    before = [shares(node) for node in c.running()]
    tap.ok(poll(lambda: all(read(g, of_shop) == of_shop for g in gateways)), "the gateways serve")
    wrong = []
    c.more["program"] = PROGRAM
    for index in range(3):
        with Verifier(gateways[index % 2], of_shop), \
                Load(lambda _: wrong.extend(r for g in gateways for r in wrong_rights(g, "shop"))):
            roll(c, [index])
        tap.is_(wrong[:5], [], "the gateways keep the shop's rights meanwhile")
        for node in c.running():
            check(node, before[node.index], f"node {node.index}, with {index + 1} upgraded")
            tap.is_({value for name, value in node.cluster().items() if name.endswith(":asks")},
                    {"-"}, "all members ask for the pools in force")
        tap.is_(shares(gateways[1]), shares(gateways[0]), "both gateways have the same pools")
        # Node 1 is of the release in the first round, and of this build afterwards.
        flushed = store(c.node(0), records(b"x#y=z", 50))
        tap.is_(User(c.node(1), "guest").say(b"flush_all\r\n"), b"OK\r\n", "a tenant flushes")
        wanted = {**of_shop, **others, **dict.fromkeys(flushed)}
        tap.ok(all(read(node, wanted) == wanted for node in c.running()), "only its keys are gone")


def upgrade_keeps_keys_shares_and_rights():
    for program in OLD.values():
        with tenants.files(POOLS) as f, \
                Cluster(3, "-t", "2", program=program, replicas=3, **f.settings) as c, \
                c.gateway("--tenant=shop", program=program) as old, \
                c.gateway("--tenant=shop") as new:
            upgrade_under_load(c, [old, new])


def key_prefix_needs_nothing_of_the_nodes():
    values = {b"k": b"1", b"k" * 250: b"2"}
    for program in OLD.values():
        with Cluster(2, "-t", "1", program=program) as c, \
                c.gateway("--key-prefix=a:") as a, c.gateway("--key-prefix=b:", PORT) as b:
            for gateway in a, b:
                assert poll(lambda g=gateway: len(write(g, records(b"ready", 30))) == 30)
                store(gateway, values)
            tap.is_(User(b).redis(b"MULTI", b"INCR n", b"INCR n", b"EXEC")[3],
                    b"*2\r\n:1\r\n:2\r\n", "a transaction")
            tap.is_((a.once(b"flush_all\r\n"), read(a, values), read(b, values)),
                    (b"OK\r\n", dict.fromkeys(values), values), "a flush of one prefix")


def older_gateway_misses_at_once_in_a_pool_with_refill():
    with tempfile.NamedTemporaryFile("w") as pools:
        print("pages prefix=page: refill=800ms near=60s", file=pools, flush=True)
        for program in OLD.values():
            with Cluster(1, pools_file=pools.name) as c, c.gateway(program=program) as old:
                assert poll(lambda g=old: len(write(g, records(b"ready", 30))) == 30)
                with c.node(0).clock_paused():
                    tap.is_([server.once(b"get page:1\r\n") for server in (c.node(0), old)],
                            [b"END\r\n"] * 2, "its read does not wait")
                store(old, {b"page:1": b"x"})
                tap.ok(poll(lambda g=old: read(g, [b"page:1"]) == {b"page:1": b"x"} and
                            g.figure("near_hits") > 0), "it keeps the pool's other options")


def claim_at_an_older_primary_ends_with_its_connection():
    with tempfile.NamedTemporaryFile("w") as pools:
        print("pages prefix=page: refill=800ms", file=pools, flush=True)
        with Cluster(1, pools_file=pools.name, program=OLD["0.5.0"]) as c, \
                c.gateway("-t", "1") as gateway:
            def waits():
                return int(stats_of(c.node(0))["pages:refill_in_vain"])

            def stats_of(node):
                with node.conn() as conn:
                    return conn.stats(b"pools")

            def is_barred():
                """Two readers overlap, and the first one closes."""
                with gateway.conn() as second:
                    with gateway.conn() as first:
                        first.get(b"page:hot")
                        before = gateway.figure("forwarded")
                        second.send(b"get page:hot\r\n")
                        assert poll(lambda: gateway.figure("forwarded") > before)
                    second.line()
                return waits() > 0

            assert poll(lambda: len(write(gateway, records(b"ready", 30))) == 30)
            tap.is_([gateway.once(b"get page:flag\r\n") for _ in range(3)], [b"END\r\n"] * 3,
                    "three requests in turn")
            tap.is_(waits(), 0, "none waits in vain")
            tap.ok(poll(is_barred), "the claim on a hot flag runs out, which ends the waits")


if __name__ == "__main__":
    program_exists()
    tap.run([file_keeps_its_meaning, options_of_refill_and_regions_keep_their_meaning,
             saved_pools_stay_in_force, upgrade_keeps_keys_shares_and_rights,
             key_prefix_needs_nothing_of_the_nodes,
             older_gateway_misses_at_once_in_a_pool_with_refill,
             claim_at_an_older_primary_ends_with_its_connection])
