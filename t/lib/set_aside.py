"""Fills a data directory, makes a node set it aside, and lists what is set aside."""

import json
import os
import subprocess

import tap
from datadirs import meta, start

CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))


def ctl(server, *words, under=()):
    """Exit code and output of magpiectl."""
    command = [*under, CTL, "--timeout", "60", "-s", "127.0.0.1:%d" % server.port, *words]
    done = subprocess.run(command, check=False, text=True, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT)
    return done.returncode, done.stdout


def folders(server):
    """What `magpiectl aside` lists."""
    code, text = ctl(server, "aside", "--json")
    tap.is_(code, 0, "magpiectl aside", text)
    return json.loads(text)["folders"]


def fail(folder):
    """Marks the directory as a node does when the disk could not store the last changes."""
    os.rename(os.path.join(folder.path, "current"), os.path.join(folder.path, "behind"))


def fill(folder):
    """A node's data of each kind."""
    with start(folder) as s, s.conn() as c:
        c.set(b"small", b"v", 7, 3600)
        c.set(b"large", os.urandom(900000), 2)
        c.ask(b"ms YSBi 3 b F9\r\n1 2\r\n")
        c.set(b"changed", b"old")
        c.set(b"flushed", b"old")
        c.set(b"gone", b"old")
        c.ask(b"delete gone\r\n")
        c.send(b"".join(b"set many%d 0 0 4 noreply\r\n%04d\r\n" % (i, i) for i in range(3000)))
        return {key: meta(c, key) for key in (b"small", b"large", b"many0", b"many2999")}
