#!/usr/bin/python3
"""Runs the same logins against Magpie, memcached -S and a redis-server with a password, and
compares the replies byte by byte. Also tests Cyrus SASL and real clients."""

import contextlib
import hmac
import os
import re
import shutil
import socket
import socketserver
import subprocess
import sys
import tempfile
import threading

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import packets  # noqa: E402
import redis_server  # noqa: E402
import scripts  # noqa: E402
import tap  # noqa: E402
from logins import MEMCACHED, NOOP, plain, user_file  # noqa: E402
from packets import packet  # noqa: E402
from server import DEADLINE, REFERENCE, Conn, NotStarted, Server, program_exists  # noqa: E402

HERE = os.path.dirname(os.path.abspath(__file__))
BINARY = [
    ("noop", NOOP), ("get", packet("get", b"a")), ("a quiet get", packet("getq", b"a")),
    ("stat", packet("stat")), ("quit", packet("quit")), ("an unknown one", packet(0x55)),
    ("a set", packets.store("set", b"a", b"v")),
    ("mechanisms", packet("sasl_list") + NOOP),
    ("the right password", plain(b"\0bob\0s3cret") + NOOP),
    ("in small letters", plain(b"\0bob\0s3cret", mechanism=b"plain") + NOOP),
    ("a wrong one", plain(b"\0bob\0s3cre") + NOOP),
    ("a wrong one, then the right one", plain(b"\0bob\0x") + plain(b"\0bob\0s3cret") + NOOP),
    ("in two steps", plain(b"") + plain(b"\0bob\0s3cret", "sasl_step") + NOOP),
    ("the second step alone", plain(b"\0bob\0s3cret", "sasl_step") + NOOP),
    ("for oneself", plain(b"bob\0bob\0s3cret") + NOOP),
    ("as another user", plain(b"alice\0bob\0s3cret") + NOOP),
    ("without a NUL", plain(b"bob") + NOOP),
    ("with one NUL too many", plain(b"\0bob\0s3cret\0") + NOOP),
    ("an unknown mechanism", plain(b"x", mechanism=b"FOO") + NOOP),
    ("a long one", plain(b"x", mechanism=b"F" * 33) + NOOP),
    ("a wrong one after the right one", plain(b"\0bob\0s3cret") + plain(b"\0bob\0x") + NOOP),
    ("an unknown mechanism after it", plain(b"\0bob\0s3cret") + plain(b"", mechanism=b"F") + NOOP),
    ("the second step after it", plain(b"\0bob\0s3cret") + plain(b"\0bob\0s3cret", "sasl_step")
     + NOOP),
]


def auth_counters(server):
    """Returns auth_cmds and auth_errors."""
    answers = packets.answers(server.once(plain(b"\0bob\0s3cret") + packet("stat")))
    rows = {answer.key: answer.value for answer in answers}
    return [int(rows[b"auth_cmds"]), int(rows[b"auth_errors"])]


def binary(ours, theirs, tag):
    """Each dialog with both."""
    before = [auth_counters(server) for server in (ours, theirs)]
    for name, request in BINARY:
        heard = [server.once(request) for server in (ours, theirs)]
        tap.is_(heard[0], heard[1], "%s: %s" % (tag, name))
    tap.is_(*[[new - old for new, old in zip(auth_counters(server), start)]
              for server, start in zip((ours, theirs), before)], "%s: auth_cmds, auth_errors" % tag)
    tap.is_(ours.once(b"get a\r\n"), b"", "%s: no text with -S" % tag)


def cyrus(folder, theirs):
    """Users that only Cyrus SASL knows; many clients at once."""
    try:
        with Server("-S", env={"SASL_CONF_PATH": folder, "MEMCACHED_SASL_PWDB": None}) as ours:
            binary(ours, theirs, "Cyrus SASL")
            conns = [ours.conn() for _ in range(60)]
            for at, conn in enumerate(conns):
                password = b"wrong%d" % at if at % 3 == 0 else b"s3cret"
                conn.send(plain(b"\0bob\0" + password) + NOOP)
            tap.is_([packets.read(conn).status for conn in conns],
                    [packets.AUTH if at % 3 == 0 else packets.OK for at in range(60)],
                    "60 clients, 20 of them with passwords of their own that are wrong")
            for conn in conns:
                conn.close()
            log = ours.stderr()
            tap.ok(not re.search("s3cret|wrong", log), "the log has no password", log)
        patience()
        mechanisms(folder)
    except NotStarted as error:
        if "not built in" not in str(error):
            raise
        tap.skip("Cyrus SASL", "it is not built in")


def cram_md5(server, password, user=b"bob", command=NOOP):
    """Logs in by RFC 2195.  Returns the statuses of both steps and of a command behind them."""
    with server.conn() as conn:
        conn.send(plain(b"", mechanism=b"CRAM-MD5"))
        challenge = packets.read(conn)
        digest = hmac.new(password, challenge.value, "md5").hexdigest().encode()
        conn.send(plain(user + b" " + digest, "sasl_step", b"CRAM-MD5") + command)
        return [challenge.status] + [packets.read(conn).status for _ in range(2)]


