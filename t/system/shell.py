#!/usr/bin/python3
"""magpiectl demo without a terminal.  t/integration/shell_terminal.py has the rest."""

import os
import re
import signal
import socket
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import AGREE, CTL, free_row  # noqa: E402
from demos import PATIENT, demo_ports, gone, nodes_of  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402


def piped():
    """A demo without a terminal runs a script."""
    done = subprocess.run([CTL, "demo", "--nodes", "2", "--port", str(demo_ports(4)), "--keys", "100",
                           "--", "-m", "32", "--http=no", *PATIENT],
                          input=b"get demo:1\nfail-node 1\nget demo:99\nfail-node 1\nget none\n",
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=4 * AGREE)
    tap.ok(done.returncode == 1 and b"%0100d\n" % 1 in done.stdout and
           b"%0100d\n" % 99 in done.stdout, "keys survive, and its status is that of the script",
           done)
    with Server() as s:
        done = subprocess.run([CTL, "demo", "--port", str(s.port)], stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=AGREE)
        tap.ok(done.returncode == 3 and b"is in use" in done.stderr, "a port that is taken", done)
    done = subprocess.run([CTL, "demo", "--port", str(demo_ports(4)), "--", "--nonsense"],
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          timeout=AGREE)
    tap.ok(done.returncode == 3 and b"nonsense" in done.stderr, "an option that there is not", done)


def script_may_have_crlf():
    with Server() as s, s.conn() as c:
        done = subprocess.run([CTL, "-s", f"127.0.0.1:{s.port}", "shell"], capture_output=True,
                              input=b"\xef\xbb\xbfset a 1\r\n\r\nset b '2 3'\r\nget a\r\n",
                              timeout=AGREE, check=False)
        tap.is_((done.returncode, c.get(b"a"), c.get(b"b")), (0, b"1", b"2 3"),
                "neither CR nor a byte order mark becomes part of a word", done)


def each_node_gets_its_own_ports():
    """--http and --resp-port count up from the first node.  The gateway has the ports below."""
    port = demo_ports(7)
    with subprocess.Popen([CTL, "demo", "--nodes", "2", "--port", str(port), "--keys", "1", "--",
                           "--http", str(port + 2), "--resp-port=%d" % (port + 5), *PATIENT],
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE) as tool:
        tool.stdin.write(b"frob\n")
        tool.stdin.flush()
        tool.stderr.readline()  # the error for "frob": both nodes run
        for offset, request in (3, b"GET /get/demo:0 HTTP/1.0\r\n\r\n"), \
                (6, b"GET demo:0\r\nQUIT\r\n"), (4, b"GET demo:0\r\nQUIT\r\n"), \
                (-1, b"get demo:0\r\nquit\r\n"):
            with socket.create_connection(("127.0.0.1", port + offset), AGREE) as sock:
                sock.sendall(request)
                tap.ok(b"0" * 100 in sock.makefile("rb").read(), "%r at port %+d" % (request, offset))
        out = tool.communicate(timeout=4 * AGREE)[0]
    tap.ok(b"Dashboard: http://127.0.0.1:%d\n" % (port + 2) in out, "the dashboard is named", out)
    tap.ok(re.search(rb"gateway.* 127.0.0.1:%d\n" % (port - 1), out), "and so is the gateway", out)


def strict():
    """Nodes that want a login get the tool's own; without one it ends, instead of trying on."""
    with tempfile.NamedTemporaryFile("w") as users:
        users.write("app:open-sesame\n")
        users.flush()
        os.chmod(users.name, 0o644)  # as root, the demo runs as an unprivileged user
        for words, code, out in (([], 3, b"try --user"),
                                 (["--user", "app"], 0, b"%0100d" % 1)):
            done = subprocess.run([CTL, *words, "demo", "--nodes", "2", "--keys", "10",
                                   "--port", str(demo_ports(2)), "--", *PATIENT,
                                   "--http=no", "--auth-file=" + users.name],
                                  input=b"get demo:1\n", stdout=subprocess.PIPE,
                                  stderr=subprocess.STDOUT, timeout=4 * AGREE,
                                  env=dict(os.environ, CACHE_PASSWORD="open-sesame"))
            tap.ok(done.returncode == code and out in done.stdout, "logins: %r" % words, done)


def ended():
    """A signal ends the tool and its nodes, also while it waits for one that does not answer."""
    for more, nodes, said in (([], 2, b""), (["-p", str(free_row(1))], 1, b"interrupted")):
        for sent in signal.SIGTERM, signal.SIGINT:
            with subprocess.Popen([CTL, "demo", "--nodes", "2", "--keys", "0",
                                   "--port", str(demo_ports(2)), "--", "--http=no", *more],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                  stderr=subprocess.STDOUT) as tool:
                if nodes == 2:
                    tool.stdin.write(b"frob\n")
                    tool.stdin.flush()
                    tool.stdout.readline()  # the complaint: it waits for the next line
                wait_until(lambda: len(nodes_of(tool.pid)) == nodes)
                pids = nodes_of(tool.pid)
                tool.send_signal(sent)
                tap.ok(said in tool.communicate(timeout=4 * AGREE)[0] and len(pids) == nodes and
                       gone(pids), "%s with %d nodes" % (sent.name, nodes), pids)


def main():
    """Every function of this file."""
    program_exists()
    tap.run([piped, script_may_have_crlf, each_node_gets_its_own_ports, strict, ended])


main()
