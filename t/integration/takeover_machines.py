#!/usr/bin/python3
"""Takes over a memcached behind firewalls and on several addresses, and runs the steps of
doc/migrating.md as they are printed.  Needs root, iproute2 and nft.

This process is on memcached's machine.  The application has one machine, and a stranger another.
"""

import concurrent.futures
import contextlib
import ctypes
import fcntl
import functools
import os
import shutil
import signal
import socket
import subprocess
import sys
import termios

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import pages  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from machines import records, write  # noqa: E402
from network import Network  # noqa: E402
from server import DEADLINE, PROGRAM, Conn, Server, program_exists, wait_until  # noqa: E402
from setups import Site  # noqa: E402
from takeovers import DONE, FAILED, SPLIT, takeover  # noqa: E402
from warming import MEMCACHED  # noqa: E402

RULES = os.path.join(pages.TOP, "contrib", "takeover.nft")
MOVE = "nft -f " + RULES
NEWNET = 0x40000000
APPLICATION, STRANGER = range(2)
FIRST, SECOND, V6 = "10.77.0.100", "10.77.0.101", "fd00::100"
TABLE = "add table inet own; add chain inet own %s { type filter hook %s priority %d; }; "
INPUT = TABLE % ("in", "input", 10) + "add rule inet own in iif lo accept; "
# Each admits the application to port 11211, and not the stranger.
FIREWALLS = {
    "like firewalld": INPUT + "; ".join("add rule inet own in " + rule for rule in (
        "ct state established,related accept", "ct state invalid drop", "ct status dnat accept",
        "meta l4proto ipv6-icmp accept", "ip saddr 10.77.0.1 tcp dport 11211 accept",
        "ip6 saddr fd00::1 tcp dport 11211 accept", "reject with tcp reset")),
    "one refusal, no tracking": INPUT + TABLE % ("raw", "prerouting", -300) +
    TABLE % ("out", "output", -300) + "add rule inet own raw tcp dport 11211 notrack; "
    "add rule inet own out tcp sport 11211 notrack; "
    "add rule inet own in ip saddr 10.77.0.2 tcp dport 11211 reject with tcp reset",
}


def nft(script):
    subprocess.run(["nft", script], check=True)


def connect(net, machine, host, port=11211):
    """Returns a connection from that machine, once the server has answered on it."""
    def there():
        with open("/proc/%d/ns/net" % net.holders[machine].pid) as network:
            assert ctypes.CDLL(None).setns(network.fileno(), NEWNET) == 0
        return socket.create_connection((host, port), DEADLINE)

    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        conn = Conn(thread.submit(there).result())
    conn.ask(b"version\r\n")
    return conn


def reads(net, machine, host, port=11211):
    """Returns the server's process id and a value, or None if the machine is refused."""
    try:
        with connect(net, machine, host, port) as conn:
            return int(conn.stats()["pid"]), conn.get(b"key")
    except ConnectionError:
        return None


@contextlib.contextmanager
def servers(c, theirs="0.0.0.0,::", ours="*", port=11311):
    """Yields a memcached with one key, and a gateway of the empty cluster."""
    with c.gateway("-l", ours, "-p", port) as gateway, \
            Server("-l", theirs, "-p", 11211, program=MEMCACHED) as old:
        assert wait_until(lambda: gateway.ctl("sync-status")[0] == DONE)
        gateway.ctl("flush")
        write(old, {b"key": b"value"})
        try:
            yield gateway, old
        finally:
            nft("flush ruleset")


def firewall_decides_as_before(net, c):
    for name, rules in FIREWALLS.items():
        with servers(c) as (gateway, old), contextlib.ExitStack() as idle:
            nft(rules)
            for host in FIRST, SECOND, V6:
                idle.enter_context(connect(net, APPLICATION, host))
            tap.is_(takeover(gateway, old, "--check")[1].get("clients"),
                    {FIRST + ":11211": 1, SECOND + ":11211": 1, "[%s]:11211" % V6: 1},
                    name + ": the check lists each address")
            result = takeover(gateway, old, "--move", MOVE)
            tap.is_((result[0], result[2]), (DONE, ""), name + ": it ends well")
            tap.is_([reads(net, APPLICATION, host) for host in (FIRST, SECOND, V6)],
                    [(gateway.pid, b"value")] * 3, name + ": the application is served")
            tap.is_([reads(net, STRANGER, FIRST, port) for port in (11211, 11311)], [None] * 2,
                    name + ": the stranger is refused at both ports")


def rules_alone_cut_an_old_connection(net, c):
    with servers(c) as (_, old), connect(net, APPLICATION, FIRST) as conn:
        subprocess.run(MOVE.split(), check=True)
        with contextlib.suppress(ConnectionError):
            conn.ask(b"delete key\r\n")
        tap.ok(b"value" in old.once(b"get key\r\n"), "its next command does not reach memcached")


