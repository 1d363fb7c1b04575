#!/usr/bin/python3
"""Tests untrusted peers at the cluster port: they cannot join, read, write or change membership.

An untrusted peer has no key or the wrong one, or uses plaintext. Or its certificate is expired,
from another CA or for another name. Each is tried beside a valid peer, so that a refusal is no
accident.
"""

import base64
import functools
import os
import re
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import cluster  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from cluster import AGREE, PATIENT, Cluster, Node  # noqa: E402
from server import DEADLINE, NotStarted, program_exists, wait_until  # noqa: E402

HELLO = "<8sBBBBHHQQQ"  # proto/peer.h
HELLO_BYTES = 64
DATA, SYNC, PROBE, TEXT = 1, 2, 3, 4
WELCOME, PLAIN, KEY = 0, 5, 6
PURPOSES = {DATA: "a data link", SYNC: "a state", PROBE: "a probe", TEXT: "text"}
CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))
COMMON = (*PATIENT, "-v")


class Keys:
    """Files of key rings."""

    def __init__(self):
        self.dir = tempfile.mkdtemp(prefix="magpie-keys-")
        os.chmod(self.dir, 0o755)

    def make(self, name, *keys):
        """A file with these keys, or a new one; its path."""
        path = os.path.join(self.dir, name)
        with open(path, "wb") as out:
            for key in keys or (os.urandom(32),):
                out.write(base64.b64encode(key) + b"\n")
        os.chmod(path, 0o600)
        return path

    def __enter__(self):
        return self

    def __exit__(self, *_):
        shutil.rmtree(self.dir)


# -- greetings ---------------------------------------------------------------


@functools.lru_cache
def overheard():
    """The greeting of a node in plain that is told to join us."""
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        listener.listen(5)
        listener.settimeout(DEADLINE)
        with Node(9, "--join=127.0.0.1:%d" % listener.getsockname()[1], "--cluster-port=-1",
                  *COMMON):
            conn, _ = listener.accept()
            conn.settimeout(DEADLINE)
            with conn:
                return everything(conn, HELLO_BYTES)


def everything(sock, most=1 << 20):
    """What comes until the end, or so many bytes."""
    got = b""
    try:
        while len(got) < most:
            data = sock.recv(most - len(got))
            if not data:
                break
            got += data
    except (ConnectionError, ssl.SSLError):
        pass
    return got


def greeting(purpose):
    """As a node that is not one would greet, which knows how by listening."""
    fields = list(struct.unpack_from(HELLO, overheard()))
    fields[1] = purpose
    fields[7] = 4711  # its id
    return struct.pack(HELLO, *fields).ljust(HELLO_BYTES, b"\0")


def verdict(answer):
    """Returns (verdict, node id) of a handshake reply; None if there was none."""
    if len(answer) < HELLO_BYTES:
        return None
    fields = struct.unpack_from(HELLO, answer)
    return fields[2], fields[7]


def members(node):
    """Returns the node's members and its ring digest."""
    return cluster.states(node), cluster.alive(node)


def plaintext_is_refused_with_keys():
    """In plain: a cluster without keys hears it, one with keys does not."""
    with Keys() as keys:
        with Cluster(2) as c:
            with socket.create_connection(("127.0.0.1", c.cluster_ports[1]), DEADLINE) as sock:
                sock.sendall(greeting(TEXT))
                member = bytearray(everything(sock, HELLO_BYTES))
            member[9] = WELCOME  # the reply names a member, and so serves as its greeting
            with socket.create_connection(("127.0.0.1", c.cluster_ports[0]), DEADLINE) as sock:
                sock.sendall(member + b"version\r\n")
                got = everything(sock, HELLO_BYTES + 8)
            tap.is_(verdict(got)[0], WELCOME, "without keys the cluster port accepts any peer")
            tap.is_(got[HELLO_BYTES:], b"VERSION ", "... and executes its commands")
        with Cluster(2, cluster_keys=keys.make("one")) as c:
            before = members(c.node(0))
            with c.conn(0) as conn:
                conn.set(b"secret", b"value")
            for purpose, name in PURPOSES.items():
                with socket.create_connection(("127.0.0.1", c.cluster_ports[0]), DEADLINE) as sock:
                    sock.sendall(greeting(purpose) + b"get secret\r\n")
                    got = everything(sock)
                tap.is_((verdict(got), len(got)), ((PLAIN, 0), HELLO_BYTES),
                        "with keys a plaintext request for %s is told to encrypt, and nothing else"
                        % name)
            tap.is_(members(c.node(0)), before, "the members are as they were")
            tap.ok(c.node(0).logs("does not use encryption"), "the log says it",
                   c.node(0).stderr())


# -- keys --------------------------------------------------------------------


