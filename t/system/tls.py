#!/usr/bin/python3
"""Tests TLS clients: which are accepted, on which listener, and that the protocols are unaffected.

Run against memcached (MAGPIED=memcached) the same checks hold, but where a row says why not, and so
they do with TLS_WORDS=ssl_kernel_tls where the kernel has its module "tls".
"""

import os
import re
import select
import signal
import socket
import ssl
import subprocess
import sys
import time

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))

import certs  # noqa: E402
import tap  # noqa: E402
from server import (DEADLINE, REFERENCE, NotStarted, Server, exits,  # noqa: E402
                    program_exists, wait_until)
from tls_world import BLOCKS, WORLD, connect, meets  # noqa: E402

CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))


def plainly(port, request=b"version\r\n"):
    """Returns what a plaintext client receives. The request is longer than a TLS record header,
    which OpenSSL waits for."""
    with socket.create_connection(("127.0.0.1", port), DEADLINE) as sock:
        sock.sendall(request)
        try:
            return sock.recv(100)[:8]
        except ConnectionError:
            return b""


# -- what is said ----------------------------------------------------------------------------------

def speak(s):
    """Talks to a server in all ways, and sizes."""
    with connect(s) as c:
        for size in (0, 1, 16383, 16384, 16385, 65536, 1000000, 7000000):
            value = os.urandom(size)
            tap.is_(c.set(b"k", value), b"STORED\r\n", "set of %d bytes" % size)
            tap.ok(c.get(b"k") == value, "and get")
        c.set(b"small", b"v")
        c.send(b"get small\r\n" * 20000)
        whole = b"VALUE small 0 1\r\nv\r\nEND\r\n" * 20000
        tap.ok(c.exact(len(whole)) == whole, "20000 gets in one go")
        tap.is_(c.ask(b"mg small v\r\n", b"v\r\n"), b"VA 1\r\nv\r\n", "meta")
    with connect(s) as c:
        c.send(b"\x80\x0a" + b"\0" * 22)
        tap.is_(c.exact(24)[:2], b"\x81\x0a", "binary")


def protocols():
    """Text, meta and binary, in pieces of all sizes."""
    with Server("-Z", "-I", "8m", *WORLD.words()) as s:
        speak(s)


def renewed(server, both):
    """The answers to a client that asks, has new keys, for both sides or its own, and asks again."""
    def hear(word, times):
        while said[0].count(word) < times:
            ready = select.select([client.stdout], [], [], DEADLINE)[0]
            part = os.read(client.stdout.fileno(), 65536) if ready else b""
            if not part:
                return
            said[0] += part

    said = [b""]
    with subprocess.Popen(["openssl", "s_client", "-connect", "127.0.0.1:%d" % server.port],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          bufsize=0) as client:
        for line, answer, times in ((b"version\n", b"VERSION", 1),
                                    (b"K\n" if both else b"k\n", b"KEYUPDATE", 1),
                                    (b"version\n", b"VERSION", 2)):
            try:
                client.stdin.write(line)
            except BrokenPipeError:
                break
            hear(answer, times)
        client.kill()
    return re.findall(b"VERSION", said[0])


def kernel_tls_sends_the_same_data():
    """What is sent is the same; with a kernel that cannot do it as well."""
    def connections():
        try:
            with open("/proc/net/tls_stat") as rows:
                return int(dict(row.split() for row in rows)["TlsTxSw"])
        except FileNotFoundError:
            return None

    if REFERENCE:
        tap.skip("ssl_kernel_tls", "Debian's OpenSSL knows nothing of it")
        return
    with Server("-Z", "-I", "8m", *WORLD.words("ssl_kernel_tls")) as s:
        before = connections()
        speak(s)
        tap.is_(renewed(s, False), [b"VERSION"] * 2, "a client may have new keys")
        tap.is_(renewed(s, True), [b"VERSION"] * (2 if before is None else 1),
                "a client that requests a key update from the kernel must reconnect")
        if before is None:
            tap.ok(s.logs('module "tls" not'),
                   "this kernel has no module tls: OpenSSL encrypts, and the log says so")
            return
        tap.ok('module "tls" not' not in s.stderr(), "this kernel has the module tls: no warning")
        tap.ok(connections() >= before + 2, "the kernel seals what is sent", connections() - before)
        with connect(s, maximum_version=ssl.TLSVersion.TLSv1_2) as c:
            tap.is_(c.ask(b"mn\r\n"), b"MN\r\n", "and has no part in TLS 1.2")
        tap.is_(meets(s), "in", "and others do not notice")


