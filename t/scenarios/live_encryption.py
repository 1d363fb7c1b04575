#!/usr/bin/python3
"""A cluster under load gets keys or certificates with one rolling restart, and logins with none."""

import contextlib
import os
import shutil
import sys
import threading

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import tap  # noqa: E402
from cluster import WAIT, Cluster, option, poll  # noqa: E402
from keyrings import new_key, path  # noqa: E402
from logins import login, user_file  # noqa: E402

SIZES = [20] * 18 + [5000, 300_000]
REQUIRE = ("config", "set", "cluster_encrypt=require", "--all")


class Client(threading.Thread):
    """Overwrites and reads its keys on one connection, and counts with incr."""

    def __init__(self, node, greeting):
        super().__init__()
        self.conn, self.prefix = node.conn(), os.urandom(4).hex().encode()
        self.rounds, self.faults, self.ends = 0, [], False
        if greeting:
            self.conn.ask(greeting)
        self.conn.set(self.prefix, b"0")
        self.start()

    def run(self):
        while not self.ends and not self.faults:
            self.rounds += 1
            index, count = self.rounds % len(SIZES), b"%d\r\n" % self.rounds
            key, value = b"%s%d" % (self.prefix, index), count.ljust(SIZES[index])
            try:
                replies = (
                    self.conn.set(key, value),
                    self.conn.get(key) == value,
                    self.conn.ask(b"incr %s 1\r\n" % self.prefix),
                )
            except (OSError, ValueError, AssertionError) as error:
                replies = repr(error)[:200]
            if replies != (b"STORED\r\n", True, count):
                self.faults.append((self.rounds, len(value), replies))


def progress(clients):
    goals = {c: c.rounds + 2 * len(SIZES) for c in clients}
    assert poll(lambda: all(c.faults or c.rounds > goal for c, goal in goals.items()))


@contextlib.contextmanager
def load(name, nodes, greeting=None):
    clients = [Client(node, greeting) for node in nodes]
    try:
        progress(clients)
        yield
        progress(clients)
    finally:
        for client in clients:
            client.ends = True
            client.join()
            client.conn.close()
    tap.is_([fault for c in clients for fault in c.faults], [], f"no error or miss {name}")


def key_files():
    name = os.urandom(4).hex()
    new_key(name)
    for index in range(5):
        shutil.copy(path(name), path(index))
    return {"cluster_keys": path("%d")}


def certificate(authority):
    return {"peer_cert": authority.issue("magpie").both, "peer_ca": authority.cert}


def gateway(c, index, settings):
    return c.gateway(*(option(k, v.replace("%d", str(index))) for k, v in settings.items()))


def restart(c, index, settings):
    assert c.node(index).ctl("sync-status", "--wait", WAIT)[0] == 0
    c.leave(index)
    c.restart(index, **settings)
    c.agree()


def requires(node):
    return b"encrypt require" in node.once(b"cluster keys list\r\n")


def links(c):
    """Returns the established connections to the cluster ports."""
    with open("/proc/net/tcp") as table:
        rows = [line.split() for line in table][1:]
    return {r[9] for r in rows if r[3] == "01" and int(r[1][-4:], 16) in c.cluster_ports} - {"0"}


def roll_out(before, after):
    with Cluster(3, "-t", "2", **before) as c:
        with gateway(c, 3, before) as old, load("during the restarts", [old]):
            for index in range(3):
                restart(c, index, after)
                if not before:
                    code, said = c.node(0).ctl(*REQUIRE)
                    tap.ok(code != 0 and "would be cut off" in said, "it is too early", said)
        with gateway(c, 3, after) as new:
            with load("during the change", [new, *c.nodes]):
                weak = links(c)
                code, said = c.node(0).ctl(*REQUIRE)
                tap.is_(code, 0, "one command requires it", said)
                tap.ok(weak and poll(lambda: not weak & links(c)), "all old links end")
            if not before:
                tap.ok(poll(lambda: requires(new)), "the gateway follows")
                with load("during a restart with the old value", [new]):
                    restart(c, 1, after)
        tap.ok(poll(lambda: all(map(requires, c.nodes))), "all nodes require it")
        tap.is_([n.stderr() for n in c.nodes if "declared dead" in n.stderr()], [], "no death")
        with gateway(c, 4, before) as late:
            reply = late.once(b"set k 0 0 1\r\nx\r\n")
            tap.ok(reply.startswith(b"SERVER_ERROR"), "the old settings are refused", reply)


