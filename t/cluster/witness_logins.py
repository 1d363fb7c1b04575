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


def verbs_ask_a_witness_without_users_through_the_node():
    users = write("users", "app:secret\nshop:secret\n")
    pools = write("pools", "shop prefix=shop: users=shop\n")
    os.environ["CACHE_PASSWORD"] = "secret"
    with (
        Cluster(2, "-t1", auth_file=users, pools_file=pools, login=LOGIN) as c,
        witness_of(c, "--node-id=third", "--gossip-profile=local") as witness,
        c.gateway("-Y", users) as gateway,
        c.gateway("-Y", users, "--key-prefix=other:") as prefixed,
    ):
        tap.ok(has_met_logins(witness), "the witness refuses clients")
        for server in c.node(0), gateway, prefixed:
            tap.is_(server.ctl("--user=app", "sync-status", "--wait=30")[0], 0, "it is a member")
        with c.conn() as conn:
            for i in range(50):
                conn.set(b"private:%d" % i, b"x" * 100)
        for words, wanted in (
            ("prefixes --json", '"private:'),
            ("stats --all", "third"),
            ("stats slow --all", "third"),
            ("stats history 1 --all", "third"),
            ("stats reset --all", ""),
            ("stats detail on --all", ""),
            ("stats detail dump --all", ""),
            ("config get threads --all", "third"),
            ("config set slow_log=1s --all", "third"),
            ("top --count=1", "3 of 3 nodes answer"),
            ("pools", "shop"),
            ("gateways", "127.0.0.1"),
        ):
            said = [s.ctl("--user=app", *words.split()) for s in (c.node(0), gateway, prefixed)]
            failed = [one for one in said if one[0] != 0 or wanted not in one[1]]
            tap.ok(not failed and SHUT.decode() not in str(said), words, failed)
        said = c.node(0).ctl("--user=app", "config", "diff", "--all")
        tap.is_(said, (0, "no differences: 3 nodes\n"), "config diff --all")
        own = [s.ctl("--user=app", "prefixes", "--json")[1] for s in (c.node(0), gateway)]
        tap.ok(all('"key":"private:' in text for text in own), "prefixes has the keys", own)
        code, said = gateway.ctl("--user=shop", "prefixes", "--json")
        tap.ok(code == 0 and "private" not in said, "but not for a tenant", said)
        for words in "stats reset --all", "config get threads --all":
            code, said = gateway.ctl("--user=shop", *words.split())
            tap.ok(code == 3 and "denied" in said, f"a tenant is refused {words}", said)
        line = b"stats member " + c.node(1).cluster()["self"].encode() + b" full "
        for commands in b"stats detail dump", b"config set verbosity=1", b"stats history 1\rx":
            said = c.node(0).once(line + commands + b"\r\n")
            tap.ok(b"CLIENT_ERROR" in said, f"{commands} is not passed on", said)
        code, said = c.node(0).ctl("--user=shop", "remove-node", "third")
        tap.ok(code == 3 and witness.proc.poll() is None, "a tenant cannot remove it", said)
        tap.is_(c.node(0).ctl("--user=app", "remove-node", "third")[0], 0, "an operator can")
        tap.is_(witness.proc.wait(DEADLINE), 0, "the witness leaves")


if __name__ == "__main__":
    program_exists()
    tap.run(
        [
            witness_without_users_refuses_clients_at_all_times,
            witness_follows_the_logins_of_a_running_cluster,
            verbs_ask_a_witness_without_users_through_the_node,
        ]
    )