def commands_may_span_records():
    """TLS may cut anywhere: a command that comes in records of one byte, and many in one record."""
    with Server("-Z", *WORLD.words()) as s, connect(s) as c:
        for byte in b"set a 0 0 10\r\n0123456789\r\n":
            c.send(bytes([byte]))
        tap.is_(c.line(), b"STORED\r\n", "a set byte by byte")
        # More than one read takes, and then silence: what OpenSSL holds must not be forgotten.
        c.send(b"set b 0 0 10 noreply\r\n0123456789\r\n" * 450 + b"mn\r\n")
        tap.is_(c.line(), b"MN\r\n", "the end of a full record is answered at once")


# -- access ----------------------------------------------------------------------------------------

def client_certificates_follow_verify_mode():
    """What ssl_verify_mode asks of clients."""
    shown = (("nothing", None), ("ours", WORLD.client), ("an expired one", WORLD.expired),
             ("another authority's", WORLD.foreign))
    for mode, want in (("0", "in in in in"), ("1", "in in out out"), ("2", "out in out out"),
                       ("3", "out in out out")):
        words = WORLD.words("ssl_verify_mode=" + mode, "ssl_ca_cert=" + WORLD.ours.cert)
        with Server("-Z", *words) as s:
            for (name, cert), verdict in zip(shown, want.split()):
                tap.is_(meets(s, cert), verdict, "ssl_verify_mode=%s, the client shows %s"
                        % (mode, name))


def client_can_verify_the_server():
    """A client can verify the server's identity."""
    with Server("-Z", *WORLD.words()) as s:
        for name, ca, host, want in (
                ("its authority and address", WORLD.ours, "127.0.0.1", "fine"),
                ("its authority and name", WORLD.ours, "node.example", "fine"),
                ("another name", WORLD.ours, "other.example", "Hostname mismatch"),
                ("another authority", WORLD.theirs, "127.0.0.1", "unable to get local issuer")):
            said = "fine"
            with socket.create_connection(("127.0.0.1", s.port), DEADLINE) as sock:
                try:
                    certs.context(ca).wrap_socket(sock, server_hostname=host).close()
                except ssl.SSLError as error:
                    said = str(error)
            tap.ok(want in said, "the client wants " + name, said)


def downgrade_is_refused():
    """Obsolete TLS versions are refused."""
    v10, v12, v13 = (getattr(ssl.TLSVersion, v) for v in ("TLSv1", "TLSv1_2", "TLSv1_3"))
    for least, want in (("2", "out in in"), ("3", "out out in")):
        with Server("-Z", *WORLD.words("ssl_min_version=" + least)) as s:
            for version, verdict in zip((v10, v12, v13), want.split()):
                tap.is_(meets(s, minimum_version=version, maximum_version=version), verdict,
                        "ssl_min_version=%s and %s" % (least, version.name))
    with Server("-Z", *WORLD.words("ssl_ciphers=ECDHE-ECDSA-AES256-GCM-SHA384")) as s:
        with connect(s, maximum_version=v12) as c:
            tap.is_(c.sock.cipher()[0], "ECDHE-ECDSA-AES256-GCM-SHA384", "ssl_ciphers")


def plaintext_and_tls_do_not_mix():
    """A plaintext client gets no reply from a TLS port, and vice versa."""
    with Server("-Z", *WORLD.words()) as s:
        tap.is_(plainly(s.port), b"", "a plain client at a TLS port")
        tap.is_(plainly(s.port, b"GET / HTTP/1.1\r\n\r\n"), b"", "and a browser")
    with Server() as s:
        tap.is_(meets(s), "out", "a TLS client at a plain port")


