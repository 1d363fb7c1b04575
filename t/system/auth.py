#!/usr/bin/python3
"""Tests logins. The same dialogs run against memcached -Y and Magpie, and are compared byte by
byte. Also: SASL, every port, changing files, password guessing."""

import base64
import json
import os
import re
import signal
import socket
import sys
import urllib.error
import urllib.request

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import packets  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from logins import MEMCACHED, NOOP, login, plain, user_file  # noqa: E402
from packets import packet  # noqa: E402
from server import (  # noqa: E402
    DEADLINE, REFERENCE, Conn, Server, exits, program_exists, wait_until)

STRANGER = b"CLIENT_ERROR unauthenticated\r\n"
WRONG = b"CLIENT_ERROR authentication failure\r\n"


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


def beside_memcached(users):
    """Both have the same file of users."""
    if MEMCACHED is None:
        tap.skip("memcached", "it is not installed")
        return
    with Server("-Y", users) as ours, Server("-Y", users, program=MEMCACHED) as theirs:
        text(ours, theirs)
        rows = [server.once(login() + b"stats settings\r\n") for server in (ours, theirs)]
        rows = [re.findall(rb"STAT (auth\S+ .*)\r", row) for row in rows]
        tap.is_(rows[0], rows[1], "stats settings")


# -- what only we do -------------------------------------------------------------------------------

def sasl_with_a_password_file(folder):
    """PLAIN needs no library. t/integration/auth_peers.py compares the replies with memcached's."""
    with open(os.path.join(folder, "pwdb"), "w") as pwdb:
        pwdb.write("bob:s3cret\n")
    right, step = plain(b"\0bob\0s3cret"), plain(b"\0bob\0s3cret", "sasl_step")
    with Server("-S", env={"MEMCACHED_SASL_PWDB": pwdb.name}) as server:
        for name, request, statuses in (
                ("mechanisms", packet("sasl_list"), [packets.OK]),
                ("no login", NOOP, [packets.AUTH]),
                ("the right password", right + NOOP, [packets.OK] * 2),
                ("in two steps", plain(b"") + step + NOOP, [0x21, packets.OK, packets.OK]),
                ("a wrong one", plain(b"\0bob\0x") + NOOP, [packets.AUTH] * 2),
                ("as another user", plain(b"alice\0bob\0s3cret") + NOOP, [packets.AUTH] * 2)):
            tap.is_([answer.status for answer in packets.answers(server.once(request))], statuses,
                    "SASL: " + name)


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
    with Server("-Y", users, "--login-timeout=0") as server, server.conn() as inside, \
            server.conn() as silent, server.conn() as talker:
        inside.ask(login())
        talker.send(b"set x 0 0 10\r\nbob")
        inside.ask(b"config set login_timeout=100ms\r\n")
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

        def answered():
            with urllib.request.urlopen(request, timeout=DEADLINE) as answer:
                return sum("error" not in row for row in json.load(answer)["nodes"])
        tap.ok(wait_until(lambda: answered() == 3), "HTTP asks the others without a login")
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
        server.logs("line 7 of")
        lines = re.findall(r"warning: auth_file: line (\d+) of .*whitespace", server.stderr())
        tap.is_(lines, ["2", "3", "5", "7"], "invisible blanks cause a warning",
                server.stderr())
        tap.ok("s3cret" not in server.stderr(), "without the password")
    os.chmod(users, 0o644)
    with Server("-Y", users) as server:
        tap.ok(server.logs("is world-readable"), "a file for all to read")
        tap.ok("no TLS" not in server.stderr(), "a loopback listener causes no warning")
    with Server("-Y", users, "-l", "0.0.0.0") as server:
        tap.ok(server.logs("no TLS") and "0.0.0.0" in server.stderr(),
               "a public listener without TLS does", server.stderr())


def main():
    """With files of their own."""
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached is asked anyway")
    with user_file() as (folder, users):
        beside_memcached(users)
        sasl_with_a_password_file(folder)
        every_port(folder, users)
        guesses(users)
        http(users)
        together(users)
        starts(folder, users)
        reload(users)
    tap.done()


if __name__ == "__main__":
    main()
