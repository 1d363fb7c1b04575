#!/usr/bin/python3
"""Without the setting operators, a login that is not known as a tenant can repair a process that
lacks its cluster. It can do nothing else there."""

import json
import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
import tenants  # noqa: E402
import web  # noqa: E402
from cluster import Node, free_ports, poll  # noqa: E402
from rights_site import ALL, Site, connect, rights, rights_of, users, writes  # noqa: E402

SHOP, BLOG = "shop prefix=shop: users=shop\n", "blog prefix=blog: users=blog\n"
USERS = users("root", "shop", "blog")
OK = b"OK\r\n"
NO_REPAIRS = (
    b"config set operators=blog",
    b"config set verbosity=0 operators=blog",
    b"config set memory_limit=2m",
    b"config set cluster_encrypt=accept",
    b"config spread verbosity=0",
    b"cluster join file:/dev/null",
    b"cluster keys list",
    b"cluster drain",
    b"cache_memlimit 2",
    b"stats reset",
    b"watch rawcmds",
)


def lost(files, *args, **more):
    """Starts a process with a seed that does not exist."""
    seed = f"--join=127.0.0.1:{free_ports(1)[0]}"
    options = f"--auth-file={files.users}", seed, "--gossip-profile=local", "-t1"
    return Node(0, *options, *args, **more)


def says(server, name, request):
    with connect(server, name) as conn:
        return conn.ask(request + b"\r\n")


def repairs(server, name):
    return says(server, name, b"config set verbosity=0") == OK


def check_only_repairs(server, name):
    admitted = [r for r in NO_REPAIRS if b"access denied" not in says(server, name, r)]
    tap.is_(admitted, [], "all other changes are refused")


def unknown_login_repairs_a_gateway_and_gains_nothing():
    with Site(USERS, SHOP + BLOG, count=1) as s, tenants.files() as f:
        f.users.write_text(USERS)
        with lost(f, "--weight=0") as gateway, connect(gateway, "blog") as blog:
            code, said = gateway.ctl("--user=root", "config", "set", "verbosity=0")
            tap.ok(code == 0 and "magpiectl:" not in said, "magpiectl changes a setting", said)
            check_only_repairs(gateway, "blog")
            seeds = b"config set join=" + s.cluster.seeds(None).encode()
            tap.is_(says(gateway, "root", seeds), OK, "the seeds are corrected")
            tap.ok(poll(lambda: rights(gateway, "root") == ALL), "the operator has all rights")
            tap.is_(rights_of(blog), writes(b"blog:k"), "the tenant has only its own")
            tap.ok(b"denied" in blog.ask(seeds + b"\r\n"), "and can no longer repair")


def unknown_login_repairs_a_node_and_reads_no_key_of_a_tenant():
    with Site(USERS, SHOP, count=1) as s, tenants.files(SHOP) as f:
        f.users.write_text(USERS)
        with lost(f, f"--pools-file={f.pools}") as node, connect(node, "root") as root:
            tap.ok(poll(lambda: root.set(b"page", b"1") == b"STORED\r\n"), "it writes other keys")
            tap.ok(("r", b"shop:k") in rights(node, "shop"), "the tenant has a key")
            said = root.ask(b"get page shop:k\r\n", b"END\r\n")
            tap.is_(said, b"VALUE page 0 1\r\n1\r\nEND\r\n", "that key misses for the login")
            said = root.ask(b"lru_crawler metadump all\r\n", b"END\r\n")
            tap.ok(b"shop" not in said, "and is not listed", said)
            said = root.set(b"shop:k", b"y"), says(node, "shop", b"mg shop:k v s")
            tap.ok(b"ERROR" in said[0] and said[1].startswith(b"VA 1"), "nor written", said)
            check_only_repairs(node, "root")
            join = b"cluster join " + s.cluster.seeds(None).encode()
            tap.ok(b"denied" in says(node, "shop", join), "the tenant cannot repair")
            tap.is_(says(node, "root", join), OK, "the other login can")
            tap.ok(poll(lambda: rights(node, "root") == ALL), "and has all rights in the cluster")


def unknown_login_gains_nothing_by_making_a_node_its_own_seed():
    with tenants.files(SHOP) as f:
        f.users.write_text(USERS)
        port = free_ports(1)[0]
        with lost(f, f"--pools-file={f.pools}", f"--cluster-port={port}") as node:
            tap.ok(poll(lambda: repairs(node, "blog")), "it may repair")
            tap.is_(says(node, "blog", b"config set join=127.0.0.1:%d" % port), OK, "the seeds")
            tap.ok(poll(lambda: node.ctl("--user=shop", "sync-status")[0] == 0), "it is a cluster")
            check_only_repairs(node, "blog")


def early_command_costs_the_administrator_no_right():
    with tenants.files(SHOP) as f:
        f.users.write_text(USERS)
        own, absent = free_ports(2)
        seeds = f"--join=127.0.0.1:{own},127.0.0.1:{absent}"
        with lost(f, f"--pools-file={f.pools}", f"--cluster-port={own}", seeds) as node:
            tap.ok(poll(lambda: repairs(node, "root")), "a start script changes a setting")
            tap.ok(poll(lambda: says(node, "root", b"flush_all") == OK), "all rights follow")


