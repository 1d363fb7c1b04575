"""Runs magpiectl takeover and reads its summary."""

import json
import subprocess

from cluster import AGREE, CTL
from server import DEADLINE

DONE, SPLIT, USAGE, FAILED = range(4)


def words(gateway, old, *options):
    """The command line; both servers are on this machine."""
    return [CTL, "--timeout", "%d" % DEADLINE, "-s", "127.0.0.1:%d" % gateway.port, "takeover",
            getattr(old, "unix", None) or "127.0.0.1:%d" % old.port, *options]


def takeover(gateway, old, *options):
    """Returns the exit code, the counts and standard error."""
    done = subprocess.run(words(gateway, old, "--json", *options), stdin=subprocess.DEVNULL,
                          capture_output=True, text=True, timeout=2 * AGREE, check=False)
    return done.returncode, json.loads(done.stdout or "{}"), done.stderr


def begun(command):
    """Starts a takeover, and returns its process once the copy begins."""
    process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                               stderr=subprocess.STDOUT, text=True)
    said = [process.stdout.readline()]
    while said[-1] and not said[-1].startswith("moved "):
        said.append(process.stdout.readline())
    assert said[-1], said
    return process


def sends(server, request):
    """A shell command that sends the request as a client, and waits for all replies."""
    return ("python3 -c 'import socket; s = socket.create_connection((\"127.0.0.1\", %d)); "
            "s.sendall(bytes.fromhex(\"%s\")); s.makefile(\"rb\").read()'"
            % (server.port, (request + b"mn\r\nquit\r\n").hex()))
