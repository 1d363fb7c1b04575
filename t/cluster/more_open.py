#!/usr/bin/python3
"""A member or gateway that demands less of its clients than another one is a finding."""

import contextlib
import os
import pathlib
import re
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import keyrings  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster, Node, free_ports, poll  # noqa: E402
from server import Conn, program_exists  # noqa: E402

USERS = pathlib.Path(keyrings.path("users"))
LOGIN = b"set auth 0 0 10\r\napp secret\r\n"


def lacking(conn):
    """Returns {protection: names of the processes that lack it}."""
    rows, found = conn.stats(b"findings"), {}
    for number in [name[:-5] for name, value in rows.items() if value == "more_open"]:
        found.setdefault(rows[number + ":subject"], set()).update(
            re.findall(r"\w+", rows[number + ":nodes"])
        )
    return found


def shows(conn, name, **wanted):
    wanted = {what: set(names.split()) for what, names in wanted.items()}
    poll(lambda: lacking(conn) == wanted)
    tap.is_(lacking(conn), wanted, name)


def node_with_optional_logins_is_more_open():
    with Cluster(1, "-t1", auth_file=USERS, login=LOGIN, require_login="no", node_id="n%d") as c:
        c.add()
        with c.conn(0) as first, c.conn(1) as second:
            with c.gateway("-Y", USERS):
                shows(first, "than a gateway", login="n0")
            shows(first, "that has stopped")
            with c.gateway("-Y", USERS, "--tenant=region", "--node-id=front"):
                assert poll(lambda: "front" in str(first.stats(b"gateways")))
                tap.is_(lacking(first), {}, "but not than a gateway for other regions")
            tap.is_(second.ask(b"config set require_login=yes\r\n"), b"OK\r\n", "a live change")
            shows(first, "than another node", login="n0")
            first.ask(b"config set require_login=yes\r\n")
            shows(first, "until both agree")


def gateways_are_judged_by_who_can_reach_them():
    ca = certs.Authority()
    own = ca.issue("node")
    tls = ["-Z", f"--tls-cert={own.both}", f"--tls-ca={ca.cert}"]
    with (
        Cluster(1, *tls, "--tls-verify=2", "-Y", USERS, "-t1", wait=False) as c,
        Conn(own.connect(c.node(0).port)) as conn,
        contextlib.ExitStack() as stack,
    ):
        conn.ask(LOGIN)
        gateway = "--weight=0", "--join=" + c.seeds(None), "-t1"
        for name, mode in ("private", "660"), ("public", "666"):
            path = keyrings.path(name)
            options = f"--node-id={name}", "-s", path, "-a", mode
            stack.enter_context(Node(-1, *gateway, *options, tcp=False, unix=path))
        for name, *options in (
            ("open",),
            ("tenant", "--tenant=app"),
            ("logins", "-Y", USERS),
            ("remote", "-Y", USERS, "-l", "0x7f.0.0.1"),  # remote, judging by the text
        ):
            stack.enter_context(Node(-1, *gateway, f"--node-id={name}", *options))
        shows(
            conn,
            "loopback replaces TLS, and a tenant or a socket's mode a login",
            login="open public",
            certificate="open public remote",
            TLS="remote",
        )
        port = f"--cluster-port={free_ports(1)[0]}"
        with Node(1, gateway[1], port, "--node-id=n1", "-Y", USERS) as node, node.conn() as plain:
            plain.ask(LOGIN)
            tap.ok(poll(lambda: "n1" in lacking(plain).get("TLS", ())), "a node without TLS")


if __name__ == "__main__":
    program_exists()
    certs.program_exists()
    USERS.write_text("app:secret\n")
    tap.run([node_with_optional_logins_is_more_open, gateways_are_judged_by_who_can_reach_them])
