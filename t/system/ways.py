#!/usr/bin/python3
"""How magpiectl and magpie-bench reach servers: under TLS, with a login; and those that mean ill.

MAGPIED=memcached runs the same checks on memcached.
"""

import os
import pathlib
import pty
import signal
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import tap  # noqa: E402
from cluster import free_ports  # noqa: E402
from fake_servers import Liar  # noqa: E402
from server import DEADLINE, REFERENCE, Server, program_exists, wait_until  # noqa: E402

CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))
BENCH = os.path.abspath(os.environ.get("MAGPIEBENCH", "./magpie-bench"))
DONE, _, USAGE, FAILED = range(4)
SECRET = "open-sesame"


def run(*words, env=None):
    """Exit code and all that a program says."""
    done = subprocess.run(words, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, timeout=60, env=dict(os.environ, **(env or {})))
    return done.returncode, done.stdout.decode("utf-8", "replace")


def ctl(port, *words, **more):
    """magpiectl for the server at a port."""
    return run(CTL, "--timeout", "%d" % DEADLINE, "-s", "127.0.0.1:%d" % port, *words, **more)


def load(port, *words, **more):
    """A short load on the server at a port."""
    return run(BENCH, "-s", "127.0.0.1:%d" % port, "--requests", "250", "--keys", "100",
               "--connections", "5", "--verify", *words, **more)


def refused(answer, why, name):
    """One check: an error, and what it says."""
    tap.ok(answer[0] in (1, FAILED) and why in answer[1] and "\n" not in answer[1].strip(), name,
           answer)


def tls_server(shown, *more):
    """A server that speaks TLS alone."""
    return Server("-Z", "-o", ",".join(("ssl_chain_cert=" + shown.cert, "ssl_key=" + shown.key)
                                       + more))


def suspended_client_goes_on_under_tls():
    """Ctrl-Z and fg interrupt a wait for the server. That is no timeout."""
    def state(pid):
        with open("/proc/%d/stat" % pid) as line:
            return line.read().rpartition(") ")[2][0]

    with tls_server(certs.Authority().issue("node.example")) as s:
        s.proc.send_signal(signal.SIGSTOP)
        with subprocess.Popen([CTL, "--timeout", "%d" % DEADLINE, "-s", "127.0.0.1:%d" % s.port,
                               "--tls", "--insecure", "set", "a", "1"], stderr=subprocess.PIPE) as c:
            wait_until(lambda: state(c.pid) == "S")
            c.send_signal(signal.SIGSTOP)
            wait_until(lambda: state(c.pid) == "T")
            c.send_signal(signal.SIGCONT)
            wait_until(lambda: state(c.pid) in "SZ")
            s.proc.send_signal(signal.SIGCONT)
            tap.is_((c.stderr.read(), c.wait()), (b"", DONE), "magpiectl completes its handshake")


def certificates():
    """Which server certificates are trusted."""
    ours, theirs = certs.Authority("Ours"), certs.Authority("Theirs")
    good = ("--tls", "--ca", ours.cert)
    with tls_server(ours.issue("node.example")) as s:
        tap.is_(ctl(s.port, *good, "set", "a", "1")[0], DONE, "magpiectl under TLS")
        tap.is_(ctl(s.port, *good, "get", "a"), (DONE, "1"), "reads what it wrote")
        tap.is_(ctl(s.port, *good, "--tls-name", "node.example", "get", "a")[0], DONE,
                "a name of the certificate")
        tap.is_(ctl(s.port, "--tls", "--insecure", "get", "a")[0], DONE, "any CA")
        for protocol, depth in (("text", "1"), ("meta", "50"), ("binary", "50")):
            depth = "1" if REFERENCE else depth  # it forgets bytes in OpenSSL
            code, said = load(s.port, *good, "--protocol", protocol, "--depth", depth,
                              "--value-size", "0-50000", "--idle", "3")
            tap.ok(code == DONE and " under TLS and 3 idle" in said,
                   "a load under TLS: %s, depth %s" % (protocol, depth), said)
        for tool in (lambda *words: ctl(s.port, *words, "version"),
                     lambda *words: load(s.port, *words)):
            refused(tool("--tls", "--ca", theirs.cert), "certificate verify failed",
                    "a certificate of another CA")
            refused(tool("--tls"), "certificate verify failed",
                    "a CA that the system does not trust")
            refused(tool(*good, "--tls-name", "other.example"), "hostname mismatch",
                    "another's name")
        refused(ctl(s.port, "version"), "onnection", "not under TLS")  # closed, or reset
    with tls_server(ours.issue("late.example", days=-1)) as s:
        refused(ctl(s.port, *good, "version"), "certificate has expired", "one that has expired")
    mine, stranger = ours.issue("me"), theirs.issue("me")
    with tls_server(ours.issue("node.example"), "ssl_verify_mode=2",
                    "ssl_ca_cert=" + ours.cert) as s:
        tap.is_(ctl(s.port, *good, "--cert", mine.cert, "--key", mine.key, "set", "a", "1")[0],
                DONE, "a certificate of our own")
        tap.is_(load(s.port, *good, "--cert", mine.both)[0], DONE, "and its key in one file")
        tap.is_(ctl(s.port, *good, "get", "a")[0], FAILED, "none")
        tap.is_(ctl(s.port, *good, "--cert", stranger.both, "get", "a")[0], FAILED, "a wrong one")