def intruder(node, name, said, heard, **settings):
    """A whole node that does not belong here tries to join by this one."""
    before = members(node)
    options = [cluster.option(key, value) for key, value in settings.items()]
    with Node(8, "--join=127.0.0.1:%d" % node.cluster_port, "--cluster-port=-1", *options,
              *COMMON) as other:
        tap.ok(wait_until(lambda: said in other.stderr()), "%s is told what is wrong" % name,
               other.stderr())
        tap.ok(wait_until(lambda: heard in node.stderr()), "... and the refusing node logs it too",
               node.stderr())
        tap.is_(cluster.alive(other)[0], 1, "... it is alone")
        tap.is_(members(node), before, "... and it is no member here")


def node_without_the_key_cannot_join():
    """Nodes with other keys, or without."""
    with Keys() as keys:
        path = keys.make("one")
        with Cluster(2, "-v", cluster_keys=path) as c:
            intruder(c.node(0), "a node with another key", "has none of this node's keys",
                     "has none of this node's keys", cluster_keys=keys.make("two"))
            intruder(c.node(1), "a node without keys", "requires encryption", "not use encryption")
            added = c.add()
            c.agree(3)
            with c.conn(added) as conn:
                tap.is_(conn.set(b"key", b"value"), b"STORED\r\n", "a node with the key joins")


# -- certificates ------------------------------------------------------------


def visit(port, context):
    """Greets a node under TLS; the answer, or None."""
    with socket.create_connection(("127.0.0.1", port), DEADLINE) as sock:
        try:
            with context.wrap_socket(sock) as tls:
                tls.sendall(greeting(TEXT) + b"get secret\r\n")
                return verdict(everything(tls, HELLO_BYTES))
        except (ssl.SSLError, ConnectionError):
            return None


def shown(cert, key, newest=ssl.TLSVersion.TLSv1_3):
    """Returns a context that presents a certificate and trusts any peer."""
    context = certs.context(cert=cert, key=key)
    context.maximum_version = newest
    return context


def called(context, keys, node):
    """Returns what a node sends to a seed that presents a certificate; b"" if it disconnects."""
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        listener.listen(5)
        listener.settimeout(DEADLINE)
        with Node(7, "--join=127.0.0.1:%d" % listener.getsockname()[1], "--cluster-port=-1",
                  "--cluster-keys=" + keys, *node, *COMMON):
            conn, _ = listener.accept()
            conn.settimeout(DEADLINE)
            with conn:
                try:
                    with context.wrap_socket(conn, server_side=True) as tls:
                        return everything(tls, 6)
                except (ssl.SSLError, ConnectionError):
                    return b""


def peer_certificates_are_verified():
    """Both sides look at each other's certificates."""
    ca, other = certs.Authority(), certs.Authority("Another authority")
    good = ca.issue("magpie", days=20, age=300)
    wrong = {
        "that is over": ca.issue("magpie", days=-1),
        "for another name": ca.issue("elsewhere"),
        "of another authority": other.issue("magpie"),
    }
    with Keys() as keys:
        path = keys.make("one")
        node = ["--peer-cert=" + good.cert, "--peer-key=" + good.key, "--peer-ca=" + ca.cert]
        with Cluster(2, *node, cluster_keys=path) as c:
            port, before = c.cluster_ports[0], members(c.node(0))
            with c.conn(0) as conn:
                conn.set(b"secret", b"value")
            for name, issued in wrong.items():
                tap.is_(visit(port, shown(issued.cert, issued.key)), None,
                        "one %s does not" % name)
            tap.is_(visit(port, certs.context()), None, "none at all does not")
            tap.is_(visit(port, shown(good.cert, good.key, ssl.TLSVersion.TLSv1_2)), None,
                    "TLS 1.2 does not")
            tap.is_(visit(port, shown(good.cert, good.key)), (KEY, 0),
                    "a peer with a valid certificate is told to prove a key, and nothing else")
            tap.is_(members(c.node(0)), before, "the members are as they were")
            tap.ok(c.node(0).logs("certificate has expired"), "the log says what was wrong",
                   c.node(0).stderr())
            reloaded(c, ca, good)
        with Cluster(2, *node, cluster_keys=path) as c:
            intruder(c.node(0), "a node with a good certificate and another key",
                     "has none of this node's keys", "but none of this node's keys",
                     cluster_keys=keys.make("two"), peer_cert=good.cert, peer_key=good.key,
                     peer_ca=ca.cert)
        serving = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        serving.load_cert_chain(good.cert, good.key)
        tap.is_(called(serving, path, node), b"MAGPIE", "a node greets a peer with a valid one")
        for name, issued in wrong.items():
            serving = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            serving.load_cert_chain(issued.cert, issued.key)
            tap.is_(called(serving, path, node), b"", "and says nothing to one %s" % name)
        refused(ca, good, wrong, path)


def seen(port, good):
    """The certificate that a node shows."""
    with socket.create_connection(("127.0.0.1", port), DEADLINE) as sock, \
            shown(good.cert, good.key).wrap_socket(sock) as tls:
        return tls.getpeercert(True)


