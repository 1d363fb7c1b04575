#!/usr/bin/python3
"""Tests logins. The same dialogs run against memcached -Y, memcached -S, a redis-server with a
password and Magpie, and are compared byte by byte. Also: real clients, every port, changing files,
password guessing."""

import base64
import contextlib
import hmac
import json
import os
import re
import shutil
import signal
import socket
import socketserver
import subprocess
import sys
import tempfile
import threading
import urllib.error
import urllib.request

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))

import packets  # noqa: E402
import redis_server  # noqa: E402
import scripts  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from packets import packet  # noqa: E402
from server import (DEADLINE, REFERENCE, Conn, NotStarted, Server, exits,  # noqa: E402
                    program_exists, wait_until)

USERS = "bob:s3cret\nalice:hush\ndefault:magpie\n"
MEMCACHED = shutil.which("memcached")
STRANGER = b"CLIENT_ERROR unauthenticated\r\n"
WRONG = b"CLIENT_ERROR authentication failure\r\n"


def login(password=b"s3cret", user=b"bob"):
    """memcached's way to log in."""
    token = user + b" " + password
    return b"set x 0 0 %d\r\n%s\r\n" % (len(token), token)


def plain(message, op="sasl_auth", mechanism=b"PLAIN"):
    """SASL's."""
    return packet(op, mechanism, message, opaque=0x1234)


# -- text, as memcached -Y -------------------------------------------------------------------------

# (name, requests); one line answers each.
TEXT = [
    ("a command", [b"get a\r\n"]),
    ("an empty line", [b"\r\n"]),
    ("a meta command", [b"mg a v\r\n", b"mn\r\n"]),
    ("leaving", [b"quit\r\n", b"version\r\n"]),
    ("the right password", [login(), b"mn\r\n"]),
    ("a wrong one, a wrong user, the right one",
     [login(b"x"), login(user=b"eve"), b"get a\r\n", login(), b"mn\r\n"]),
    ("noreply is answered", [b"set x 0 0 10 noreply\r\nbob s3cret\r\n", b"mn\r\n"]),
    ("flags and expiry are nothing", [b"set x foo bar 10\r\nbob s3cret\r\n"]),
    ("a long key", [b"set %s 0 0 10\r\nbob s3cret\r\n" % (b"k" * 300)]),
    ("no blank", [b"set x 0 0 10\r\nbob:s3cret\r\n"]),
    ("no value", [b"set x 0 0 0\r\n\r\n"]),
    ("no line end", [b"set x 0 0 10\r\nbob s3cretXX"]),
    ("too few words", [b"set x 0\r\n"]),
    ("a line that ends in LF", [b"set x 0 0 10\nbob s3cret\r\n"]),
]


def text(ours, theirs):
    """Each dialog with both."""
    for name, requests in TEXT:
        heard = []
        for server in (ours, theirs):
            with server.conn() as conn:
                heard.append([conn.ask(request) for request in requests])
        tap.is_(heard[0], heard[1], "text: " + name)
    with ours.conn() as a, theirs.conn() as b:
        for conn in (a, b):
            conn.send(b"a" * 3000)
        tap.is_([a.closed(), b.closed()], [True, True], "text: a line without end")


# -- binary, as memcached -S -----------------------------------------------------------------------

NOOP = packet("noop", opaque=7)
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


def cram_md5(server, password, user=b"bob"):
    """Logs in by RFC 2195.  Returns the statuses of both steps and of a command behind them."""
    with server.conn() as conn:
        conn.send(plain(b"", mechanism=b"CRAM-MD5"))
        challenge = packets.read(conn)
        digest = hmac.new(password, challenge.value, "md5").hexdigest().encode()
        conn.send(plain(user + b" " + digest, "sasl_step", b"CRAM-MD5") + NOOP)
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
    for name in ("scram-sha-256", "digest-md5"):
        with start(name) as s:
            report = []
            scripts.run(report, "pylibmc by " + name, "python3-pylibmc", "/usr/bin/python3",
                        os.path.join(HERE, "clients", "login.py"), ["pylibmc", "127.0.0.1", s.port],
                        dict(os.environ, PYTHONDONTWRITEBYTECODE="1"))
            scripts.show(report)


def beside_memcached(folder, users):
    """The real one has its SASL users in a file of another form."""
    if MEMCACHED is None:
        tap.skip("memcached", "it is not installed")
        return
    with Server("-Y", users) as ours, Server("-Y", users, program=MEMCACHED) as theirs:
        text(ours, theirs)
        rows = [server.once(login() + b"stats settings\r\n") for server in (ours, theirs)]
        rows = [re.findall(rb"STAT (auth\S+ .*)\r", row) for row in rows]
        tap.is_(rows[0], rows[1], "stats settings")
    if shutil.which("saslpasswd2") is None:
        tap.skip("memcached -S", "saslpasswd2 is missing (Debian: sasl2-bin)")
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


