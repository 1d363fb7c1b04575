#!/usr/bin/python3
"""A witness is no way around the logins of its cluster."""

import contextlib
import os
import pathlib
import signal
import socket
import struct
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import keyrings  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from cluster import Cluster, Node, free_ports, poll  # noqa: E402
from server import DEADLINE, program_exists  # noqa: E402

SHUT = b"this witness has no auth_file"
LOGIN = b"set auth 0 0 10\r\napp secret\r\n"
REQUESTS = (
    b"get key",
    b"mg key v",
    b"set key 0 0 1\r\nx",
    b"delete key",
    b"flush_all",
    b"scan_keys",
    b"lru_crawler metadump all",
    b"watch",
    b"stats settings",
    b"stats member 0 stats",
    b"config set slow_log=1s",
    b"cluster ring",
    b"cluster drain",
)
BINARY_GET = struct.pack(">BBHBBHIIQ", 0x80, 0, 3, 0, 0, 0, 3, 0, 0) + b"key"


def write(name, text):
    path = pathlib.Path(keyrings.path(name))
    path.write_text(text)
    return path


def witness_of(c, *args, **more):
    port = f"--cluster-port={free_ports(1)[0]}"
    seeds = "--join=" + c.seeds(None)
    return Node(-1, "--witness=yes", seeds, port, "--http=127.0.0.1:0", *args, **more)


def over_tcp(port, request):
    with socket.create_connection(("127.0.0.1", port), DEADLINE) as sock:
        sock.sendall(request)
        return sock.recv(1000)


def over_udp(port, request):
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.settimeout(DEADLINE)
        sock.sendto(struct.pack(">4H", 1, 0, 1, 0) + request, ("127.0.0.1", port))
        return sock.recv(2000)


@contextlib.contextmanager
def witness_with_all_ports(c):
    redis, udp = free_ports(2)
    with witness_of(c, f"--resp-port={redis}", "-U", udp) as witness:
        witness.redis = lambda request: over_tcp(redis, request)
        witness.udp = lambda request: over_udp(udp, request)
        yield witness


def is_shut(witness, when):
    answers = {request: witness.once(request + b"\r\n") for request in REQUESTS}
    answers["after a login"] = witness.once(LOGIN + b"get key\r\n")
    for request in b"GET key", b"FLUSHALL", b"SCAN 0", b"HELLO 3 AUTH default x":
        answers[request] = witness.redis(request + b"\r\n")
    answers["UDP"] = witness.udp(b"get key\r\n")
    tap.is_({r: a for r, a in answers.items() if SHUT not in a}, {}, f"{when}: it refuses all")
    tap.is_(over_tcp(witness.port, BINARY_GET)[6:8], b"\0\x20", "also in the binary protocol")
    codes = {web.status(witness, "GET", path) for path in ("/get/key", "/cluster", "/metrics")}
    tap.is_(codes, {401}, "and in HTTP")
    tap.is_(web.status(witness, "GET", "/health/live"), 200, "but it answers probes")


def has_met_logins(witness):
    return poll(lambda: SHUT in witness.once(b"stats cluster\r\n"))


def witness_without_users_refuses_clients_at_all_times():
    users = write("users", "app:secret\n")
    with Cluster(1, "-t1", auth_file=users, login=LOGIN) as c:
        with c.conn() as conn:
            conn.set(b"key", b"value")
        c.pause(0)
        with witness_with_all_ports(c) as witness:
            is_shut(witness, "before it meets a node")
            code, said = witness.ctl("status")
            tap.ok(code == 0 and "cluster" in said, "status shows why it waits", said)
            c.resume(0)
            tap.ok(has_met_logins(witness), "statistics close too, once it knows the cluster")
            is_shut(witness, "as a member")
            with witness_of(c, "-s", path := keyrings.path("socket"), tcp=False, unix=path) as unix:
                tap.ok(has_met_logins(unix), "a Unix socket is no exception")
            with c.conn() as conn:
                tap.is_([conn.get(b"key"), conn.get(b"auth")], [b"value", None], "nothing changed")
            c.kill(0)
            tap.ok(witness.logs("dead"), "the node is gone")
            is_shut(witness, "alone")


def witness_follows_the_logins_of_a_running_cluster():
    users = write("users", "app:secret\n")
    optional = f"auth_file = {users}\nrequire_login = no\n"
    conf = write("conf", optional)
    with (
        Cluster(1, "-t1", config=conf) as c,
        witness_with_all_ports(c) as witness,
        witness_of(c, "-Y", users, "--require-login=no") as with_users,
    ):
        with c.conn() as conn:
            conn.set(b"key", b"value")

        def serves(server):
            return poll(lambda: b"value" in server.once(b"get key\r\n"))

        tap.ok(serves(witness) and serves(with_users), "it serves while logins are optional")
        tap.ok(b"value" in witness.udp(b"get key\r\n") + witness.redis(b"GET key\r\n"), "anywhere")
        with witness.conn() as early:
            early.get(b"key")
            conf.write_text(f"auth_file = {users}\n")
            c.node(0).proc.send_signal(signal.SIGHUP)
            tap.ok(early.closed(), "required logins end its open connections")
        is_shut(witness, "afterwards")
        refusal = b"CLIENT_ERROR unauthenticated"
        tap.ok(poll(lambda: refusal in with_users.once(b"get key\r\n")), "one with users follows")
        tap.ok(b"value" in with_users.once(LOGIN + b"get key\r\n"), "and takes logins")
        conf.write_text(optional)
        c.node(0).proc.send_signal(signal.SIGHUP)
        tap.ok(serves(witness), "it opens again")


if __name__ == "__main__":
    program_exists()
    tap.run(
        [
            witness_without_users_refuses_clients_at_all_times,
            witness_follows_the_logins_of_a_running_cluster,
        ]
    )