def listeners():
    """notls:, btls: and mtls: before an address."""
    def ports(server):
        return server.ports["TCP INET"]

    with Server("-Z", "-l", "notls:127.0.0.1,127.0.0.2", "-p", "-1", *WORLD.words()) as s:
        tap.is_(plainly(ports(s)[0]), b"VERSION ", "notls: is plain")
    if REFERENCE:
        tap.skip("btls: and mtls:", "1.6.18 does not have them")
        return
    words = WORLD.words("ssl_verify_mode=2", "ssl_ca_cert=" + WORLD.ours.cert)
    where = "127.0.0.1:0,btls:127.0.0.1:0,mtls:127.0.0.1:0,notls:127.0.0.1:0"
    with Server("-l", where, "--resp-port=-1", *words) as s:
        given, basic, mutual, bare = ports(s)
        tap.is_(plainly(given), b"VERSION ", "without -Z no prefix is plain")
        tap.is_(plainly(bare), b"VERSION ", "and so is notls:")
        tap.is_((meets(s, None, basic), meets(s, WORLD.client, basic)), ("in", "in"),
                "btls: requests no client certificate")
        tap.is_((meets(s, None, mutual), meets(s, WORLD.client, mutual)), ("out", "in"),
                "mtls: requires one")
        again = certs.context(WORLD.ours)
        with socket.create_connection(("127.0.0.1", basic), DEADLINE) as sock:
            first = again.wrap_socket(sock, server_hostname="127.0.0.1")
            first.sendall(b"mn\r\n")
            first.recv(10)
            session = first.session
        with socket.create_connection(("127.0.0.1", mutual), DEADLINE) as sock:
            try:
                second = again.wrap_socket(sock, server_hostname="127.0.0.1", session=session)
                second.sendall(b"mn\r\n")
                said = second.recv(10)
            except (ssl.SSLError, ConnectionError):
                said = b""
            tap.is_(said, b"", "and what began at btls: does not go on at mtls:")
    with Server("-Z", "--resp-port=-1", *WORLD.words()) as s:
        port = s.ports["RESP INET"][0]
        with connect(s, port=port) as c:
            tap.is_(c.ask(b"PING\r\n"), b"+PONG\r\n", "clients of Redis speak TLS, too")
        tap.is_(plainly(port, b"PING\r\n"), b"", "and nothing else")
    path = "/tmp/magpie-tls-%d" % os.getpid()
    with Server("-Z", "-s", path, *WORLD.words(), tcp=False, unix=path) as s, s.conn() as c:
        tap.is_(c.ask(b"mn\r\n"), b"MN\r\n", "a Unix socket is plain")
    os.unlink(path)


# -- certificates that change ----------------------------------------------------------------------

def shown_by(server):
    """The name of the certificate that a new client sees."""
    with connect(server) as c:
        return c.sock.getpeercert()["subject"][0][0][1]


def refresh():
    """New files serve new connections; the old ones live on."""
    files = [os.path.join(WORLD.ours.dir, name) for name in ("now.pem", "now.key")]

    def put(issued):
        for source, target in zip(issued[:2], files):
            with open(source, "rb") as read, open(target + ".new", "wb") as write:
                write.write(read.read())
            os.replace(target + ".new", target)

    put(WORLD.node)
    with Server("-Z", "-o", "ssl_chain_cert=%s,ssl_key=%s" % tuple(files)) as s:
        with connect(s) as old:
            old.set(b"k", b"v")
            tap.is_(shown_by(s), "node.example", "the certificate of the start")
            put(WORLD.other)
            tap.is_(old.ask(b"refresh_certs\r\n"), b"OK\r\n", "refresh_certs")
            tap.is_(shown_by(s), "other.example", "then the new one")
            tap.is_(old.get(b"k"), b"v", "and connections live on")
            os.unlink(files[0])
            said = old.ask(b"refresh_certs\r\n")
            tap.ok(said.startswith(b"Error ") and files[0].encode() in said and
                   b"No such file" in said, "what is missing is named", said)
            tap.is_(shown_by(s), "other.example", "and the old one stays")
            if REFERENCE:
                tap.skip("SIGHUP", "1.6.18 ends")
                return
            put(WORLD.node)
            s.proc.send_signal(signal.SIGHUP)
            tap.ok(wait_until(lambda: shown_by(s) == "node.example"), "SIGHUP")
            tap.is_(old.get(b"k"), b"v", "and connections live on")
            with open(files[0], "w") as broken:
                broken.write("nonsense")
            s.proc.send_signal(signal.SIGHUP)
            tap.ok(wait_until(lambda: "keeping the prev" in s.stderr()), "a broken file is logged",
                   s.stderr())
            tap.is_(shown_by(s), "node.example", "and changes nothing")
    with Server() as s, s.conn() as c:
        tap.ok(re.fullmatch(rb"(Error TLS not enabled|ERROR)\r\n", c.ask(b"refresh_certs\r\n")),
               "refresh_certs without TLS")


