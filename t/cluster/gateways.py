#!/usr/bin/python3
"""Tests gateways beside real nodes. t/sim/nodes has their races."""

import os
import shutil
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import tap  # noqa: E402
from cluster import CTL, WAIT, Cluster  # noqa: E402
from gateway_checks import VALUES, failover_goes_unnoticed, forwards, listed, path  # noqa: E402
from machines import Verifier, read  # noqa: E402
from server import Conn, program_exists, wait_until  # noqa: E402


def memory_limit(node):
    with node.conn() as conn:
        return int(conn.stats()["limit_maxbytes"]) >> 20


def clients_notice_no_death():
    failover_goes_unnoticed(Cluster.kill)


def operators_commands_reach_the_cluster():
    with Cluster(3) as c, c.gateway() as gateway:
        tap.ok(forwards(gateway), "the gateway forwards")
        tap.is_(gateway.once(b"flush_all\r\n"), b"OK\r\n", "flush_all")
        tap.is_(set(read(c.node(0), VALUES).values()), {None}, "empties all nodes")
        tap.is_(gateway.ctl("config", "set", "--all", "memory_limit=32m")[0], 0, "config set --all")
        tap.is_([memory_limit(one) for one in (*c.running(), gateway)], [32, 32, 32, 64],
                "changes the nodes alone")
        code, text = c.node(0).ctl("warm-from", "127.0.0.1:%d" % gateway.port)
        tap.ok(code != 0 and "is a gateway" in text, "warm-from wants a node", text)
        name = "127.0.0.1:%d" % c.client_ports[2]
        c.kill(2)
        c.agree()
        tap.ok(wait_until(lambda: "2 of 3 nodes alive" in gateway.ctl("status")[1]), "status",
               gateway.ctl("status"))
        tap.is_(gateway.ctl("forget", name), (0, ""), "forget")
        tap.is_(gateway.ctl("sync-status", "--wait", WAIT),
                (0, "in sync: 2 nodes, each key on 2\n"), "has removed the dead node")


def unix_socket_serves_the_cluster():
    with Cluster(2) as c, c.gateway("-s", path("sock"), tcp=False, unix=path("sock")) as gateway:
        tap.ok(forwards(gateway), "it stores")
        tap.is_(read(c.node(0), VALUES), VALUES, "in the cluster")
        tap.ok(wait_until(lambda: len(listed(c.node(1))) == 1), "and is listed")


def keys_certificates_and_logins_work():
    authority = certs.Authority()
    issued = authority.issue("magpie")
    peer = ["--peer-cert=" + issued.cert, "--peer-key=" + issued.key, "--peer-ca=" + authority.cert]
    for name in "0", "other":
        subprocess.run([CTL, "keys", "new", path(name)], check=True)
    for name in "1", "gateway":
        shutil.copy(path("0"), path(name))
    with open(path("users"), "w") as users:
        users.write("app:secret\n")
    own = [*peer, "--cluster-keys=" + path("gateway")]
    with Cluster(2, *peer, cluster_keys=path("%d")) as c:
        with c.gateway(*own) as gateway:
            tap.ok(forwards(gateway), "a gateway with key and certificate forwards")
            with Verifier(gateway, dict(VALUES)):
                code, text = c.node(0).ctl("keys", "rotate", "--wait", WAIT)
                tap.is_(code, 0, "the keys are rotated: " + text.splitlines()[-1])
        with c.gateway(*own, "-Y", path("users"), "-Z", "-o",
                       "ssl_chain_cert=%s,ssl_key=%s" % (issued.cert, issued.key)) as gateway, \
                Conn(issued.connect(gateway.port, authority)) as conn:
            tap.is_(conn.set(b"login", b"app secret"), b"STORED\r\n", "a login under TLS")
            tap.ok(wait_until(lambda: conn.get(next(iter(VALUES))) == b"first"),
                   "the next process reads with the key that the last one has saved")
            with Conn(issued.connect(gateway.port, authority)) as stranger:
                tap.ok(stranger.ask(b"get key\r\n").startswith(b"CLIENT_ERROR"), "no login")
        for name, args in (("another key", [*peer, "--cluster-keys=" + path("other")]),
                           ("no certificate", own[-1:]), ("no key", [])):
            with c.gateway(*args) as gateway:
                tap.ok(gateway.logs("cannot get the ring"), name + ": the log says so")
                tap.is_(set(read(gateway, VALUES).values()), {None}, "and nothing is read")


if __name__ == "__main__":
    program_exists()
    certs.program_exists()
    tap.run([clients_notice_no_death, operators_commands_reach_the_cluster,
             unix_socket_serves_the_cluster, keys_certificates_and_logins_work])
