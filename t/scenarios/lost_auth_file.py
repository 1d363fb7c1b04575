#!/usr/bin/python3
"""A node or gateway that has lost the line auth_file is no way around the logins of its cluster."""

import os
import pathlib
import signal
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
import web  # noqa: E402
from cluster import Cluster, Node, free_ports, poll  # noqa: E402
from logins import login  # noqa: E402
from netns import private_address  # noqa: E402
from server import program_exists  # noqa: E402

ROOT = login(b"pw", b"root")
TOP = tempfile.TemporaryDirectory(prefix="magpie-t-")


def write(name, text):
    path = pathlib.Path(TOP.name, name)
    path.write_text(text)
    path.chmod(0o600)
    return path


def without_users(seeds, *args, **more):
    return Node(-1, "--join=" + seeds, f"--cluster-port={free_ports(1)[0]}", "--operators=root",
                *args, **more)


def is_shut(server):
    return b"has operators but no auth_file" in server.once(b"get key\r\n")


def serves(server):
    return server.once(b"set key 0 0 1\r\nx\r\n") == b"STORED\r\n"


def node_refuses_clients_until_the_line_is_back():
    users, conf = write("users", "root:pw\n"), write("conf", "#auth_file = users\n")
    with Cluster(1, auth_file=users, operators="root", login=ROOT) as c, \
            without_users(c.seeds(None), f"--config={conf}", "--http=127.0.0.1:0") as node:
        tap.ok(is_shut(node), "it refuses a client at once")
        tap.ok(poll(lambda: "[critical: auth_file_missing]" in c.node(0).ctl(
            "--user", "root", "--password-file", write("password", "pw"), "status")[1]),
            "status names the mistake at another node")
        tap.ok(is_shut(node), "it also refuses as a member")
        tap.is_(web.status(node, "GET", "/get/key"), 401, "and in HTTP")
        tap.is_([web.status(node, "GET", path) for path in ("/health", "/health/ready")],
                [503, 503], "it stops a rolling update")
        with c.conn() as conn:
            tap.ok(poll(lambda: all(conn.set(b"k%d" % i, b"x") == b"STORED\r\n"
                                    for i in range(50))), "its keys work through the other node")
        conf.write_text(f"auth_file = {users}\n")
        node.proc.send_signal(signal.SIGHUP)
        tap.ok(poll(lambda: node.once(ROOT + b"mg k0\r\n") == b"STORED\r\nHD\r\n"),
               "the line needs no restart")
        tap.ok(poll(lambda: web.status(node, "GET", "/health/ready") == 200), "it is ready then")


def only_a_gateway_for_other_machines_refuses_clients():
    with private_address() as address:
        if not address:
            tap.skip("a gateway for other machines", "needs root and iproute2")
            return
        with Cluster(1, auth_file=write("users", "root:pw\n"), login=ROOT) as c, \
                c.gateway("--operators=root") as local, \
                c.gateway("--operators=root", host=address) as remote, \
                c.gateway("--operators=root", f"--http={address}:0") as with_http, \
                c.gateway("--operators=root", "--require-login=no", host=address) as optional:
            tap.ok(poll(lambda: serves(local)), "a gateway on loopback needs no users")
            tap.ok(poll(lambda: serves(optional)), "nor does one with require_login=no")
            tap.ok(is_shut(remote) and is_shut(with_http), "any other gateway does")


def node_follows_its_cluster():
    users = write("users", "root:pw\n")
    with Cluster(1, auth_file=users, require_login="no") as c, without_users(c.seeds(None)) as node:
        tap.ok(poll(lambda: serves(node)), "it serves while no node requires logins")
        with node.conn() as conn:
            conn.ask(b"mn\r\n")
            c.node(0).once(ROOT + b"config set require_login=yes\r\n")
            tap.is_(conn.line(), b"", "then it closes its connections")
        tap.ok(is_shut(node), "and refuses new ones")
        c.node(0).proc.send_signal(signal.SIGUSR1)
        tap.is_(c.node(0).wait(), 0, "the other node leaves for good")
        tap.ok(is_shut(node), "that changes nothing")


def cluster_of_one_serves():
    with Cluster(1, operators="root") as c:
        tap.ok(poll(lambda: serves(c.node(0))), "no other node can require logins")


if __name__ == "__main__":
    program_exists()
    tap.run([node_refuses_clients_until_the_line_is_back,
             only_a_gateway_for_other_machines_refuses_clients, node_follows_its_cluster,
             cluster_of_one_serves])