# -- Redis -----------------------------------------------------------------------------------------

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


# -- real clients ----------------------------------------------------------------------------------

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


# -- what only we do -------------------------------------------------------------------------------

def every_port(folder, users):
    """No port can be used without a login."""
    unix = os.path.join(folder, "socket")
    listeners = "proto[ascii]:127.0.0.1:0,proto[binary]:127.0.0.1:0,proto[negotiating]:127.0.0.1:0"
    with Server("-Y", users, "-l", listeners) as server:
        for port, speaks in zip(server.ports["TCP INET"], ("text", "binary", "both")):
            heard = []
            for request in (b"get a\r\n", packet("get", b"a")):
                with Conn(socket.create_connection(("127.0.0.1", port), DEADLINE)) as conn:
                    conn.send(request)
                    heard.append(conn.finish())
            tap.is_(heard[0], b"" if speaks == "binary" else STRANGER,
                    "text at a listener for %s" % speaks)
            tap.is_([answer.status for answer in packets.answers(heard[1])],
                    [] if speaks == "text" else [packets.AUTH],
                    "binary at a listener for %s" % speaks)
    with Server("-Y", users, "-s", unix, tcp=False, unix=unix) as server:
        tap.is_(server.once(b"get a\r\n" + login() + b"get a\r\n"), STRANGER + b"STORED\r\nEND\r\n",
                "a Unix socket")


def reload(users):
    """SIGHUP: the file counts as a whole, or not at all."""
    with Server("-v", "-Y", users) as server, server.conn() as inside:
        inside.ask(login())

        def hangup(content, word):
            """Gives the file that content; waits until the log has the word."""
            before = server.stderr().count(word)
            with open(users, "w") as file:
                file.write(content)
            server.proc.send_signal(signal.SIGHUP)
            return wait_until(lambda: server.stderr().count(word) > before)

        tap.ok(hangup("bob:other\n", "auth: 1 users"), "SIGHUP reads the file again")
        tap.is_(server.once(login()), WRONG, "the old password is over")
        tap.is_(server.once(login(b"other")), b"STORED\r\n", "the new one is true")
        tap.is_(inside.ask(b"get a\r\n"), b"END\r\n", "a logged-in client stays")
        tap.ok(hangup("bob:other\nsesame\n", "line 2 is malformed"), "a wrong file is told of")
        tap.is_(server.once(login(b"other")), b"STORED\r\n", "and changes nothing")
        os.unlink(users)
        server.proc.send_signal(signal.SIGHUP)
        tap.ok(wait_until(lambda: "cannot open" in server.stderr()), "so does none")
        tap.is_(server.once(login(b"other")), b"STORED\r\n", "and no user is locked out")
        tap.ok(not re.search("s3cret|other|sesame", server.stderr()), "the log has no password",
               server.stderr())


def guesses(users):
    """failed_logins and login_timeout."""
    with Server("-Y", users, "--failed-logins=3") as server, server.conn() as conn:
        said = [conn.ask(login(b"guess%d" % i)) for i in range(5)]
        late = b"SERVER_ERROR too many failed logins, try again later\r\n"
        tap.is_(said, [WRONG] * 3 + [late] * 2, "a client that guesses is throttled")
        tap.is_(server.once(login()), late, "nor is that user from the same address")
        tap.is_(server.once(login(b"old", b"alice") * 100 + login(b"hush", b"alice")),
                late * 100 + b"STORED\r\n", "another user gets in, also after an outdated password")
        log = wait_until(lambda: re.search(r"login refused, too many.*from=\"127", server.stderr()))
        tap.ok(log, "the log names the address", server.stderr())
        tap.ok("guess" not in server.stderr(), "not with what", server.stderr())
    with Server("-Y", users, "--login-timeout=1s") as server, server.conn() as inside, \
            server.conn() as silent, server.conn() as talker:
        inside.ask(login())
        talker.send(b"set x 0 0 10\r\nbob")
        tap.ok(silent.closed(), "a silent client is closed after login_timeout")
        tap.ok(talker.closed(), "so is one that never finishes its login")
        tap.is_(inside.ask(b"mn\r\n"), b"MN\r\n", "a logged-in client is not")


