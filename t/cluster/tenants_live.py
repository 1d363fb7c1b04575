#!/usr/bin/python3
"""A tenant's flush empties only its pools, for good; and its rights follow the pools."""

import json
import os
import select
import signal
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import flashing  # noqa: E402
import tap  # noqa: E402
import tenants  # noqa: E402
import udp_client  # noqa: E402
from cluster import Cluster, Node, free_ports  # noqa: E402
from machines import Machines, read, records, store, write  # noqa: E402
from server import exits, wait_until  # noqa: E402
from tenants import DENIED, POOLS, User  # noqa: E402

SHOP = {**records(b"shop:", 30), **records(b"shop:secret:open:", 30)}
BANK = {**records(b"secret:", 30), **records(b"shop:secret:", 30), **records(b"news:", 30)}
REST = {**records(b"sho", 30), **records(b"x", 30)}
ALL = {**SHOP, **BANK, **REST}
OPTIONAL = "--require-login=no"


def gone(node):
    """Returns the keys of ALL that miss."""
    return {key for key, value in read(node, ALL).items() if value != ALL[key]}


def listed(node):
    """Returns the keys that the node itself has."""
    return node.once(b"lru_crawler mgdump hash\r\n").split()[2:-1:2]


def deletions_spare_other_pools():
    """Prefixes nest in both directions."""
    with tenants.files() as f, Node(0, *f.options, OPTIONAL) as node:
        for name, request, reply, keys in (
                ("shop", b"flush_all", b"OK", SHOP), ("bank", b"flush_all", b"OK", BANK),
                ("rest", b"flush_all", b"OK", REST), ("guest", b"flush_all", DENIED, {}),
                ("shop", b"delete_prefix s dry_run", b"FOUND 60\r", {}),
                ("shop", b"delete_prefix shop:", b"DELETED 60\r", SHOP),
                ("rest", b"delete_prefix s", b"DELETED 30\r", records(b"sho", 30)),
                ("admin", b"flush_all", b"OK", ALL)):
            write(node, ALL)
            said = User(node, name).say(request + b"\r\n")
            tap.is_((said[:len(reply)], gone(node)), (reply, set(keys)), f"{name}: {request}")
        tap.is_(User(node, "shop").say(b"flush_all\r\n" * 1000), b"OK\r\n" * 1000, "a loop")
        node.once(b"config set flush_enabled=no\r\n")
        tap.is_(User(node, "shop").say(b"flush_all\r\n"), b"CLIENT_ERROR flush_all not allowed\r\n",
                "flush_enabled applies")


def deletions_remove_a_counter_that_is_in_use():
    with tenants.files() as f, Cluster(2, "-t", "4", **f.settings) as c:
        c.agree()
        with User(c.node(0), "shop").conn() as conn, User(c.node(1), "shop").conn() as busy:
            keys = records(b"shop:", 20)
            burst = b"".join(b"incr %s 1 noreply\r\n" % key for key in keys) * 10 + b"mn\r\n"
            for request in b"flush_all", b"delete_prefix shop:", b"delete_prefix shop: no_count":
                kept = 0
                for _ in range(10):
                    for key in keys:
                        conn.set(key, b"7")
                    conn.send(request + b"\r\n")
                    while not select.select([conn.sock], [], [], 0)[0]:
                        busy.ask(burst)
                    kept += not conn.line().startswith((b"OK", b"DELETED"))
                    kept += sum(conn.get(key) is not None for key in keys)
                tap.is_(kept, 0, request.decode())


def delayed_flush_survives_a_crash():
    """It also removes what is written during the delay."""
    with tenants.files() as f:
        options = *f.options, OPTIONAL, f"--data-dir={f.folder}/data", "--fsync=always"
        node = Node(0, *options)
        try:
            said = [User(node, name).say(b"flush_all %d\r\n" % delay)
                    for name, delay in (("bank", 1000), ("shop", 3))]
            store(node, ALL)
        finally:
            node.kill()
        with Node(0, *options) as node, node.conn() as conn:
            conn.wait_seconds(4)
            tap.is_(said, [b"OK\r\n"] * 2, "both are accepted")
            tap.ok(wait_until(lambda: gone(node) == set(SHOP)), "only one is due", gone(node))
            store(node, SHOP)
            tap.is_(gone(node), set(), "later writes stay")