def mechanisms(folder):
    """The mechanisms of mech_list are offered, work, and are rate limited."""
    def start(names, *options):
        with open(os.path.join(folder, "memcached.conf"), "w") as conf:
            conf.write("mech_list: %s\nsasldb_path: %s/sasldb\n" % (names, folder))
        return Server("-S", *options, env={"SASL_CONF_PATH": folder, "MEMCACHED_SASL_PWDB": None})

    accepted, refused = [0x21, packets.OK, packets.OK], [0x21, packets.AUTH, packets.AUTH]
    with start("plain cram-md5 anonymous", "--failed-logins=2") as s:
        tap.is_(packets.answers(s.once(packet("sasl_list")))[0].value, b"CRAM-MD5 PLAIN",
                "list_mechs follows mech_list")
        for name in (b"ANONYMOUS", b"LOGIN"):
            tap.is_([a.status for a in packets.answers(s.once(plain(b"x", mechanism=name) + NOOP))],
                    [packets.AUTH] * 2, "%s is refused" % name.decode())
        s.once(plain(b"", mechanism=b"CRAM-MD5") * 2)  # left unfinished, for the leak checker
        tap.is_([cram_md5(s, b"x", b"eve") for _ in range(3)], [refused] * 3, "CRAM-MD5: no user")
        tap.is_([cram_md5(s, word) for word in (b"s3cret", b"a", b"s3cret", b"b", b"s3cret")],
                [accepted, refused, accepted, refused, refused], "CRAM-MD5: failed_logins by user")
    with open(os.path.join(folder, "pools"), "w") as pools:
        pools.write("own prefix=own: users=bob\n")
    with start("plain cram-md5", "--pools-file=" + pools.name) as s:
        for user in b"bob", b"bob@" + os.uname().nodename.encode():
            get = packet("get", b"other")
            by_plain = packets.answers(s.once(plain(b"\0%s\0s3cret" % user) + get))
            tap.is_([a.status for a in by_plain] + cram_md5(s, b"s3cret", user, get)[1:],
                    [packets.OK, packets.AUTH] * 2, "%s is a tenant" % user.decode())
    for name in ("scram-sha-256", "digest-md5"):
        with start(name) as s:
            report = []
            scripts.run(report, "pylibmc by " + name, "python3-pylibmc", "/usr/bin/python3",
                        os.path.join(HERE, "clients", "login.py"), ["pylibmc", "127.0.0.1", s.port],
                        dict(os.environ, PYTHONDONTWRITEBYTECODE="1"))
            scripts.show(report)


def sasl_beside_memcached(folder):
    """The real one has its SASL users in a file of another form."""
    if MEMCACHED is None or shutil.which("saslpasswd2") is None:
        tap.skip("memcached -S", "it or saslpasswd2 is missing (Debian: sasl2-bin)")
        return
    with open(os.path.join(folder, "memcached.conf"), "w") as conf:
        conf.write("mech_list: plain\nsasldb_path: %s/sasldb\n" % folder)
    subprocess.run(["saslpasswd2", "-a", "memcached", "-c", "-p", "-f", folder + "/sasldb", "-u",
                    os.uname().nodename, "bob"], input=b"s3cret", timeout=DEADLINE, check=True)
    with open(os.path.join(folder, "pwdb"), "w") as pwdb:
        pwdb.write("bob:s3cret:what memcached does not look at\n")
    env = {"SASL_CONF_PATH": folder, "MEMCACHED_SASL_PWDB": pwdb.name}
    with Server("-S", env=env, program=MEMCACHED) as theirs:
        with Server("-S", env=env) as ours:
            binary(ours, theirs, "a file")
        cyrus(folder, theirs)


class Saslauthd(socketserver.ThreadingMixIn, socketserver.UnixStreamServer):
    """Answers as saslauthd: bob at once, alice when it is let."""

    daemon_threads = True

    class Handler(socketserver.StreamRequestHandler):
        """Name, password, service and realm, each behind its length."""

        def handle(self):
            words = []
            while len(words) < 4:
                words.append(self.rfile.read(int.from_bytes(self.rfile.read(2), "big")))
            self.server.asked.set()
            if words[0] == b"alice":
                self.server.let.wait(3 * DEADLINE)
            good = b" ".join(words[:3]) in (b"bob s3cret memcached", b"alice hush memcached")
            with contextlib.suppress(BrokenPipeError):
                self.wfile.write(b"\0\2" + (b"OK" if good else b"NO"))

    def __init__(self, path):
        super().__init__(path, self.Handler)
        self.asked, self.let = threading.Event(), threading.Event()
        threading.Thread(target=self.serve_forever, daemon=True).start()