def http(users):
    """By HTTP, too: name and password of a user, unless there is a token."""
    def asks(server, path, header=None):
        """The status of an answer."""
        request = urllib.request.Request(
            "http://127.0.0.1:%d%s" % (server.ports["HTTP"][0], path),
            headers={"Authorization": header} if header else {})
        try:
            with urllib.request.urlopen(request, timeout=DEADLINE) as answer:
                return answer.status
        except urllib.error.HTTPError as error:
            return error.code

    def basic(text):
        """As curl -u sends it."""
        return "Basic " + base64.b64encode(text.encode()).decode()

    with Server("-Y", users, "--http=127.0.0.1:0", "--failed-logins=4") as server:
        tap.is_([asks(server, path) for path in ("/health", "/", "/stats", "/metrics", "/get/a")],
                [200, 200, 401, 401, 401], "http: data routes need a login")
        tap.is_([asks(server, "/stats", header) for header in
                 (basic("bob:s3cret"), "Bearer alice:hush", "bearer bob:s3cret")], [200] * 3,
                "http: users")
        tap.is_([asks(server, "/stats", header) for header in
                 (basic("bob:hush"), "Bearer bob", "Basic !", "Bearer " + "x" * 600,
                  basic("bob:x\r\nstats"), basic("bob s3cret:"))], [401] * 6, "http: wrong ones")
        asks(server, "/stats", basic("bob:x"))
        asks(server, "/stats", basic("bob:y"))
        tap.is_([asks(server, "/stats", basic("bob:s3cret")), server.once(login())[:12]],
                [401, b"SERVER_ERROR"], "http: guesses count together with those of other clients")
    with Server("-Y", users, "--http=127.0.0.1:0", "--http-token=sesame") as server:
        tap.is_([asks(server, "/stats", "Bearer " + token) for token in ("sesame", "bob:s3cret")],
                [200, 401], "http: a token is all, if there is one")


def together(users):
    """Nodes do not log in at each other; clients do so wherever they come."""
    with Cluster(3, auth_file=users, login=login(), http="127.0.0.1:0") as c:
        with c.conn(0) as one, c.conn(1) as other:
            for key in range(60):
                one.set(b"k%d" % key, b"v%d" % key)
            tap.is_([other.get(b"k%d" % key) for key in range(60)],
                    [b"v%d" % key for key in range(60)], "three nodes are one cache")
        request = urllib.request.Request(
            "http://127.0.0.1:%d/stats?node=all" % c.node(0).ports["HTTP"][0],
            headers={"Authorization": "Bearer bob:s3cret"})
        with urllib.request.urlopen(request, timeout=DEADLINE) as answer:
            rows = json.load(answer)["nodes"]
        tap.is_([len(rows), [row for row in rows if "error" in row]], [3, []],
                "HTTP asks the others without a login of theirs")
        for node in c.nodes:
            with Conn(node.socket()) as stranger:
                tap.is_([stranger.ask(b"get k%d\r\n" % key) for key in range(9)], [STRANGER] * 9,
                        "none of them serves a client without a login")


def starts(folder, users):
    """Files that a node does not start with."""
    for content, said in (("sesame\n", "line 1 is malformed"), ("", "contains no users")):
        name = os.path.join(folder, "wrong")
        with open(name, "w") as file:
            file.write(content)
        code, heard = exits("-l", "127.0.0.1", "-p", "-1", "-Y", name)
        tap.ok(code and said in heard and "sesame" not in heard, "refused: " + said, (code, heard))
    code, heard = exits("-l", "127.0.0.1", "-p", "-1", "-Y", folder + "/none")
    tap.ok(code and "cannot open" in heard, "refused: no such file", (code, heard))
    name = os.path.join(folder, "blanks")
    with open(name, "w", newline="") as file:
        file.write("bob:s3cret\ntrailing:s3cret \r\nyaml: s3cret\n\ntab:s3cret\t\nin:my s3cret\r\n"
                   "before :s3cret")
    with Server("-Y", name) as server:
        lines = re.findall(r"warning: auth_file: line (\d+) of .*whitespace", server.stderr())
        tap.is_(lines, ["2", "3", "5", "7"], "invisible blanks cause a warning",
                server.stderr())
        tap.ok("s3cret" not in server.stderr(), "without the password")
    os.chmod(users, 0o644)
    with Server("-Y", users) as server:
        tap.ok("is world-readable" in server.stderr(), "a file for all to read")
        tap.ok("no TLS" not in server.stderr(), "a loopback listener causes no warning")
    with Server("-Y", users, "-l", "0.0.0.0") as server:
        tap.ok("0.0.0.0" in server.stderr() and "no TLS" in server.stderr(),
               "a public listener without TLS does", server.stderr())


def main():
    """With files of their own."""
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached is asked anyway")
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
        os.chmod(folder, 0o755)
        users = os.path.join(folder, "users")
        with open(users, "w") as file:
            file.write(USERS)
        os.chmod(users, 0o600)
        beside_memcached(folder, users)
        beside_redis(users)
        clients(users)
        every_port(folder, users)
        guesses(users)
        http(users)
        together(users)
        starts(folder, users)
        reload(users)
    tap.done()


if __name__ == "__main__":
    main()