def flush_holds_on_flash():
    """After a crash and after a stop."""
    for end in signal.SIGKILL, signal.SIGTERM:
        with tenants.files("a prefix=flash: users=shop\nb prefix=flash:1 prefix=flash:3\n") as f:
            options = *f.options, OPTIONAL, "-m", 8, "-o", f"ext_path={f.folder}/flash:64m"
            node = Node(0, *options)
            try:
                with node.conn() as conn:
                    flashing.fill(conn, 200)
                tap.is_(User(node, "shop").say(b"flush_all\r\n"), b"OK\r\n", "the flush")
            finally:
                node.stop(end)
            with Node(0, *options) as node:
                tap.ok(wait_until(lambda n=node: n.ctl("keys", "flash:")[0] == 0), "others return")
                tap.is_(User(node, "shop").say(b"lru_crawler mgdump hash\r\n"), b"OK\r\nEN\r\n",
                        "its own do not")


def absent_node_brings_nothing_back():
    """The tenant has 900 prefixes, and the pools are gone at the last start."""
    many = {b"p%d:" % n: b"first" for n in range(900)}
    line = "many users=shop" + "".join(" prefix=" + key.decode() for key in many)
    with tenants.files(POOLS + line) as f, Machines(3, disks=True, fsync="always",
                                                    rereplicate_after="9m", **f.settings) as c:
        c.synced()
        store(c.node(0), {**ALL, **many})
        c.synced()
        c.leave(2)
        c.agree()
        for name in "shop", "rest":
            c.until(lambda n=name: User(c.node(0), n).say(b"flush_all\r\n") == b"OK\r\n", "a flush")
        want = {**dict.fromkeys((*ALL, *many)), **BANK, **store(c.node(1), records(b"shop:n", 30))}
        c.restart(2)
        c.synced()
        c.expect(want, "only the earlier keys of both are gone")
        tap.ok(wait_until(lambda: all(want.get(key, 1) for key in listed(c.node(2)))),
               "so are their copies")
        c.power_off()
        f.change("")
        for index in range(3):
            c.restart(index)
        c.synced()
        c.expect(want, "also after a crash of all nodes")


def open_connections_follow_the_pools():
    """So do a watcher and a value that is half sent."""
    with tenants.files() as f, Node(0, *f.options, OPTIONAL) as node:
        admin = User(node, "admin")
        with admin.conn() as conn, admin.conn() as upload, admin.conn() as watcher:
            conn.set(b"secret:1", b"7")
            watcher.ask(b"watch mutations\r\n")
            upload.send(b"set secret:1 0 0 200000\r\n" + b"8" * 100000)
            f.change(POOLS + "own prefix=own: users=admin\n", node)
            tap.ok(wait_until(lambda: conn.ask(b"mg secret:1\r\n").startswith(DENIED)), "a tenant")
            tap.ok(upload.ask(b"8" * 100000 + b"\r\n").startswith(DENIED), "its upload is refused")
            write(node, {b"secret:2": b"7", b"own:1": b"7"})
            tap.ok(b"key=own" in watcher.line(), "its watcher sees only its keys")
            f.change(POOLS, node)
            tap.ok(wait_until(lambda: b"no pool names" in conn.ask(b"mg own:1\r\n")),
                   "without its last pool, it has no rights")
            f.change(POOLS.replace("users=bank,both", "users=bank,both,admin"), node)
            tap.ok(wait_until(lambda: conn.ask(b"mg secret:1\r\n") == b"HD\r\n"), "it gets another")
            tap.is_(upload.get(b"secret:1"), b"7", "the key has its old value")
        tap.ok(node.logs("clients without a login have all rights"), "optional logins are logged")


def tenant_has_no_further_rights_while_it_comes_or_goes():
    """The other node never gets the new pools, so they do not come into force."""
    with tenants.files() as f, tenants.files() as old, Cluster(1, **f.settings) as c:
        c.add(**old.settings)
        c.agree()
        node, users = c.node(0), f.users.read_text()
        f.users.write_text(users + "new:pw\n")
        f.change(POOLS + "new prefix=new: users=new\n", node)
        tap.ok(node.logs("asks for pools_file"), "one node has a new tenant")
        with User(node, "new").conn() as conn, User(node, "new").conn() as idle:
            tap.ok(conn.ask(b"mg secret:1\r\n").startswith(DENIED), "it reaches no other pool")
            tap.is_(conn.ask(b"mg new:1\r\n"), b"EN\r\n", "but its own")
            f.users.write_text(users.replace("guest:pw\n", "new:pw\n"))
            f.change(POOLS + "new prefix=newer: users=new\n", node)
            tap.ok(wait_until(lambda: conn.ask(b"mg newer:1\r\n") == b"EN\r\n"),
                   "a revoked login blocks no change")
            f.change("", node)
            tap.ok(node.logs("all tenants would lose their rights"), "an empty file is refused")
            f.change(POOLS, node)
            tap.ok(wait_until(lambda: b"no pool names" in conn.ask(b"mg secret:1\r\n")),
                   "the connection of a removed tenant has no rights")
            tap.ok(b"no pool names" in idle.ask(b"mg secret:1\r\n"), "nor has one that was idle")