def sessions():
    """A second connection goes on where the first one ended."""
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        with Server("-Z", *WORLD.words("ssl_session_cache")) as s:
            context = certs.context(WORLD.ours)
            context.maximum_version = version
            reused, session = [], None
            for _ in range(3):
                with socket.create_connection(("127.0.0.1", s.port), DEADLINE) as sock:
                    wrapped = context.wrap_socket(sock, server_hostname="127.0.0.1",
                                                  session=session)
                    wrapped.sendall(b"mn\r\n")
                    wrapped.recv(10)
                    reused.append(wrapped.session_reused)
                    session = wrapped.session
            tap.is_(reused, [False, True, True], "%s: sessions are resumed" % version.name)


# -- statistics ------------------------------------------------------------------------------------

def tls_stats_match_memcached():
    """stats, as memcached has them."""
    began = time.monotonic()
    with Server("-Z", *WORLD.words("ssl_session_cache")) as s, connect(s) as c:
        wait_until(lambda: REFERENCE or c.stats()["ssl_handshake_errors"] == "1")  # the start's probe
        before = c.stats()
        plainly(s.port)
        wait_until(lambda: REFERENCE or
                   c.stats()["ssl_handshake_errors"] != before["ssl_handshake_errors"])
        after = c.stats()
        if not REFERENCE:  # 1.6.18 counts other errors, and from another moment
            tap.is_(int(after["ssl_handshake_errors"]) - int(before["ssl_handshake_errors"]), 1,
                    "ssl_handshake_errors")
            tap.between(int(after["time_since_server_cert_refresh"]), 0,
                        time.monotonic() - began + 2, "time_since_server_cert_refresh")
        meets(s)
        tap.ok(int(c.stats()["ssl_new_sessions"]) > int(before["ssl_new_sessions"]),
               "ssl_new_sessions")
        if not REFERENCE:
            tap.is_(len(after), 97, "memcached's number of rows")
            tap.ok(wait_until(lambda: re.search("wrong version number|http request", s.stderr())),
                   "the log says why", s.stderr())
        got = c.stats(b"settings")
        tap.is_([got[key] for key in ("ssl_enabled", "ssl_chain_cert", "ssl_min_version")],
                ["yes", WORLD.node.cert, "tlsv1.2"], "stats settings")


def watchers_see_tls_errors():
    """watch connevents says why TLS failed."""
    if REFERENCE:
        tap.skip("conntlserr", "1.6.18 does not have it")
        return
    with Server("-Z", *WORLD.words()) as s, connect(s) as c:
        wait_until(lambda: c.stats()["ssl_handshake_errors"] == "1")  # the start's probe
        c.ask(b"watch connevents\r\n")
        plainly(s.port)
        line = next(line for line in iter(c.line, b"") if b"wrong version" in line)
        tap.ok(b"type=conntlserr fd=" in line and b"msg=wrong version number" in line,
               "conntlserr has the reason", line)


def stopped_in_a_handshake():
    """Unfinished handshakes do not delay the end."""
    if REFERENCE:
        tap.skip("the end in a handshake", BLOCKS)
        return
    with Server("-Z", "-v", *WORLD.words()) as s, connect(s) as c, s.socket() as silent_one:
        silent_one.sendall(b"\x16")
        wait_until(lambda: int(c.stats()["total_connections"]) >= 3)
        tap.is_(s.stop(), 0, "the server ends")
        tap.ok("did not finish" not in s.stderr(), "without its grace period", s.stderr())


