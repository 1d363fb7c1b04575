#!/usr/bin/python3
"""magpie-bench compare: where and in which order servers run, and that none is left behind."""

import os
import re
import signal
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from comparing import BENCH, QUICK, SERVER, THEIRS, compare, servers  # noqa: E402
from server import DEADLINE, program_exists, wait_until  # noqa: E402

LONG = ["--rounds", "1000", *QUICK[2:]]


def children(pid):
    """The processes that pid has started, oldest first."""
    found = []
    for name in os.listdir("/proc"):
        if name.isdigit():
            try:
                with open("/proc/%s/stat" % name) as line:
                    words = line.read().rpartition(")")[2].split()
            except OSError:
                continue
            if int(words[1]) == pid and words[0] != "Z":
                found.append((int(words[19]), int(name)))
    return [child for _, child in sorted(found)]


def alive(pid):
    """True while the process runs."""
    try:
        with open("/proc/%d/stat" % pid) as line:
            return line.read().rpartition(")")[2].split()[0] != "Z"
    except OSError:
        return False


def heed_signals():
    """As from a terminal: a background job ignores INT or HUP, and so do its children."""
    for sig in (signal.SIGINT, signal.SIGHUP, signal.SIGTERM):
        signal.signal(sig, signal.SIG_DFL)


class Running:
    """A comparison under way in text form, its first round behind it."""

    def __init__(self, *words):
        self.proc = subprocess.Popen([BENCH, "compare", *words], stdin=subprocess.DEVNULL,
                                     stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                                     preexec_fn=heed_signals)
        self.head = b""
        try:
            for line in self.proc.stdout:
                self.head += line
                if line.startswith(b"round 1:"):
                    break
            self.servers = children(self.proc.pid)
        except BaseException:
            self.proc.kill()
            self.proc.wait()
            raise

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        if self.proc.poll() is None:
            self.proc.kill()
        self.proc.communicate()


ORDERED = '''
import socket, sys
name, port, path = sys.argv[1], int(sys.argv[2]), sys.argv[3]
listener = socket.create_server(("127.0.0.1", port))
while True:
    sock, _ = listener.accept()
    first = sock.recv(4096)
    if first.startswith(b"get "):
        with open(path, "a") as out:
            out.write(name)
    while first:
        sock.sendall(b"END\\r\\n")
        first = sock.recv(4096)
'''


def rotation():
    """The order of the servers changes from round to round."""
    with tempfile.TemporaryDirectory() as folder:
        script, path = os.path.join(folder, "ordered.py"), os.path.join(folder, "order")
        with open(script, "w") as out:
            out.write(ORDERED)
        code, out, err = compare(
            "--rounds", "4", "--requests", "5", "--connections", "1", "--gets", "100",
            "--no-prefill", *servers(*("%s %s %s {port} %s" % (sys.executable, script, name, path)
                                       for name in "ABC")))
        with open(path) as lines:
            tap.is_((code, lines.read()), (0, "ABC" "BCA" "CAB" "ABC"), "the order of four rounds")
    tap.ok("hits %" in out and re.search(r"^resident bytes/item +- +- +- +- +-$", out, re.M),
           "what a server does not say is unknown", (out, err))


def places():
    """A server listens where it is told, by {port} too."""
    code, out, err = compare(*QUICK, *servers(
        "env WHERE={port} %s -l 127.0.0.1 -p {port}" % SERVER, SERVER))
    tap.ok(code == 0 and "env WHERE={port}" in out, "{port}", (code, out, err))
    with tempfile.TemporaryDirectory() as folder:
        path = os.path.join(folder, "conf")
        code, out, err = compare(*QUICK, *servers(
            SERVER, "sh -c 'echo {port} >%s; exec %s -l 127.0.0.1 -p $(cat %s)'" % (
                path, SERVER, path)))
        tap.ok(code == 0 and re.search(r"^server CPU us/operation +\d.* +\d.* +\d", out, re.M),
               "a server that reads its port from a file", (code, out, err))


def redis_peer():
    """A server with {resp_port} gets the Redis protocol, the other one does not."""
    both = servers(SERVER, "%s -l 127.0.0.1 -p -1 --resp-port {resp_port}" % SERVER)
    code, out, err = compare(*QUICK, *both)
    tap.ok(code == 0 and re.search(r"^hits % +100\S* \S+ +100", out, re.M), "hits",
           (code, out, err))
    code, _, err = compare("--multi", "2", *both)
    tap.ok(code == 2 and "{resp_port} and --multi" in err, "it has no multiget", (code, err))


def cores_of(pid):
    """What the kernel lets a process run on."""
    with open("/proc/%d/status" % pid) as lines:
        return re.search(r"Cpus_allowed_list:\s+(\S+)", lines.read())[1]