def reloaded(c, ca, good):
    """SIGHUP has a node read its certificate again; one that is not good changes nothing."""
    port, node = c.cluster_ports[0], c.node(0)
    links = node.figure("served")
    tap.ok(node.logs("peer_cert: certificate expires in "),
           "the log says that the certificate ends soon", node.stderr())
    old, new = seen(port, good), ca.issue("magpie")
    shutil.copy(good.cert, good.cert + ".old")
    shutil.copy(good.key, good.key + ".old")
    shutil.copy(new.cert, good.cert)
    node.proc.send_signal(signal.SIGHUP)  # the key is still that of the old one
    tap.ok(wait_until(lambda: "keeping the previous certificates" in node.stderr()),
           "a key that does not belong to the certificate is complained of", node.stderr())
    tap.is_(seen(port, new), old, "... and the old one is shown")
    shutil.copy(new.key, good.key)
    node.proc.send_signal(signal.SIGHUP)
    tap.ok(wait_until(lambda: seen(port, new) != old), "then the new one is")
    c.agree(2)
    tap.ok(node.figure("served") >= links, "no connection was lost by it", node.cluster())


def refused(ca, good, wrong, path):
    """What would never work is said at the start."""
    def start(text, name, *options):
        try:
            with Node(6, "--cluster=yes", "--cluster-port=-1", *options):
                tap.ok(False, name)
        except NotStarted as error:
            tap.ok(re.search(text, str(error)), name, error)

    show = ["--peer-cert=" + good.cert, "--peer-key=" + good.key]
    start("needs cluster_keys", "certificates without keys leave gossip open", *show,
          "--peer-ca=" + ca.cert)
    start("needs peer_ca", "a certificate without a CA to check it is refused", *show,
          "--cluster-keys=" + path)
    for name, issued in wrong.items():
        start("other nodes would refuse it", "one does not start with a certificate %s" % name,
              "--peer-cert=" + issued.cert, "--peer-key=" + issued.key, "--peer-ca=" + ca.cert,
              "--cluster-keys=" + path)


# -- while it runs -----------------------------------------------------------


def reconnects(node):
    """How often each link of a node was made anew."""
    with node.conn() as conn:
        rows = conn.stats(b"peers")
    return [int(value) for name, value in rows.items() if name.endswith(":reconnects")]


def removing_a_key_resets_its_links():
    """A link that was authenticated with a removed key is closed and opened again."""
    ca = certs.Authority()
    good = ca.issue("magpie")
    links_anew()
    links_anew("--peer-cert=" + good.cert, "--peer-key=" + good.key, "--peer-ca=" + ca.cert)


def links_anew(*words):
    """... also if there are certificates beside the keys."""
    key = os.urandom(32)
    with Keys() as keys:
        for index in range(2):
            path = keys.make(str(index), key)
        with Cluster(2, *words, cluster_keys=os.path.join(os.path.dirname(path), "%d")) as c:
            before = [reconnects(node) for node in c.running()]
            done = subprocess.run([CTL, "-s", "127.0.0.1:%d" % c.client_ports[0], "keys", "rotate"],
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=AGREE)
            tap.is_(done.returncode, 0, "the key is exchanged", done.stdout)
            tap.ok(all(before) and wait_until(lambda: all(
                now > was for node, rows in zip(c.running(), before)
                for now, was in zip(reconnects(node), rows))), "every link is a new one",
                   (before, [reconnects(node) for node in c.running()]))
            c.agree(2)
            tap.is_([node.figure("died") for node in c.running()], [0, 0],
                    "no node was declared dead")


def logins_without_a_cluster_key_cause_warnings():
    with tempfile.TemporaryDirectory() as folder:
        users, config = os.path.join(folder, "users"), os.path.join(folder, "magpie.conf")
        for name, text in (users, "app:secret\n"), (config, "cluster=yes\nauth_file=%s\n" % users):
            with open(name, "w") as file:
                file.write(text)
        with Node(0, "--config=" + config, "--cluster-port=%d" % cluster.free_ports(1)[0],
                  "--http=127.0.0.1:0", env={"MAGPIE_HTTP_TOKEN": "t"}) as node:
            tap.ok(node.logs("cluster_keys is not set"), "the log", node.stderr())
            code, text = node.ctl("config", "check", config)
            tap.ok(code == 0 and "cluster_keys is not set" in text, "config check", text)
            with open(config, "w") as file:
                file.write("secret\n")
            login = ("--user", "app", "--password-file", config)
            tap.ok(wait_until(lambda: "bypasses logins" in node.ctl(*login, "status")[1]), "status")
            answer = web.ask(node, "GET", "/cluster", headers={"Authorization": "Bearer t"})[2]
            tap.is_(answer.get("unprotected"), True, "the dashboard's data")


if __name__ == "__main__":
    program_exists()
    certs.program_exists()
    overheard()  # starts a node, which may take longer than another waits for a greeting
    tap.run([plaintext_is_refused_with_keys, node_without_the_key_cannot_join,
             peer_certificates_are_verified, removing_a_key_resets_its_links,
             logins_without_a_cluster_key_cause_warnings])
