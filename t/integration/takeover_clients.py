#!/usr/bin/python3
"""Runs each row of the table of clients in doc/migrating.md.  Needs root, iproute2 and nft.

Each client stores 100 keys on two memcached.  One server is taken over, and the client then deletes
each key once.  The programs in moving/ get a prefix, the servers, and the row's name and settings.
"""

import contextlib
import os
import pathlib
import re
import select
import shutil
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import pages  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from machines import read  # noqa: E402
from network import Network  # noqa: E402
from server import DEADLINE, Server, program_exists, wait_until  # noqa: E402
from takeovers import DONE, takeover  # noqa: E402
from warming import MEMCACHED  # noqa: E402

TOP = pathlib.Path(pages.TOP)
PROGRAMS = TOP / "t/integration/moving"
SERVERS = "10.77.0.100:11211,10.77.0.100:11212"
NODE_PATH = os.environ.get("NODE_PATH", str(TOP / "build-check/node/node_modules"))
PYTHON = ["/usr/bin/python3", PROGRAMS / "python_clients.py"]
MODULES = "/usr/lib/python3/dist-packages/"
RUBY, PHP = ["ruby", PROGRAMS / "dalli.rb"], ["php", PROGRAMS / "memcached.php"]
SPY = "/usr/share/java/spymemcached.jar"
# By row: the command, and a file that shows that the client is installed.
CLIENTS = {
    "pymemcache": (PYTHON, MODULES + "pymemcache"),
    "Django's PyMemcacheCache": (PYTHON, MODULES + "django"),
    "python-memcache": (PYTHON, MODULES + "memcache.py"),
    "pylibmc": (PYTHON, MODULES + "pylibmc"),
    "bmemcached": (PYTHON, MODULES + "bmemcached"),
    "Dalli": (RUBY, "/usr/share/doc/ruby-dalli"),
    "Rails": (RUBY, "/usr/share/doc/ruby-activesupport"),
    "php-memcached": (PHP, "/usr/share/doc/php-memcached"),
    "PHP sessions": (PHP, "/usr/share/doc/php-memcached"),
    "Cache::Memcached::Fast": (["perl", PROGRAMS / "fast.pl"],
                               "/usr/share/doc/libcache-memcached-fast-perl"),
    "spymemcached": (["java", "-cp", SPY, "Spy.java"], SPY),
    "gomemcache": (["go", "run", PROGRAMS / "gomemcache.go"],
                   "/usr/share/gocode/src/github.com/bradfitz/gomemcache"),
    "memjs": (["node", PROGRAMS / "memjs.js"], NODE_PATH + "/memjs"),
    "twemproxy": (PYTHON, "/usr/sbin/nutcracker"),
}
NONE = ["", "", ""]
HARMS = {"python-memcache": {"failover", "pause"}, "bmemcached": {"copies"}}


def rows():
    """Returns the name and the three settings of each row."""
    section = (TOP / "doc/migrating.md").read_text().split("### Clients during a move")[1]
    table = re.search(r"^\|---.*\n((?:\|.*\n)+)", section, re.M)[1]
    cells = [[cell.strip(" `") for cell in line.split("|")[1:-1]] for line in table.splitlines()]
    return [(row[0], row[2:]) for row in cells]