def pinned():
    """Servers and load have no core in common, and the first lines say which they have."""
    mine = cores_of(os.getpid())
    with Running(*LONG, *servers(SERVER, THEIRS)) as run:
        got = [cores_of(pid) for pid in (run.proc.pid, *run.servers)]
        tap.is_(len(run.servers), 2, "two servers run")
        if len(os.sched_getaffinity(0)) > 1:
            tap.ok(got[0] != got[1] and got[1] == got[2], "cores of load and servers", got)
            tap.ok(b": servers on %s, the load on %s\n" % (got[1].encode(), got[0].encode())
                   in run.head, "it says so", run.head)
    with Running(*LONG, "--no-pin", *servers(SERVER, THEIRS)) as run:
        got = [cores_of(pid) for pid in (run.proc.pid, *run.servers)]
        tap.is_(got, [mine] * 3, "--no-pin")
        tap.ok(b"which servers and load share\n" in run.head, "--no-pin: it says so", run.head)


def interrupted():
    """However it ends, no server is left; asked to, it ends as the signal says."""
    for sig in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGKILL):
        with Running(*LONG, *servers(SERVER, SERVER, THEIRS)) as run:
            run.proc.send_signal(sig)
            code = run.proc.wait(DEADLINE)
            tap.is_((code, len(run.servers)), (-sig, 3), "%s ends it" % sig.name)
            left = run.servers
            if sig == signal.SIGKILL:  # the kernel ends them, a moment later
                wait_until(lambda left=left: not any(map(alive, left)))
            tap.is_([pid for pid in left if alive(pid)], [], "%s leaves nothing" % sig.name)


def dying():
    """A server that ends during a round is named, with how it ended and its last words."""
    talks = "sh -c 'echo one word; echo last words >&2; exec %s \"$@\"' sh" % SERVER
    with Running(*LONG, *servers(SERVER, talks)) as run:
        os.kill(run.servers[1], signal.SIGKILL)
        _, err = run.proc.communicate(timeout=DEADLINE)
        tap.is_(run.proc.returncode, 1, "a server dies")
        tap.ok(b"magpie-bench: B: " in err and b"was ended by signal 9 (Killed)" in err,
               "which, and how", err)
        tap.ok(b"\nB says: one word\nB says: last words\n" in err, "its words", err)
        tap.is_([pid for pid in run.servers if alive(pid)], [], "the other is stopped")


def not_starting():
    """A server that does not start is named before anything is measured."""
    for name, command, words in (
            ("a command that is missing", "/nonexistent/server",
             ("B: ended before it accepted connections", "ended with status 127", "B says: ")),
            ("a command that fails", "false", ("B: ended before", "false: ended with status 1")),
            ("a wrong option", SERVER + " --nonsense", ("B: ended before", "nonsense"))):
        code, out, err = compare(*QUICK, *servers(SERVER, command))
        tap.ok(code == 1 and all(word in err for word in words) and "operations" not in out,
               name, (code, out, err))
    code, _, err = compare(*QUICK, "--value-size", "2000000", *servers(SERVER, SERVER))
    tap.ok(code == 1 and "A: " in err and "too large" in err, "a server that refuses", (code, err))


def unwritten():
    """What cannot be written is an error, even if the last write of all has nothing to do."""
    with open("/dev/full", "w") as full:
        done = subprocess.run([BENCH, "compare", *QUICK, *servers(SERVER, SERVER)],
                              stdin=subprocess.DEVNULL, stdout=full, stderr=subprocess.PIPE,
                              timeout=120, check=False)
    tap.ok(done.returncode == 1 and b"cannot write the output" in done.stderr, "a full disk", done)


def stored_in_all(*words):
    """How many sets the first server has logged by the end of a comparison of gets."""
    with tempfile.NamedTemporaryFile("r") as log:
        code, _, err = compare(*QUICK, "--requests", "20", *words,
                               *servers("%s -vv --log-file=%s" % (SERVER, log.name), SERVER))
        return len(re.findall(r'"set ', log.read())) if code == 0 else err


def fills():
    """Loads on the same keys store them once; others bring their own."""
    tap.is_(stored_in_all("--gets", "100", "--load", "a", "--load", "b", "--multi", "3", "--zipf",
                          "1"), 300,
            "the same keys are stored once")
    tap.is_(stored_in_all("--gets", "100", "--load", "a", "--load", "b", "--value-size", "7"), 600,
            "other values are stored")
    tap.is_(stored_in_all("--gets", "100", "--load", "a", "--load", "b", "--no-prefill"), 300,
            "--no-prefill of one load")
    tap.is_(stored_in_all("--counters", "5", "--load", "a", "--mix", "incr=1", "--load", "b",
                          "--gets", "100"), 305, "counters alone are not all keys")
    tap.is_(stored_in_all("--counters", "5", "--load", "a", "--mix", "incr=1,get=1", "--load", "b",
                          "--mix", "incr=1"), 305, "they are among all")


if __name__ == "__main__":
    program_exists()
    tap.run([rotation, places, redis_peer, pinned, interrupted, dying, not_starting, unwritten,
             fills])