def patience():
    """No worker waits for an answer that takes its time."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
        os.chmod(folder, 0o755)
        with open(os.path.join(folder, "memcached.conf"), "w") as conf:
            conf.write("pwcheck_method: saslauthd\nsaslauthd_path: %s/mux\n" % folder)
        daemon = Saslauthd(folder + "/mux")
        env = {"SASL_CONF_PATH": folder, "MEMCACHED_SASL_PWDB": None}
        with Server("-S", "-t", "1", env=env) as s, \
                s.conn() as bob, s.conn() as alice, s.conn() as gone:
            bob.send(plain(b"\0bob\0s3cret"))
            tap.is_(packets.read(bob).status, packets.OK, "saslauthd knows bob")
            daemon.asked.clear()
            gone.send(plain(b"\0alice\0hush") + NOOP)
            alice.send(plain(b"\0alice\0hush") + NOOP)
            tap.ok(daemon.asked.wait(DEADLINE), "it is asked about alice")
            gone.close()
            bob.send(NOOP)
            tap.is_(packets.read(bob).status, packets.OK, "bob is served meanwhile")
            daemon.let.set()
            tap.is_([packets.read(alice).status for _ in range(2)], [packets.OK] * 2,
                    "alice is let in when it has answered")
            daemon.let.clear()
            daemon.asked.clear()
            gone = s.conn()
            gone.send(plain(b"\0alice\0wrong"))
            tap.ok(daemon.asked.wait(DEADLINE), "it is asked, and does not answer")
            tap.is_(s.stop(), 0, "the node ends all the same")
            gone.close()
            daemon.let.set()
        daemon.shutdown()


REDIS = [
    "GET a", "PING", "PING;QUIT;PING", "AUTH", "AUTH x;PING", "AUTH magpie;PING",
    "AUTH bob s3cret;PING", "AUTH bob x", "AUTH eve x", "AUTH a b c", "HELLO", "HELLO 3;PING",
    "HELLO 3 AUTH bob x", "HELLO 4", "HELLO x", "HELLO 3 FOO", "HELLO 3 AUTH bob",
    "HELLO 2 SETNAME x", 'HELLO 2 SETNAME "a b"', 'HELLO 2 AUTH bob s3cret SETNAME "a b";PING',
    "FOO", "GET", "COMMAND", "CLIENT ID", "AUTH magpie;AUTH x;PING",
    "AUTH magpie;HELLO 3 AUTH bob x;PING", ";;PING", "*0;PING", "SET a b;SET a c",
    "MSET a 1 b 2;PING", "MGET a b;PING", "DEL a b c;PING", "EXISTS a b;PING", "SELECT 0",
    "QUIT a", '"AUTH" "magpie";PING', 'GET "a', "*1;$a", "*1;$16385", "*11;$4;AUTH",
    "*2;$4;AUTH;$16385", "*2;$4;AUTH;$6;magpie;PING", "*3;$3;DEL;$1;a;$1;b;PING",
    "*10;" + "$1;a;" * 10 + "PING",
]


class Locked(redis_server.Redis):
    """One that wants a password, and says so as soon as it serves."""

    def answers(self):
        """True if it serves."""
        try:
            return self.ask("PING").startswith(b"-NOAUTH")
        except OSError:
            return False


def beside_redis(users):
    """The same commands to both."""
    if redis_server.PROGRAM is None:
        tap.skip("redis-server", "it is not installed")
        return
    if b" v=7.0." not in subprocess.check_output([redis_server.PROGRAM, "--version"]):
        tap.skip("redis-server", "logins follow Redis 7.0; later ones answer HELLO differently")
        return
    options = "--user default on >magpie ~* &* +@all --user bob on >s3cret ~* &* +@all".split()
    with Server("-Y", users, "--resp-port=-1", "--failed-logins=0") as ours, \
            Locked(*options) as theirs:
        for line in REDIS:
            request = line.replace(";", "\r\n").encode() + b"\r\n"
            heard = []
            for port in (ours.ports["RESP INET"][0], theirs.port):
                with Conn(socket.create_connection(("127.0.0.1", port), DEADLINE)) as conn:
                    conn.send(request)
                    heard.append(conn.finish())
            tap.is_(heard[0], heard[1], "redis: " + line[:60])


CLIENTS = [("pylibmc", "python3-pylibmc"), ("bmemcached", "python3-binary-memcached"),
           ("pymemcache", "python3-pymemcache"), ("redis", "python3-redis")]


def clients(users):
    """Each as its manual says, with the right password and a wrong one."""
    with Server("-Y", users, "--resp-port=-1", "--failed-logins=0") as server:
        for name, package in CLIENTS:
            port = server.ports["RESP INET"][0] if name == "redis" else server.port
            report = []
            scripts.run(report, name, package, "/usr/bin/python3",
                        os.path.join(HERE, "clients", "login.py"), [name, "127.0.0.1", port],
                        dict(os.environ, PYTHONDONTWRITEBYTECODE="1"))
            scripts.show(report)


def main():
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached is asked anyway")
    with user_file() as (folder, users):
        tap.guarded(sasl_beside_memcached, folder)
        tap.guarded(beside_redis, users)
        tap.guarded(clients, users)
    tap.done()


if __name__ == "__main__":
    main()