def tenant_keeps_nothing_from_an_isolated_node_without_pools():
    with Site(USERS, SHOP + BLOG, count=1) as s, tenants.files() as f:
        f.users.write_text(USERS)
        port = free_ports(1)[0]
        keys = [b"blog:%d" % number for number in range(50)]
        with lost(f, f"--cluster-port={port}") as node, connect(node, "shop") as shop:
            tap.ok(poll(lambda: all(shop.set(key, b"x") == b"STORED\r\n" for key in keys)),
                   "the node serves every login")
            claim = b"config set operators=shop"
            tap.ok(b"not met its cluster" in says(node, "shop", claim), "but makes no operator")
            tap.is_(says(node, "shop", b"config set join=127.0.0.1:%d" % port), OK, "its own seed")
            tap.ok(poll(lambda: node.ctl("--user=shop", "sync-status")[0] == 0), "it is a cluster")
            tap.ok(b"not met its cluster" in says(node, "shop", claim), "nor then")
            says(node, "shop", b"cluster join " + s.cluster.seeds(None).encode())
            tap.ok(poll(lambda: "2 nodes" in node.ctl("--user=root", "sync-status")[1]
                        and node.ctl("--user=root", "sync-status")[0] == 0), "it joins")
            for server in node, s.server(0):
                found = [key for key in keys if says(server, "blog", b"mg " + key) != b"EN\r\n"]
                tap.is_(found, [], "the foreign keys miss")


def node_without_pools_founds_no_cluster_without_them():
    """The node with the lowest id founds the cluster, so each of two ids gets its turn. The node
    without pools starts last: it would go on alone if the other were slow to start."""
    with tenants.files(SHOP) as f:
        f.users.write_text(USERS)
        for first, second in "ab", "ba":
            ports = free_ports(2)
            options = "--operators=root", "--join=" + ",".join(f"127.0.0.1:{p}" for p in ports)
            with (lost(f, *options, f"--cluster-port={ports[1]}", f"--node-id={second}",
                       f"--pools-file={f.pools}") as other,
                  lost(f, *options, f"--cluster-port={ports[0]}", f"--node-id={first}") as bare):
                for node in bare, other:
                    tap.ok(poll(lambda n=node: ("w", b"shop:k") in rights(n, "shop")),
                           "the tenant is served")


def unknown_login_repairs_a_node_over_http():
    with Site(USERS, SHOP, count=1) as s, tenants.files(SHOP) as f:
        f.users.write_text(USERS)
        with lost(f, f"--pools-file={f.pools}", "--http=127.0.0.1:0") as node:
            tap.ok(poll(lambda: ("r", b"shop:k") in rights(node, "shop")), "the tenant has a key")

            def status(name, method, path, body=None):
                headers = {"Content-Type": "application/json", **tenants.User(node, name).headers}
                return web.ask(node, method, path, body, headers)[0]

            place = json.dumps({"place": s.cluster.seeds(None)})
            tap.is_(status("shop", "POST", "/cluster/join", place), 403, "it cannot repair")
            codes = status("root", "POST", "/cluster/drain"), status("root", "GET", "/get/shop:k")
            tap.ok(min(codes) >= 400, "the other login cannot drain, or read that key", codes)
            tap.is_(status("root", "POST", "/cluster/join", place), 202, "but it can join")
            tap.ok(poll(lambda: rights(node, "root") == ALL), "the node finds its cluster")


def former_tenant_cannot_repair_after_a_restart():
    with tenants.files(SHOP + BLOG) as f:
        f.users.write_text(USERS)
        options = f"--pools-file={f.pools}", f"--data-dir={f.folder}/data", "--node-id=n"
        for pools in SHOP + BLOG, SHOP, "":
            f.change(pools)
            with lost(f, *options) as node:
                tap.ok(poll(lambda n=node: repairs(n, "root")), f"{pools!r}: the operator repairs")
                tap.is_([repairs(node, "shop"), repairs(node, "blog")], [False] * 2, "no tenant")
                if not pools:
                    tap.is_(rights(node, "root"), set(), "an empty file opens no key")


def settings_of_a_gateway_exclude_logins_from_repairs():
    with tenants.files(SHOP) as f:
        f.users.write_text(USERS)
        for option, wanted in (
            (f"--pools-file={f.pools}", ["root", "blog"]),
            ("--operators=root", ["root"]),
            ("--tenant=shop", []),
        ):
            with lost(f, "--weight=0", option) as gateway:
                found = [name for name in ("root", "shop", "blog") if repairs(gateway, name)]
                tap.is_(found, wanted, option.split("=")[0])


def tenant_cannot_repair_a_gateway_that_starts_normally():
    with Site(USERS, SHOP, count=1) as s:
        s.cluster.pause(0)
        with s.cluster.gateway(f"--auth-file={s.folder}/users0") as gateway:
            with connect(gateway, "shop") as shop:
                shop.send(b"config set verbosity=0\r\n")
                s.cluster.resume(0)
                tap.ok(b"denied" in shop.ask(b""), "the command waits for the cluster's pools")


if __name__ == "__main__":
    os.environ["CACHE_PASSWORD"] = "pw"
    tap.run(
        [
            unknown_login_repairs_a_gateway_and_gains_nothing,
            unknown_login_repairs_a_node_and_reads_no_key_of_a_tenant,
            unknown_login_gains_nothing_by_making_a_node_its_own_seed,
            early_command_costs_the_administrator_no_right,
            tenant_keeps_nothing_from_an_isolated_node_without_pools,
            node_without_pools_founds_no_cluster_without_them,
            unknown_login_repairs_a_node_over_http,
            former_tenant_cannot_repair_after_a_restart,
            settings_of_a_gateway_exclude_logins_from_repairs,
            tenant_cannot_repair_a_gateway_that_starts_normally,
        ]
    )
