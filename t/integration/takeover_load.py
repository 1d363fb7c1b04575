#!/usr/bin/python3
"""Three memcached under load are taken over, given back and taken over again: doc/migrating.md.

Each has a machine of its own, with a gateway and contrib/takeover.nft.  Three applications hash by
ketama, modula and rendezvous.  A node is killed during one copy.  Needs root, iproute2 and nft.
"""

import contextlib
import os
import random
import shutil
import subprocess
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import pages  # noqa: E402
import tap  # noqa: E402
from cluster import CTL, Cluster  # noqa: E402
from machines import Load, records, write  # noqa: E402
from network import Network  # noqa: E402
from server import DEADLINE, Server, program_exists, wait_until  # noqa: E402
from takeovers import DONE, FAILED, SPLIT, begun, takeover, words  # noqa: E402
from warming import MEMCACHED  # noqa: E402

try:
    import pylibmc
    import pymemcache
except ImportError:
    tap.skip_all("python3-pylibmc or python3-pymemcache is not installed")

RULES = os.path.join(pages.TOP, "contrib", "takeover.nft")
OTHER_USER = 65534
CHANGING, UNCHANGED, PADDING = 1500, 3000, b" " * 200


class Application:
    """Caches the rows of a database.  It repeats a command that fails, and never fails over."""

    def __init__(self, name, connect):
        self.name, self.clients = name, [connect() for _ in range(3)]
        self.rows, self.random = [0] * CHANGING, random.Random(name)
        self.hits = self.errors = 0
        self.outdated = []

    def call(self, command, *args):
        client, deadline = self.random.choice(self.clients), time.monotonic() + DEADLINE
        while True:
            try:
                return getattr(client, command)(*args)
            except (OSError, pylibmc.Error, pymemcache.MemcacheError):
                self.errors += 1
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.05)

    def step(self, _):
        for row in self.random.choices(range(CHANGING), k=10):
            key = "%s:%d" % (self.name, row)
            command = self.random.choice(("set", "replace", "delete") + ("get",) * 5)
            if command != "get":
                self.rows[row] += 1
                value = () if command == "delete" else (b"%d" % self.rows[row] + PADDING,)
                self.call(command, key, *value)
            elif (got := self.call("get", key)) is None:
                self.call("set", key, b"%d" % self.rows[row] + PADDING)
            else:
                self.hits += 1
                if int(got) != self.rows[row]:
                    self.outdated.append((key, int(got), self.rows[row]))


def connectors(hosts):
    def libmemcached(**behaviors):
        return lambda: pylibmc.Client(hosts, behaviors={"retry_timeout": 1, **behaviors})

    return {"ketama": libmemcached(ketama=True), "modula": libmemcached(),
            "rendezvous": lambda: pymemcache.HashClient(
                [(host, 11211) for host in hosts], default_noreply=False, retry_timeout=0,
                retry_attempts=10 ** 9)}


class Site:
    """The old servers, and the operator's steps."""

    def __init__(self, net, c, stack):
        self.net, self.c, self.gateways = net, c, [None] * 3
        self.old = [self.memcached(i) for i in range(3)]
        stack.callback(lambda: [server.kill() for server in self.old + self.gateways if server])

    def memcached(self, i):
        return Server("-l", "0.0.0.0", "-p", 11211, program=MEMCACHED, under=self.net.under(i),
                      host=self.net.hosts[i])

    def command(self, i):
        """Starts the machine's gateway.  Each machine has a host name of its own."""
        self.gateways[i] = self.gateways[i] or self.c.gateway(
            "-l", "0.0.0.0", "-p", 11311, under=self.net.under(i), host=self.net.hosts[i])
        assert wait_until(lambda: self.gateways[i].ctl("sync-status")[0] == DONE)
        return [*self.net.under(i), "unshare", "-u", "sh", "-c", 'hostname old%d; exec "$@"' % i,
                "sh", CTL, "-s", "127.0.0.1:11311", "takeover", "127.0.0.1:11211", "--rate", "400k",
                "--move", "nft -f " + RULES]

    def forth(self, kills):
        for i in range(3):
            process = begun(self.command(i))
            if kills and i == 1:
                self.c.kill(2)
                self.c.restart(2)
            said = process.communicate()[0]
            tap.is_(process.returncode, DONE, "server %d is taken over" % i, said)
            self.old[i].stop()

    def back(self):
        for i in range(3):
            self.old[i] = self.memcached(i)
            self.gateways[i].stop()
            self.gateways[i] = None
            self.net.inside(i, "nft delete table inet takeover")


def keep_reading(applications):
    """Waits until each application has had many more hits."""
    goals = [a.hits + CHANGING for a in applications]
    assert wait_until(lambda: all(a.hits > goal for a, goal in zip(applications, goals)), 120)