def invalid_tls_setup_does_not_start():
    """A server that could not be talked to does not start."""
    for words, want in (
            ("ssl_chain_cert=/nonexistent/cert", "/nonexistent/cert"),
            ("ssl_chain_cert=%s,ssl_key=%s" % (WORLD.node.cert, WORLD.other.key), "mismatch"),
            ("ssl_chain_cert=" + WORLD.node.cert, "ssl" if REFERENCE else "tls_key"),
            (WORLD.words("ssl_ca_cert=/nonexistent/ca")[1], "/nonexistent/ca"),
            (WORLD.words("ssl_ciphers=nonsense")[1], "nonsense")):
        code, said = exits("-l", "127.0.0.1", "-p", "-1", "-Z", "-o", words)
        tap.ok(code not in (None, 0) and want in said, "refused: " + words.split("/")[0], said)
    try:
        with Server("-Z", "-o", "ssl_chain_cert=" + WORLD.node.both) as s:
            tap.is_(meets(s), "in", "one file may have both, certificate and key")
    except NotStarted as error:
        tap.ok(REFERENCE, "one file may have both, certificate and key", error)


def expiring_certificate_warns_at_start():
    """An expired or nearly expired certificate causes a warning at startup."""
    if REFERENCE:
        tap.skip("certificates that end", "memcached says nothing")
        return
    for issued, want in ((WORLD.expired, "expired 1 days"), (WORLD.node, None),
                         (WORLD.ours.issue("long.example", days=29.5, age=300), "in 29 days"),
                         (WORLD.ours.issue("short.example", days=5, age=9), None),
                         (WORLD.ours.issue("late.example", days=1.52, age=9), "in 36 hours")):
        with Server("-Z", "-o", "ssl_chain_cert=" + issued.both) as s:
            s.stop()  # the log is complete then
            said = s.stderr()
            tap.ok(want in said if want else "expire" not in said, "the log: %s" % want, said)


def datagrams():
    """UDP has no TLS: it is no way past certificates, and else the log says so."""
    ca = "ssl_ca_cert=" + WORLD.ours.cert
    if REFERENCE:
        tap.skip("UDP beside TLS", "memcached accepts all UDP clients")
        return
    for args in (("-l", "127.0.0.1", "-Z", *WORLD.words(ca, "ssl_verify_mode=2")),
                 ("-l", "127.0.0.1", "-l", "mtls:127.0.0.2", *WORLD.words(ca))):
        with Server("-U", "-1", *args) as s:
            tap.ok("UDP INET" not in s.ports and s.logs("UDP stays off"),
                   "off where clients must show certificates", (s.ports, s.stderr()))
    with Server("-Z", "-U", "-1", *WORLD.words()) as s:
        tap.ok(s.logs("TLS does not protect UDP"), "a warning where they need not")


def mtls_without_authority():
    """The node starts, as memcached does, and that listener accepts no client."""
    with Server("-Z", "-l", "mtls:127.0.0.1", *WORLD.words()) as s:
        tap.is_([meets(s), meets(s, WORLD.ours.issue("client.example"))], ["out"] * 2,
                "mtls: without tls_ca refuses clients with and without a certificate")
        tap.ok(b"MN" not in s.once(b"mn\r\nmn\r\n"), "and those without TLS")


def tools():
    """openssl s_client and magpiectl.  t/integration/tls_clients.py has the libraries."""
    with Server("-Z", *WORLD.words()) as s:
        done = subprocess.run(
            ["openssl", "s_client", "-connect", "127.0.0.1:%d" % s.port, "-CAfile",
             WORLD.ours.cert, "-verify_return_error", "-quiet"],
            input=b"version\r\nquit\r\n", stdout=subprocess.PIPE, stderr=subprocess.PIPE,
            timeout=60, check=False)
        tap.ok(b"VERSION 1.6." in done.stdout, "openssl s_client", done)
        if not REFERENCE:
            done = subprocess.run([CTL, "-s", "127.0.0.1:%d" % s.port, "status"],
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60,
                                  check=False)
            tap.ok(b"does it want --tls?" in done.stdout, "magpiectl without --tls", done)


if __name__ == "__main__":
    program_exists()
    tap.run([protocols, kernel_tls_sends_the_same_data, commands_may_span_records,
             client_certificates_follow_verify_mode, client_can_verify_the_server,
             downgrade_is_refused, plaintext_and_tls_do_not_mix, listeners, refresh, sessions,
             tls_stats_match_memcached, watchers_see_tls_errors,
             stopped_in_a_handshake, invalid_tls_setup_does_not_start,
             expiring_certificate_warns_at_start, datagrams, mtls_without_authority, tools])
