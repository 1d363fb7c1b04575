#!/usr/bin/python3
"""Runs a cluster from the files of `magpiectl init`. t/integration/recipe.py also changes one."""

import os
import re
import ssl
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from server import Conn, program_exists, wait_until  # noqa: E402
from setups import FIRST, NET, Site, files  # noqa: E402


def member_start(site, number, role="node"):
    """Installs and starts a node or the witness."""
    assert site.install(role, f"m{number}", f"{NET}{number}")[0] == 0
    local = ["-l", f"{NET}2,127.0.0.1"] if number == 2 else []  # only one node can have it here
    return site.start(f"m{number}", f"{NET}{number}", *local)


def gateway_start(site, team):
    """Installs and starts a gateway, and returns a connection once that can write."""
    assert site.install("gateway-" + team, team)[0] == 0
    conn = site.enter_context(site.start(team).conn())
    assert wait_until(lambda: conn.set(b"k", team.encode()) == b"STORED\r\n")
    return conn


def login(site, node, team):
    """Returns a team's connection to a node. The certificate is verified strictly."""
    context = ssl.create_default_context(cafile=site.cache / "operator/ca.pem")
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    conn = site.enter_context(Conn(context.wrap_socket(node.socket(), server_hostname=node.host)))
    password = re.search(f"^{team}:(.*)", (site.cache / "node/users").read_text(), re.M)[1]
    assert conn.set(b"login", f"{team} {password}".encode()) == b"STORED\r\n"
    return conn


def cluster_runs_from_the_folders():
    """Three nodes, a witness and two teams."""
    with Site() as site:
        tap.is_((site.init(FIRST)[0], site.ctl("install", "cache/operator")[0]), (0, 0), "init")
        nodes = [member_start(site, n) for n in (1, 2, 3)]
        member_start(site, 9, "witness")
        tap.is_(site.ctl("sync-status", "--wait", 60),
                (0, "in sync: 4 nodes, each key on 3\n"), "the operator needs no option")
        shop, blog = gateway_start(site, "shop"), gateway_start(site, "blog")
        tap.is_((shop.get(b"k"), blog.get(b"k"), site.ctl("get", "shop:k")),
                (b"shop", b"blog", (0, "shop")), "each team has its own keys")
        tap.is_((blog.ask(b"flush_all\r\n"), blog.get(b"k"), shop.get(b"k")),
                (b"OK\r\n", None, b"shop"), "and flushes only those")
        tap.ok(wait_until(lambda: re.search(r"^health +ok$", site.ctl("status")[1], re.M)),
               "status is ok", site.ctl("status")[1])
        direct = login(site, nodes[1], "blog")
        usages = bytes.fromhex("06082b0601050507030106082b06010505070302")  # as OIDs in DER
        tap.ok(usages in direct.sock.getpeercert(True), "the certificate: serverAuth, clientAuth")
        for line in b"get shop:k", b"cluster drain", b"config set slow_log 1":
            tap.is_(direct.ask(line + b"\r\n")[:12], b"CLIENT_ERROR", f"a team's login: {line}")
        tap.is_(shop.ask(b"cluster drain\r\n")[:12], b"CLIENT_ERROR", "a gateway drains nothing")
        tap.ok(b"STORED" not in nodes[0].once(b"set k 0 0 1\r\nx\r\n"), "no plain client gets in")
        for key, level in ("shop:s:1", "all"), ("shop:lock:1", "quorum"):
            tap.ok(level in site.ctl("explain", key)[1], f"{key} has the level {level}")
        on_node = {"MAGPIECTL_PROFILE": str(site.top / "m2/etc/magpie/magpiectl.conf")}
        tap.is_(site.ctl("config", "get", "host", **on_node)[1], re.compile(f"(?s).* {NET}2 .*"),
                "on a node, magpiectl asks that node")


def default_team_has_keys_without_a_prefix():
    """Without --team."""
    with Site() as site:
        assert site.init("N1 --sessions s:")[0] == site.ctl("install", "cache/operator")[0] == 0
        member_start(site, 1)
        conn = gateway_start(site, "default")
        tap.is_((conn.set(b"s:1", b"v"), site.ctl("get", "k")), (b"STORED\r\n", (0, "default")),
                "it writes its keys and its sessions")


def plain_cluster_serves_without_a_login():
    """Two nodes and a gateway."""
    with Site() as site:
        assert site.init("N1 N3 --plain --sessions s:")[0] == 0
        tap.is_([name for name in files(site.cache) if re.search("key|pem|password|users", name)],
                [], "the folder has no secret")
        nodes = [member_start(site, n) for n in (1, 3)]
        site.ctl("install", "cache/operator")
        tap.is_(site.ctl("sync-status", "--wait", 60)[0], 0, "the nodes are in sync")
        gateway_start(site, "default")
        tap.ok(b"default" in nodes[1].once(b"get k\r\n"), "a client needs no login")
        tap.ok("default.sessions" in site.ctl("explain", "s:1")[1], "sessions have their pool")


if __name__ == "__main__":
    program_exists()
    tap.run([cluster_runs_from_the_folders, default_team_has_keys_without_a_prefix,
             plain_cluster_serves_without_a_login])