def other_addresses_are_refused(_, c):
    for theirs, ours, why in (("0.0.0.0,::", "0.0.0.0", "does not listen on ::"),
                              ("127.0.0.1," + SECOND, "127.0.0.1," + FIRST, "listen on " + SECOND),
                              ("127.0.0.1," + FIRST, "0.0.0.0", "only the gateway listens")):
        with servers(c, theirs, ours) as (gateway, old):
            status, _, said = takeover(gateway, old, "--move", "echo THE MOVE")
            tap.ok(status == FAILED and why in said and "THE MOVE" not in said, why, said)


def move_that_leaves_clients_out_fails(net, c):
    spare = "%s; nft insert rule inet takeover arriving ip daddr %s accept" % (MOVE, SECOND)
    for port, move, why in ((11312, MOVE, "get no answer at"),
                            (11311, spare, "left out the clients at " + SECOND)):
        hosts = "127.0.0.1," + SECOND
        with servers(c, hosts, hosts, port) as (gateway, old), connect(net, APPLICATION, SECOND):
            status, _, said = takeover(gateway, old, "--move", move)
            tap.ok(status == SPLIT and why in said and "nft delete table inet takeover" in said,
                   why, said)
            status, _, said = takeover(gateway, old, "--resume", "--move", move)
            tap.ok(status == SPLIT and why in said, "and with --resume", said)
            nft("delete table inet takeover")
            tap.is_(reads(net, APPLICATION, SECOND), (old.pid, b"value"), "that undoes the move")


def move_that_does_nothing_fails_without_a_connected_client(net, c):
    hosts = "127.0.0.1," + SECOND
    with servers(c, hosts, hosts) as (gateway, old):
        status, _, said = takeover(gateway, old, "--move", "true")
        tap.ok(status == SPLIT and SECOND + ":11211 still leads to the old server" in said,
               "the address is named", said)
        tap.is_(takeover(gateway, old, "--resume", "--move", MOVE)[0], DONE, "a real move ends well")
        tap.is_(reads(net, APPLICATION, SECOND), (gateway.pid, b"value"), "and moves the client")


def rules_that_are_lost_fail_the_run(net, c):
    with servers(c) as (gateway, old), concurrent.futures.ThreadPoolExecutor(1) as thread:
        write(old, records(b"other", 400, bytes(10000)))
        run = thread.submit(takeover, gateway, old, "--rate", "1m", "--move", MOVE)
        assert wait_until(lambda: c.stat("curr_items") > 10)
        nft("flush ruleset")
        for when, (status, _, said) in (("during the copy", run.result()),
                                        ("before --resume", takeover(gateway, old, "--resume"))):
            tap.ok(status == SPLIT and "leads to the old server again" in said, when, said)
        subprocess.run(MOVE.split(), check=True)
        tap.is_(takeover(gateway, old, "--resume")[0], DONE, "its advice ends the takeover")
        tap.is_(reads(net, APPLICATION, FIRST), (gateway.pid, b"value"), "the client is served")


def large_value_passes_a_narrow_link(net, c):
    """The replies to a further address of the application pass a router with a low MTU."""
    far, large = "10.78.0.1", bytes(100000)
    net.inside(APPLICATION, "ip addr add %s dev lo" % far,
               "ip route add %s dev wire0 src %s" % (SECOND, far))
    net.inside(STRANGER, "ip route add %s via 10.77.0.1 mtu lock 1300" % far)
    subprocess.run([*net.under(STRANGER), "sh", "-ec", "cd /proc/sys/net/ipv4; echo 1 >ip_forward; "
                    "echo 0 | tee conf/*/send_redirects"], check=True, stdout=subprocess.DEVNULL)
    net.shell("ip route add %s via 10.77.0.2" % far)
    for machine in net.under(APPLICATION), ():  # a new network can inherit this filter
        subprocess.run([*machine, "sh", "-c", "echo 0 | tee /proc/sys/net/ipv4/conf/*/rp_filter"],
                       check=True, stdout=subprocess.DEVNULL)
    with servers(c) as (gateway, old):
        write(old, {b"key": large})
        tap.is_(takeover(gateway, old, "--move", MOVE)[0], DONE, "it ends well")
        tap.is_(reads(net, APPLICATION, SECOND), (gateway.pid, large), "the value arrives")
    net.inside(APPLICATION, "ip route del " + SECOND)