def plain_cluster_gets_keys():
    roll_out({}, {**key_files(), "cluster_encrypt": "accept"})


def plain_cluster_gets_certificates():
    authority = certs.Authority()
    roll_out({}, {**key_files(), **certificate(authority), "cluster_encrypt": "accept"})


def cluster_with_keys_gets_certificates():
    authority, keys = certs.Authority(), key_files()
    roll_out(keys, {**keys, **certificate(authority), "cluster_encrypt": "key"})


def key_is_needed_while_certificates_are_optional():
    authority = certs.Authority()
    keys, mode = key_files(), {**certificate(authority), "cluster_encrypt": "key"}
    new_key("wrong")
    wrong = {"cluster_keys": path("wrong")}
    with Cluster(2, "-t", "2", **keys, **mode) as c:
        for name, settings, reply in (
            ("the key alone", keys, b"STORED"),
            ("no key", {}, b"SERVER_ERROR"),
            ("a wrong key", wrong, b"SERVER_ERROR"),
            ("a wrong key and a certificate", {**wrong, **mode}, b"SERVER_ERROR"),
        ):
            with gateway(c, 3, settings) as g:
                tap.is_(g.once(b"set k 0 0 1\r\nx\r\n").split()[0], reply, name)


def reload_of_one_node_encrypts_all():
    for index in range(2):
        with open(path(f"conf{index}"), "w") as file:
            file.write("cluster_encrypt = accept\n")
    with Cluster(2, "-t", "2", config=path("conf%d"), **key_files()) as c:
        with load("during the reload", c.nodes):
            with open(path("conf0"), "w") as file:
                file.write("# the default\n")
            tap.ok(poll(lambda: all(map(requires, c.nodes))), "both nodes require it")
        said = c.node(0).ctl("config", "set", "cluster_encrypt=prefer")[1]
        tap.ok("configured protection" in said, "a client cannot lift it", said)


def prefer_replaces_plain_links():
    with Cluster(2, "-t", "2", cluster_encrypt="accept", **key_files()) as c:
        weak = links(c)
        c.node(0).ctl("config", "set", "cluster_encrypt=prefer", "--all")
        tap.ok(weak and poll(lambda: not weak & links(c)), "all old links end")


def nodes_and_gateway_get_logins_and_limits():
    with user_file() as (folder, users):
        config, password = folder + "/conf", folder + "/password"
        for name, text in (config, "\n"), (password, "s3cret\n"):
            with open(name, "w") as file:
                file.write(text)
        command = ("--user", "bob", "--password-file", password, "config", "set")
        changes = ("require_login=yes", "max_connections=1500", "idle_timeout=1h", "fsync=always")
        c = Cluster(2, "-t", "2", config=config, data_dir=folder + "/%d")
        with c, c.gateway("--config=" + config) as g:
            everyone = [g, *c.nodes]
            with load("without a login", everyone):
                with open(config, "w") as file:
                    file.write(f"auth_file = {users}\nrequire_login = no\n")
                assert poll(lambda: all("auth_file changed" in n.stderr() for n in everyone))
            with load("with a login", everyone, login()):
                results = [g.ctl(*command, *changes, "--all"), g.ctl(*command, *changes)]
                for value in ["no", "always", "interval=5"] * 3:
                    results.append(g.ctl(*command, "fsync=" + value, "--all"))
                tap.is_({code for code, _ in results}, {0}, "all take the changes", results)
            replies = {node.once(b"mn\r\n") for node in everyone}
            tap.is_(replies, {b"CLIENT_ERROR unauthenticated\r\n"}, "all require a login")


if __name__ == "__main__":
    certs.program_exists()
    tap.run(
        [
            plain_cluster_gets_keys,
            plain_cluster_gets_certificates,
            cluster_with_keys_gets_certificates,
            key_is_needed_while_certificates_are_optional,
            reload_of_one_node_encrypts_all,
            prefer_replaces_plain_links,
            nodes_and_gateway_get_logins_and_limits,
        ]
    )