def copy_from_plaintext_to_tls_works():
    """From a server that knows no TLS to one that knows nothing else."""
    ours = certs.Authority("Ours")
    with tls_server(ours.issue("node.example")) as new, Server() as old:
        refused(ctl(old.port, "--tls", "--ca", ours.cert, "version"), "TLS: ", "no TLS there")
        old.once(b"set k 0 0 1\r\nv\r\n")
        both = ("--tls", "--ca", ours.cert)
        code, said = ctl(new.port, *both, "warm-from", "notls:127.0.0.1:%d" % old.port)
        tap.ok(code == DONE and "copied       1" in said, "warm-from notls:", said)
        done = subprocess.run([CTL, "-s", "127.0.0.1:%d" % new.port, *both, "shell"],
                              input=b"get k\nset k w\nget k\n", stdout=subprocess.PIPE, timeout=60)
        tap.is_((done.returncode, done.stdout), (DONE, b"v\nw\n"), "each line of a shell")


def logins():
    """Names and passwords."""
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o755)
        users, word = (os.path.join(folder, name) for name in ("users", "word"))
        for name, text in ((users, "me:%s\n" % SECRET), (word, SECRET + "\nnot this line\n")):
            with open(name, "w") as file:
                file.write(text)
        with Server("-Y", users) as s:
            logins_of(s, word)


def server_without_logins_keeps_no_password():
    """It executes the text login, which is a set."""
    with tempfile.TemporaryDirectory() as folder:
        with Server("--data-dir", folder) as s, s.conn() as c:
            for name, tool in (("magpiectl", lambda *words, **more: ctl(*words, "version", **more)),
                               ("magpie-bench", load)):
                code = tool(s.port, "--user", "me", env={"CACHE_PASSWORD": SECRET})[0]
                tap.is_((code, c.get(b"auth")), (DONE, None), name)
        tap.is_([path for path in pathlib.Path(folder).rglob("*")
                 if path.is_file() and SECRET.encode() in path.read_bytes()], [], "nor in a file")


def logins_of(s, word):
    """The same for a server, and a file with the password."""
    known = ("--user", "me", "--password-file", word)
    tap.is_(ctl(s.port, *known, "set", "a", "1")[0], DONE, "magpiectl logs in")
    tap.is_(ctl(s.port, "--user", "me", "get", "a", env={"CACHE_PASSWORD": SECRET}),
            (DONE, "1"), "by the environment")
    tap.is_(load(s.port, *known, "--idle", "2")[0], DONE, "a load with a login")
    with s.conn() as c:
        c.set(b"auth", b"me " + SECRET.encode())
        tap.is_(c.stats(b"apps")["errors"], "0", "these logins count as no error")
    for tool in (lambda *words, **more: ctl(s.port, *words, "get", "a", **more),
                 lambda *words, **more: load(s.port, *words, **more)):
        answer = tool("--user", "me", env={"CACHE_PASSWORD": "open-barley"})
        refused(answer, "authentication failure", "a wrong password")
        tap.ok("barley" not in answer[1], "is not repeated", answer)
        code, said = tool("--user", "me")
        tap.ok(code == USAGE and "CACHE_PASSWORD" in said, "no password", said)
        tap.is_(tool("--password-file", word)[0], USAGE, "a password without a user")
        tap.is_(tool("--user", "me", "--password-file", "/none")[0] in (1, FAILED), True,
                "no such file")
    wrong = {"CACHE_PASSWORD": "open-barley"}
    refused(ctl(s.port, "--user", "me", "get", "a", env=wrong), 'failure"', "without its line end")
    refused(load(s.port, "--user", "me", "--protocol", "binary", env=wrong),
            'answers "Auth failure."', "a binary refusal is shown as text")
    refused(ctl(s.port, "get", "a"), "unauthenticated", "no login")


def usage():
    """What does not go together."""
    port, = free_ports(1)
    for words in (("--ca", "x"), ("--insecure",), ("--cert", "x"), ("--tls", "--key", "x"),
                  ("--tls", "--insecure", "--ca", "x")):
        tap.is_((ctl(port, *words, "version")[0], load(port, *words)[0]), (USAGE, USAGE),
                " ".join(words))


def on_terminal(*words):
    """What a program sends to the terminal that it runs on."""
    ours, theirs = pty.openpty()
    with subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=theirs, stderr=theirs) as tool:
        os.close(theirs)
        said = b""
        try:
            while True:
                said += os.read(ours, 65536)
        except OSError:  # the other side is closed
            tool.wait(60)
    os.close(ours)
    return said


def hostile_replies_are_refused():
    """Servers that want more than to answer."""
    evil = b"\x1b]0;owned\x07\x1b[2J\rfine\x08"
    for verb, answer in ((("version",), b"VERSION " + evil), (("stats",), b"STAT " + evil),
                         (("status",), b"STAT version " + evil), (("set", "k", "v"), evil),
                         (("flush",), evil), (("get", "k"), b"VA 19 f0\r\n" + evil),
                         (("where", "k"), b"STAT key " + evil), (("watch", "--count", "1"),
                                                                 b"OK\r\n" + evil)):
        with Liar(lambda text=answer: [text + b"\r\nEND\r\n"]) as s:
            said = on_terminal(CTL, "--timeout", "1", "-s", "127.0.0.1:%d" % s.port, *verb)
            tap.ok(said and not set(b"\x1b\x07\x08") & set(said) and b"\rfine" not in said,
                   "%s does not obey the server" % verb[0], said)

    def endless(text):
        while True:
            yield text * 4096

    with Liar(lambda: endless(b"x")) as s:
        refused(ctl(s.port, "version"), "unterminated line", "a line without an end")
    with Liar(lambda: [b"VA 4294967295 f0\r\n"]) as s:
        refused(ctl(s.port, "get", "k"), "answers: VA", "a value that no server has")


def main():
    program_exists()
    certs.program_exists()
    tap.run([certificates, copy_from_plaintext_to_tls_works, logins, usage,
             server_without_logins_keeps_no_password,
             hostile_replies_are_refused, suspended_client_goes_on_under_tls])


if __name__ == "__main__":
    main()
