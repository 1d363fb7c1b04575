#!/usr/bin/python3
"""Runs the node's features under strace, and fails if the seccomp filter refuses a call."""

import base64
import contextlib
import glob
import http.client
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import compressing  # noqa: E402
import packets  # noqa: E402
import resp  # noqa: E402
import tap  # noqa: E402
import values  # noqa: E402
import web  # noqa: E402
from cluster import Cluster  # noqa: E402
from server import DEADLINE, Conn, Server, program_exists, wait_until  # noqa: E402

# The filter cannot see the flags of clone3(), so it makes the C library fall back to clone().
INTENDED = {"clone3"}
CALL = re.compile(r"\d+ +(?:<\.\.\. )?(\w+).* = -1 (?:ENOSYS|EPERM) ")


def refusals(path):
    """The calls that failed as the filter fails them, after it was installed."""
    def trace():
        with open(path, errors="replace") as file:
            text = file.read()
        first = text.partition(" ")[0]
        return text if re.search(r"^%s +\+\+\+ " % first, text, re.M) else None

    text = wait_until(trace)  # the tracer ends after the node
    if not text:
        raise AssertionError("the trace has no end")
    behind = re.split(r"seccomp\(SECCOMP_SET_MODE_FILTER.*\{len=", text)[-1]
    return {found.group(1) for found in map(CALL.match, behind.splitlines()) if found}


@contextlib.contextmanager
def traced(name):
    """Gives a folder, and a function that returns the prefix for one more traced node."""
    folder, paths = tempfile.mkdtemp(prefix="magpie-t-"), []

    def under():
        paths.append(os.path.join(folder, "trace.%d" % len(paths)))
        return ["strace", "-D", "-f", "-s", "0", "-o", paths[-1]]

    try:
        yield folder, under
        tap.is_(set().union(*map(refusals, paths)) - INTENDED, set(), name + ": no call is refused")
    finally:
        shutil.rmtree(folder)


def write(folder, name, text):
    """Returns the path of a new private file."""
    path = os.path.join(folder, name)
    with open(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600), "w") as file:
        file.write(text)
    return path


def protocols_and_administration():
    """Every listener, the log file, a reload, systemd's messages and locked memory."""
    with traced("protocols") as (folder, under), \
            socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        config, log = write(folder, "conf", "slow_log = 1us\n"), os.path.join(folder, "log")
        systemd.bind(os.path.join(folder, "notify"))
        systemd.settimeout(DEADLINE)
        env = {"NOTIFY_SOCKET": systemd.getsockname(), "WATCHDOG_USEC": "400000"}
        with Server("-vv", "-k", "-A", "-U", "-1", "--resp-port=-1", "--http=127.0.0.1:0",
                    "--config=" + config, "--log-file=" + log, "--log-rotate=64k", "-P",
                    os.path.join(folder, "pid"), env=env, under=under()) as s, s.conn() as c:
            tap.ok(wait_until(lambda: b"WATCHDOG" in systemd.recv(1000)), "the watchdog")
            systemd.close()  # unread messages would block the node
            with s.conn() as watcher:
                watcher.ask(b"watch fetchers\r\n")
                c.set(b"k", bytes(500000))
                tap.ok(c.get(b"k") and watcher.line(), "text, and a watcher")
            tap.ok(s.once(packets.packet("noop")), "binary")
            with Conn(socket.create_connection((s.host, s.ports["RESP INET"][0]), DEADLINE)) as r:
                tap.ok(resp.ask(r, b"PING"), "Redis")
            with socket.socket(type=socket.SOCK_DGRAM) as udp:
                udp.settimeout(DEADLINE)
                udp.sendto(b"\0\1\0\0\0\1\0\0mn\r\n", (s.host, s.ports["UDP INET"][0]))
                tap.ok(udp.recv(100), "UDP")
            tap.is_({web.status(s, "GET", path) for path in ("/", "/metrics", "/get/k", "/stats")},
                    {200}, "HTTP")
            for command in (b"stats", b"stats conns", b"lru_crawler metadump all", b"flush_all",
                            b"cache_memlimit 32", b"lru_crawler crawl all"):
                s.once(command + b"\r\n")
            tap.ok(wait_until(lambda: c.ask(b"get %s\r\n" % (b"k" * 200) * 50 + b"mn\r\n",
                                            b"MN\r\n") and glob.glob(log + ".*")), "log rotation")
            write(folder, "conf", "default_ttl = 1h\n")
            s.proc.send_signal(signal.SIGHUP)
            tap.ok(wait_until(lambda: c.set(b"t", b"v") and c.ask(b"mg t t\r\n") != b"HD t-1\r\n"),
                   "a reload")
            c.send(b"shutdown graceful\r\n")
            tap.is_(s.wait(), 0, "shutdown")
        path = os.path.join(folder, "socket")
        with Server("-s", path, tcp=False, unix=path, under=under()) as s:
            tap.ok(s.once(b"mn\r\n"), "a Unix socket")