def forth(site, applications, kills):
    unchanged = {name: {"%s:same%d" % (name, i): PADDING for i in range(UNCHANGED)}
                 for name in connectors([])}
    for name, connect in connectors(site.net.hosts).items():
        connect().set_multi(unchanged[name])
    keep_reading(applications)
    site.forth(kills)
    keep_reading(applications)
    for name, connect in connectors(site.net.hosts).items():
        arrived = len(connect().get_multi(list(unchanged[name])))
        tap.between(arrived, UNCHANGED * 0.99, UNCHANGED, "%s: %d keys arrive" % (name, arrived))


def there_and_back_and_there(net):
    with Cluster(3, "-t", "2", hosts=["10.77.0.100"] * 3, write_level="all",
                 tombstone_life="1h") as c, contextlib.ExitStack() as stack:
        site = Site(net, c, stack)
        applications = [Application(*row) for row in connectors(net.hosts).items()]
        with contextlib.ExitStack() as loads:
            for application in applications:
                loads.enter_context(Load(application.step))
            forth(site, applications, kills=True)
            site.back()
            keep_reading(applications)
            slip = subprocess.run(site.command(0), capture_output=True, check=False)
            tap.ok(slip.returncode == FAILED and b"flush" in slip.stderr, "it needs a flush", slip)
            c.node(0).ctl("flush")
            forth(site, applications, kills=False)
        for a in applications:
            tap.is_(a.outdated, [], "%s: none of %d hits is outdated; %d commands were repeated"
                    % (a.name, a.hits, a.errors))


def is_cut_off(conn):
    try:
        conn.ask(b"version\r\n")
    except ConnectionError:
        return True
    return False


def local_clients_move(net):
    with Cluster(1, hosts=["10.77.0.100"]) as c, \
            c.gateway("-l", "0.0.0.0", "-p", 11311) as gateway, \
            Server("-l", "0.0.0.0", "-p", 11211, program=MEMCACHED) as old:
        c.rest()
        assert wait_until(lambda: gateway.ctl("sync-status")[0] == DONE)
        write(old, records(b"key", 1000))
        with c.gateway() as local:
            tap.ok("loopback" in takeover(local, old, "--move", "false")[2],
                   "a gateway that clients cannot reach is refused")
        with Server(program=MEMCACHED) as private:
            tap.ok("other machines could read" in takeover(gateway, private, "--move", "false")[2],
                   "a gateway that would open a loopback server to the network is refused")
        os.seteuid(OTHER_USER)  # for the sockets of a local client
        try:
            with old.conn() as idle:
                os.seteuid(0)
                result = takeover(gateway, old, "--move", "nft -f " + RULES)
                tap.is_((result[0], result[1].get("copied")), (DONE, 1000), "it ends well", result)
                tap.ok(is_cut_off(idle), "an idle local client is cut off")
            os.seteuid(OTHER_USER)
            with old.conn() as moved:
                tap.is_(moved.stats()["pid"], str(gateway.pid), "its next connection has moved")
        finally:
            os.seteuid(0)
        again = gateway.ctl("takeover", "10.77.0.100:11211", "--move", "false")
        tap.ok("begun before" in again[1], "another address names the same server", again)
    net.shell("nft delete table inet takeover")


def idle_connection_is_closed_or_fails_the_run(net):
    """The move cuts nothing, like a load balancer that drains."""
    with Cluster(1, hosts=["10.77.0.100"]) as c, c.gateway("-l", "0.0.0.0") as gateway, \
            Server("-l", "0.0.0.0", "-p", 11211, program=MEMCACHED) as old:
        c.rest()
        assert wait_until(lambda: gateway.ctl("sync-status")[0] == DONE)
        script = "exec 3<>/dev/tcp/10.77.0.100/11211; echo mn >&3; exec cat <&3"
        with subprocess.Popen([*net.under(0), "bash", "-c", script], stdout=subprocess.PIPE,
                              stderr=subprocess.DEVNULL) as client:
            try:
                assert client.stdout.readline() == b"MN\r\n"
                weak = subprocess.run(["setpriv", "--bounding-set=-net_admin",
                                       *words(gateway, old, "--move", "true")],
                                      capture_output=True, text=True, check=False)
                tap.ok(weak.returncode == SPLIT and "from tcp:10.77.0.1:" in weak.stderr,
                       "without the right to close it, the run fails", weak)
                gateway.ctl("flush")
                result = takeover(gateway, old, "--move", "true")
                tap.ok(result[0] == SPLIT and "none has reached" in result[2],
                       "with that right, it misses the client at the gateway", result)
                result = takeover(gateway, old, "--resume", "--move", "true")
                tap.is_((result[0], result[2]), (DONE, ""), "the operator knows that it is idle")
                tap.ok(wait_until(lambda: client.poll() is not None), "the client is disconnected")
            finally:
                client.kill()


def main():
    program_exists()
    if os.geteuid() != 0 or not all(map(shutil.which, ("ip", "nft", MEMCACHED))):
        tap.skip_all("it needs root, iproute2, nft and memcached")
    with contextlib.closing(Network(3)) as net:
        for test in (local_clients_move, idle_connection_is_closed_or_fails_the_run,
                     there_and_back_and_there):
            if tap.is_wanted(test):
                tap.guarded(test, net)
    tap.done()


main()