def refusals_are_counted_and_logged():
    """The log has few lines, and no raw bytes."""
    with tenants.files() as f, Node(0, *f.options, OPTIONAL) as node, node.conn() as admin:
        with User(node, "shop").conn() as conn:
            for _ in range(300):
                conn.ask(b"get shop:1 secret:\x1b[2J\r\n")
        tap.is_(admin.stats(b"metrics")["tenant_refusals_total"], "300", "the metric")
        tap.is_(admin.stats(b"pools")["bank:refusals"], "300", "the pool of the key")
        tap.ok(node.logs(r'pool="bank" key="secret:\x1b[2J"'), "the log", node.stderr())
        tap.between(node.stderr().count("command refused"), 1, 150, "its rate")
        tap.is_(admin.ask(b"act_as shop\r\n"), b"ERROR\r\n", "act_as is not for clients")


def gateway_fails_closed():
    """It has no cluster at first, and then one that does not name its tenant."""
    tap.ok("gateway" in exits("--tenant=shop")[1], "only a gateway takes the setting")
    with tenants.files("a prefix=a\n") as f, Cluster(1, **f.settings) as c:
        udp = free_ports(1)[0]
        c.leave(0)
        with c.gateway("--tenant=shop", "--http=127.0.0.1:0", "-U", udp) as gateway, \
                tenants.files() as own, c.gateway(own.options[1]) as other:
            tap.is_(gateway.once(b"get shop:1\r\n"), b"END\r\n", "without a state, a get misses")
            said = User(other, "shop").say(b"flush_all\r\nverbosity 1\r\nget a\r\n")
            tap.ok(said.count(b"access denied until") == 2 and said.endswith(b"\r\nEND\r\n"),
                   "a login cannot flush or change a setting, and misses", said)
            c.restart(0)
            tap.ok(gateway.logs("no pool names the tenant shop"), "the log")
            tap.is_(gateway.once(b"get a\r\nflush_all\r\n").count(b"no pool names"), 2, "the error")
            tap.is_([User(gateway).http("GET", path)[0] for path in ("/get/a", "/metrics")],
                    [503, 200], "HTTP")
            f.change(POOLS.replace("users=shop", "near=1h users=shop"), c.node(0))
            tap.ok(wait_until(lambda: write(gateway, ALL) == SHOP), "it serves once it is named")
            tap.ok("tenant has 2 pools" in gateway.ctl("pools")[1], "magpiectl asks no node")
            tap.is_(json.loads(gateway.ctl("pools", "--json")[1])["pools"][0],
                    {"name": "news", "options": "prefix=news:"}, "and invents no figures")
            store(c.node(0), ALL)
            tap.is_([read(gateway, SHOP) for _ in range(4)], [SHOP] * 4, "it keeps copies")
            client = udp_client.Udp(udp)
            tap.ok(client.ask(b"get secret:-1\r\n", b"\r\n").startswith(DENIED), "UDP is refused")
            tap.is_((client.ask(b"flush_all\r\n", b"\r\n"), gone(c.node(0))),
                    (b"OK\r\n", set(SHOP)), "a flush by UDP")
            tap.is_(read(gateway, SHOP), dict.fromkeys(SHOP), "that ends the copies")
            tap.ok(wait_until(lambda: User(other, "rest").say(b"get news:\r\n").startswith(
                DENIED + b":")), "the other gateway has the pools")
            f.users.write_text("admin:pw\n")
            f.change("a prefix=a\n", c.node(0))
            tap.ok(other.logs("the login rest has no rights"), "and reports its former tenants")


if __name__ == "__main__":
    tap.run([deletions_spare_other_pools, deletions_remove_a_counter_that_is_in_use,
             delayed_flush_survives_a_crash, flush_holds_on_flash,
             absent_node_brings_nothing_back, open_connections_follow_the_pools,
             tenant_has_no_further_rights_while_it_comes_or_goes,
             refusals_are_counted_and_logged, gateway_fails_closed])