@contextlib.contextmanager
def request_under_way(net, gateway):
    """The gateway reads a request only after the block.  Its client must not hang."""
    with connect(net, APPLICATION, FIRST) as conn:
        gateway.send_signal(signal.SIGSTOP)
        try:
            os.waitid(os.P_PID, gateway.pid, os.WSTOPPED)
            conn.send(b"version\r\n")
            unacknowledged = functools.partial(fcntl.ioctl, conn.sock, termios.TIOCOUTQ, bytes(4))
            assert wait_until(lambda: unacknowledged() == bytes(4))
            yield
        finally:
            gateway.send_signal(signal.SIGCONT)
        with contextlib.suppress(ConnectionError):
            conn.line()


def steps_run_as_printed(net, _):
    """This process stands in for systemd."""
    def shell(text):
        """Runs the lines one by one.  Returns what the application reads after each."""
        found, variables = [], ""
        for line in text.replace("/etc/magpie", str(etc)).splitlines():
            if line == "systemctl disable --now memcached":
                olds[-1].stop()
            elif line == "systemctl enable --now memcached":
                olds.append(memcached_start())
            elif line.startswith("systemctl"):
                for earlier in gateways:
                    earlier.kill()
                    earlier.wait()
                if "disable" not in line:
                    gateways.append(gateway_start())
            elif line.startswith("conf="):
                variables = line + "; "
            elif line.startswith("nft") and gateways and gateways[-1].poll() is None:
                with request_under_way(net, gateways[-1]):
                    pages.shell(os.path.dirname(RULES), line)
            else:
                pages.shell(os.path.dirname(RULES), variables + line)
            assert reads(net, STRANGER, FIRST, 11311) is None, "port 11311 is open after " + line
            found.append(reads(net, APPLICATION, FIRST))
        return found

    def memcached_start():
        server = Server("-l", "127.0.0.1," + FIRST, "-p", 11211, program=MEMCACHED)
        site.callback(shutil.rmtree, server.dir, ignore_errors=True)
        site.callback(server.kill)
        return server

    def gateway_start():
        site.localize("g", "magpied-gateway.conf")
        process = subprocess.Popen([PROGRAM, "-u", "root", "--weight=0", "--require-join",
                                    "--config=%s/g/magpied-gateway.conf" % site.top],
                                   stderr=subprocess.DEVNULL)
        site.callback(process.wait)
        site.callback(process.kill)
        port = 11311 if "11311" in (etc / "magpied-gateway.conf").read_text() else 11211
        code, said = site.ctl("-s", "127.0.0.1:%d" % port, "sync-status", "--wait", int(DEADLINE))
        assert code == DONE, said
        return process

    def printed(language, word):
        return [pages.localized(text, {"10.0.0.1": FIRST})
                for text in pages.blocks("doc/migrating.md", language) if word in text]

    (start, finish, back), (example,) = printed("sh", "$conf"), printed("console", "--move")
    with Site() as site:
        etc, gateways, olds = site.top / "g/etc/magpie", [], [memcached_start()]
        site.init(FIRST)
        site.install("node", "m")
        site.install("gateway-default", "g")
        site.start("m", FIRST)
        write(olds[0], {**records(b"other", 999), b"key": b"value"})
        shell(start)
        with connect(net, APPLICATION, FIRST):
            stop = "systemctl disable --now memcached"
            assert " && " + stop in example
            pages.check(os.path.dirname(RULES), example.replace(" && " + stop, ""))
            shell(stop)
        found = shell(finish)
        tap.is_([one and one[1] for one in found], [b"value"] * len(found),
                "the application is served after each line of step 5")
        tap.is_((found[-1][0], pages.shell(site.top, "nft list ruleset; ss -Hltn sport 11311")),
                (gateways[-1].pid, ""), "no rule and no further port is left")
        found = shell(back)
        tap.is_([one and one[1] for one in found[:-4]] + found[-4:],
                [b"value"] * (len(found) - 4) + [(olds[-1].pid, None)] * 4,
                "the way back serves it after each line, and ends at an empty memcached")


def main():
    program_exists()
    if os.geteuid() != 0 or not all(map(shutil.which, ("ip", "nft", MEMCACHED))):
        tap.skip_all("it needs root, iproute2, nft and memcached")
    with contextlib.closing(Network(2)) as net, Cluster(1, tombstone_life="1h") as c:
        net.shell("ip addr add %s/24 dev bridge0" % SECOND,
                  "ip addr add %s/64 dev bridge0 nodad" % V6)
        net.inside(APPLICATION, "ip addr add fd00::1/64 dev wire0 nodad")
        c.rest()
        for test in (firewall_decides_as_before, rules_alone_cut_an_old_connection,
                     other_addresses_are_refused, move_that_leaves_clients_out_fails,
                     move_that_does_nothing_fails_without_a_connected_client,
                     rules_that_are_lost_fail_the_run, large_value_passes_a_narrow_link,
                     steps_run_as_printed):
            tap.guarded(test, net, c)
    tap.done()


main()