def tls_and_logins():
    """Certificates, their reload, a file of users and Cyrus SASL."""
    ca = certs.Authority()
    made = ca.issue("magpie")
    with traced("TLS and logins") as (folder, under):
        with Server("-Z", "--tls-cert=" + made.cert, "--tls-key=" + made.key, "--tls-kernel=yes",
                    "--tls-session-cache=yes", "--http=btls:127.0.0.1:0", "-Y",
                    write(folder, "users", "bob:pw\n"), under=under()) as s:
            context = certs.context(ca)
            with Conn(context.wrap_socket(s.socket(), server_hostname="localhost")) as c:
                tap.is_((c.set(b"-", b"bob pw"), c.ask(b"refresh_certs\r\n")),
                        (b"STORED\r\n", b"OK\r\n"), "a login over TLS")
            https = http.client.HTTPSConnection(s.host, web.port_of(s), timeout=DEADLINE,
                                                context=context)
            with contextlib.closing(https):
                tap.is_(web.status(s, "GET", "/health", conn=https), 200, "HTTPS")
        if shutil.which("saslpasswd2") is None:
            tap.skip("Cyrus SASL", "saslpasswd2 is missing (Debian: sasl2-bin)")
            return
        write(folder, "memcached.conf", "mech_list: plain\nsasldb_path: %s/sasldb\n" % folder)
        subprocess.run(["saslpasswd2", "-a", "memcached", "-c", "-p", "-f", folder + "/sasldb",
                        "-u", os.uname().nodename, "bob"], input=b"pw", timeout=DEADLINE,
                       check=True)
        with Server("-S", env={"SASL_CONF_PATH": folder}, under=under()) as s, s.conn() as c:
            c.send(packets.packet("sasl_auth", b"PLAIN", b"\0bob\0pw"))
            tap.is_(packets.read(c).status, packets.OK, "Cyrus SASL")


def niceness(pid, thread):
    """Of the thread with that name; None before it has started."""
    for path in glob.glob("/proc/%d/task/*/stat" % pid):
        with contextlib.suppress(OSError), open(path) as file:
            name, _, rest = file.read().partition("(")[2].rpartition(")")
            if name == thread:
                return int(rest.split()[16])
    return None


def disk_and_compression():
    """Log, snapshots, recovery, the memory file, a dictionary, and the report of a crash."""
    with traced("disk") as (folder, under):
        options = ("--data-dir=" + folder + "/data", "--snapshot-after=64k", "--fsync=always")
        with Server(*options, under=under()) as s, s.conn() as c:
            wait_until(lambda: c.set(b"k", os.urandom(200000)) == b"STORED\r\n")
            tap.ok(wait_until(lambda: glob.glob(folder + "/data/snapshot.*")), "a snapshot")
            tap.ok(wait_until(lambda: niceness(s.pid, "mp-snapshot") >= 10),
                   "its thread yields to clients")
        s = Server(*options, under=under())
        tap.ok(wait_until(lambda: s.once(b"mg k\r\n") == b"HD\r\n"), "recovery")
        tap.is_(s.stop(signal.SIGABRT), -signal.SIGABRT, "a crash")
        shutil.rmtree(s.dir)
        for _ in range(2):
            with Server("-m", "16", "-e", folder + "/memory", under=under()) as s, s.conn() as c:
                kept = c.get(b"k")
                c.set(b"k", b"v")
        tap.is_(kept, b"v", "a memory file")
        with Server("-m", "16", under=under()) as s, s.conn() as c:
            if compressing.is_built_in(s):
                texts = values.kind("session").many(0, 50000)
                compressing.store(c, [(b"k%d" % i, text) for i, text in enumerate(texts)])
                tap.ok(wait_until(lambda: compressing.figure(s, "dictionary_bytes") > 0),
                       "compression")


def cluster():
    """Keys, certificates, a seed by name, votes on disk, a relayed setting and a drain."""
    ca = certs.Authority()
    made = ca.issue("magpie")
    with traced("cluster") as (folder, under):
        key, keys = base64.b64encode(os.urandom(32)).decode() + "\n", folder + "/keys.%d"
        for index in range(3):
            write(folder, "keys.%d" % index, key)
        with Cluster(3, under=[under() for _ in range(3)], cluster_keys=keys, peer_cert=made.cert,
                     peer_key=made.key, peer_ca=ca.cert, data_dir=folder + "/%d", threads=1,
                     write_level="quorum", replicas=3) as c:
            c.serves()
            tap.is_(c.node(0).once(b"cluster join localhost:%d\r\n" % c.cluster_ports[1]),
                    b"OK\r\n", "a seed by name")
            for words in (("config", "set", "--all", "default_ttl", "1h"),
                          ("cluster-keys", "rotate")):
                code, said = c.node(0).ctl(*words)
                tap.is_(code, 0, words[0], said)
            c.leave(2)


def main():
    """All of it."""
    program_exists()
    certs.program_exists()
    if shutil.which("strace") is None:
        tap.skip_all("strace is missing (Debian: apt-get install strace)")
    if subprocess.run(["strace", "true"], stderr=subprocess.DEVNULL, check=False).returncode:
        tap.skip_all("tracing is not permitted")
    with Server("-v") as s:
        s.once(b"mn\r\n")
        if s.status("Seccomp") != 2 or "cannot be filtered" in s.stderr():
            tap.skip_all("this build has no filter")
    tap.run([protocols_and_administration, tls_and_logins, disk_and_compression, cluster])


if __name__ == "__main__":
    main()