class Client:
    """A client on the application's machine."""

    def __init__(self, stack, net, folder, prefix, row):
        self.name, self.settings = name, settings = row
        self.stack, self.under, self.folder = stack, net.under(0), folder
        self.prefix, self.errors, servers = prefix.encode(), folder / prefix, SERVERS
        command = CLIENTS[name][0]
        if name == "spymemcached":
            (folder / "Spy.java").write_text((PROGRAMS / "Spy.java").read_text().replace(
                "/* SETTINGS */", "".join("." + call for call in settings if call)))
        elif name == "twemproxy":
            servers, name, settings = self.proxy_start(), "pymemcache", dict(rows())["pymemcache"]
        self.process = self.run(*command, prefix, servers, name, *settings)

    def run(self, *command):
        environment = dict(os.environ, GOPATH="/usr/share/gocode", GO111MODULE="off", GOFLAGS="",
                           GOCACHE=str(self.folder / "go"), NODE_PATH=NODE_PATH)
        with open(self.errors, "a") as errors:
            process = self.stack.enter_context(subprocess.Popen(
                [*self.under, *command], cwd=self.folder, env=environment, stdin=subprocess.PIPE,
                stdout=subprocess.PIPE, stderr=errors, bufsize=0))
        self.stack.callback(process.kill)
        return process

    def proxy_start(self):
        """Returns the address of twemproxy, once it listens."""
        lines = ["listen: 127.0.0.1:22121", "hash: murmur", *filter(None, self.settings),
                 "servers:", *(" - %s:1" % server for server in SERVERS.split(","))]
        (self.folder / "proxy.yml").write_text("pool:\n" + "".join(f"  {one}\n" for one in lines))
        self.run("/usr/sbin/nutcracker", "-c", "proxy.yml", "-a", "127.0.0.1")
        listing = [*self.under, "ss", "-Hltn", "sport 22121"]
        assert wait_until(lambda: subprocess.check_output(listing))
        return "127.0.0.1:22121"

    def keys(self, server):
        """Returns its keys on a memcached."""
        def dump():
            with server.conn() as conn:
                lines = [conn.ask(b"lru_crawler metadump hash\r\n")]
                while lines[-1].startswith(b"key="):
                    lines.append(conn.line())
                return lines if lines[-1] == b"END\r\n" else None  # or the crawler is busy

        names = (line.split()[0][4:].replace(b"%3A", b":") for line in wait_until(dump))
        return {key for key in names if self.prefix in key}

    def harms(self, gateway, moved, other):
        """Has it delete its keys.  Returns the habits that it shows."""
        with other.conn() as conn:
            misses = conn.stats()["delete_misses"]
            self.process.communicate(b"\n", 2 * DEADLINE)
            assert self.process.returncode == 0, self.errors.read_text()
            has_failed_over = conn.stats()["delete_misses"] != misses
        left = sum(value is not None for value in read(gateway, moved).values())
        return {habit for habit, is_seen in (("failover", has_failed_over), ("pause", left > 1))
                if is_seen}


def each_row_survives_a_takeover(net, c, stack):
    table = rows()
    tap.is_([name for name, _ in table], list(CLIENTS), "each row has a program")
    gateway = stack.enter_context(c.gateway("-l", "0.0.0.0", "-p", 11311))
    old, other = (stack.enter_context(Server("-l", "0.0.0.0", "-p", port, program=MEMCACHED))
                  for port in (11211, 11212))
    clients, folder = [], pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
    for name, settings in [*table, *((name, NONE) for name in HARMS)]:
        if not os.path.exists(CLIENTS[name][1]):
            tap.skip(name, "it is not installed")
            continue
        clients.append(Client(stack, net, folder, "row%02d-" % len(clients), (name, settings)))
        output = clients[-1].process.stdout
        assert select.select([output], [], [], 5 * DEADLINE)[0], name + " does not answer"
        assert output.readline() == b"stored\n", clients[-1].errors.read_text()
    placed = [(client.keys(old), client.keys(other)) for client in clients]
    assert wait_until(lambda: gateway.ctl("sync-status")[0] == DONE)
    result = takeover(gateway, old, "--move", "nft -f %s/contrib/takeover.nft" % TOP)
    tap.is_(result[0], DONE, "the takeover ends well", result)
    for client, (moved, stayed) in zip(clients, placed):
        assert len(moved) > 10 and len(moved | stayed) == 100, (client.name, moved, stayed)
        assert None not in read(gateway, moved).values()
        harms = {"copies"} if moved & stayed else client.harms(gateway, moved, other)
        if (client.name, client.settings) in table:
            tap.is_(harms, set(), client.name, client.errors.read_text())
        else:
            tap.is_(harms, HARMS[client.name], client.name + " does harm without its row")


def main():
    program_exists()
    if os.geteuid() != 0 or not all(map(shutil.which, ("ip", "nft", MEMCACHED))):
        tap.skip_all("it needs root, iproute2, nft and memcached")
    with contextlib.closing(Network(1)) as net, Cluster(1, tombstone_life="1h") as c, \
            contextlib.ExitStack() as stack:
        c.rest()
        tap.guarded(each_row_survives_a_takeover, net, c, stack)
    tap.done()


main()
