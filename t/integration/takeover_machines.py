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
import itertools
import os
import re
import shlex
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
from setups import Site, edit, files  # noqa: E402
from takeovers import DONE, FAILED, SPLIT, takeover  # noqa: E402
from warming import MEMCACHED  # noqa: E402

RULES = os.path.join(pages.TOP, "contrib", "takeover.nft")
MOVE = "nft -f " + RULES
GATEWAY = "magpied-gateway"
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
        tap.is_(takeover(gateway, old, "--resume", "--move", MOVE)[0], DONE, "a real move works")
        tap.is_(reads(net, APPLICATION, SECOND), (gateway.pid, b"value"), "and moves the client")


def rules_that_miss_a_server_on_loopback_fail(_, c):
    """memcached has another port than the rules, and no client is connected."""
    with c.gateway("-l", "127.0.0.1", "-p", 11311) as gateway, \
            Server("-l", "127.0.0.1", "-p", 11212, program=MEMCACHED) as old:
        assert wait_until(lambda: gateway.ctl("sync-status")[0] == DONE)
        gateway.ctl("flush")
        status, _, said = takeover(gateway, old, "--move", MOVE)
        nft("flush ruleset")
        tap.ok(status == SPLIT and "127.0.0.1:11212 still leads to the old server" in said,
               "so the manual's command does not stop memcached", said)
    with servers(c, "127.0.0.1", "127.0.0.1") as (gateway, old):
        status, counts, said = takeover(gateway, old, "--move", MOVE)
        tap.is_((status, counts.get("arrived"), said), (DONE, "probes", ""), "the right port works")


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


class Machine:
    """Runs the commands of the manual below a scratch root, and stands in for systemd."""

    # It closes only memcached's port, and defines names that our rules must avoid.
    FIREWALL = ("flush ruleset\ndefine gateway = 10.77.0.1\ndefine memcached = 11211\n"
                "table inet own { chain c { type filter hook input priority 0; iif lo accept; "
                "ip saddr != $gateway tcp dport $memcached reject with tcp reset; }; }\n")

    def __init__(self, net, site):
        self.net, self.site, self.etc = net, site, site.top / "g/etc"
        self.running, self.enabled, self.found = {}, {"memcached"}, []
        (site.top / "bin").mkdir()
        for name in "systemctl", "nft":
            (site.top / "bin" / name).write_text(
                f'#!/bin/bash\necho "{name} ${{*@Q}}" >&$ASK; read -ru $ANSWER code; exit $code\n')
            (site.top / "bin" / name).chmod(0o755)
        (self.etc / "nftables.conf").write_text(self.FIREWALL)
        self.firewall_load()
        self.start("memcached")

    def firewall_load(self):
        subprocess.run(["nft", "-f", self.etc / "nftables.conf"], check=True)

    def drop_in_run(self, unit, key):
        """Returns the number of commands."""
        text = "".join(p.read_text() for p in self.etc.glob(f"systemd/system/{unit}.service.d/*"))
        commands = re.findall(rf"(?m)^{key}=\+?\S*/nft '(.*)'$", text)
        for command in commands:
            nft(command)
        return len(commands)

    def firewall_restart(self):
        """Returns what the clients meet after the stop, and after the start."""
        if not self.drop_in_run("nftables", "ExecStop"):
            nft("flush ruleset")
        between = self.look()
        self.firewall_load()
        return [between, self.look()]

    def reboot(self):
        """The firewall's unit is disabled, as in Debian."""
        for unit in list(self.running):
            self.stop(unit)
        nft("flush ruleset")
        for unit in sorted(self.enabled):
            self.start(unit)
        return self.look()

    def stop(self, unit):
        if process := self.running.pop(unit, None):
            process.kill()
            process.wait()

    def start(self, unit):
        self.drop_in_run(unit, "ExecStartPre")
        if unit == "memcached":
            process = Server("-l", "127.0.0.1," + FIRST, "-p", 11211, program=MEMCACHED)
            self.site.callback(shutil.rmtree, process.dir, ignore_errors=True)
        else:
            self.site.localize("g", "magpied-gateway.conf")
            own = dict(re.findall("(.*)=(.*)", (self.etc / "default" / unit).read_text()))
            process = subprocess.Popen([PROGRAM, "-u", "root", "--weight=0", "--require-join",
                                        f"--config={self.site.top}/g/magpied-gateway.conf"],
                                       stderr=subprocess.DEVNULL, env={**os.environ, **own})
            self.site.callback(process.wait)
        self.site.callback(process.kill)
        self.running[unit] = process
        if unit != "memcached":
            code, said = self.site.ctl("-s", "127.0.0.1:" + own["MAGPIE_PORT"], "sync-status",
                                       "--wait", int(DEADLINE))
            assert code == DONE, said

    def systemctl(self, verb, *words):
        unit = words[-1] if words else None
        if verb == "is-enabled":
            return int(unit not in self.enabled)
        if verb in ("enable", "disable"):
            (self.enabled.add if verb == "enable" else self.enabled.discard)(unit)
        if verb == "restart" or (verb == "disable" and "--now" in words):
            self.stop(unit)
        if verb in ("start", "restart") and unit not in self.running:
            self.start(unit)
        return 0

    def look(self):
        """Returns the unit that serves the application, and the value that it reads."""
        assert reads(self.net, STRANGER, FIRST, 11311) is None, "port 11311 is open"
        pid, value = reads(self.net, APPLICATION, FIRST) or (None, None)
        return {process.pid: unit for unit, process in self.running.items()}.get(pid), value

    def serve(self, program, *words):
        gateway = self.running.get(GATEWAY)
        if program == "systemctl":
            code = self.systemctl(*words)
        else:
            with request_under_way(self.net, gateway) if gateway else contextlib.nullcontext():
                code = subprocess.call([program, *words], cwd=os.path.dirname(RULES))
        self.found.append(self.look())
        return code

    def run(self, script):
        """Returns the exit code, and what look() finds after each call of nft or systemctl."""
        (asked, ask), (answer, answering), self.found = os.pipe(), os.pipe(), []
        path = f"{self.site.top}/bin:{os.path.dirname(pages.CTL)}:{os.environ['PATH']}"
        own = {"PATH": path, "DESTDIR": str(self.etc.parent), "ASK": str(ask),
               "ANSWER": str(answer)}
        with subprocess.Popen(["sh", "-ec", script], cwd=os.path.dirname(RULES), env=own,
                              pass_fds=(ask, answer), stdout=subprocess.DEVNULL) as shell, \
                open(asked) as calls, open(answering, "w") as answers:
            os.close(ask)
            os.close(answer)
            for line in calls:
                words = [word.removeprefix("$").replace("\\n", "\n") for word in shlex.split(line)]
                print(self.serve(*words), file=answers, flush=True)
        return shell.returncode, self.found


def steps_run_as_printed(net, _):
    def printed(language, word):
        return [text.replace("10.0.0.1", FIRST)
                for text in pages.blocks("doc/migrating.md", language) if word in text]

    def state():
        return files(m.etc), pages.shell(site.top, "nft -s list ruleset"), dict(m.running)

    (start, finish, back), (example,) = printed("sh", "takeover.sh"), printed("console", "--move")
    old, new = ("memcached", b"value"), (GATEWAY, b"value")
    stop = "systemctl disable --now memcached"
    with Site() as site:
        site.init(FIRST)
        site.install("node", "m")
        site.install("gateway-default", "g")
        site.start("m", FIRST)
        site.callback(nft, "flush ruleset")
        m = Machine(net, site)
        before = state()
        write(m.running["memcached"], {**records(b"other", 999), b"key": b"value"})
        tap.is_((m.run(start)[0], m.run(back)[0], m.look()), (0, 0, old),
                "the way back from step 3 keeps memcached's items")
        tap.is_((m.run(start)[0], m.firewall_restart()), (0, [old] * 2),
                "after step 3, a restart of the firewall does not open the gateway's port")
        prepared = state()
        tap.is_((m.run(finish)[0], state()), (1, prepared), "step 5 before step 4 changes nothing")
        with connect(net, APPLICATION, FIRST):
            assert " && " + stop in example
            pages.check(os.path.dirname(RULES), example.replace(" && " + stop, ""),
                        f"export DESTDIR={m.etc.parent}")
        tap.is_(m.firewall_restart(), [new] * 2, "after the move, it leads no client back")
        moved = state()
        tap.is_((m.run(finish)[0], state()), (1, moved), "step 5 waits for memcached to stop")
        tap.is_(m.reboot(), new, "a reboot leads no client back to memcached")
        m.stop("memcached")
        tap.is_(m.run(finish)[0], 1, "step 5 also refuses a memcached that is only enabled")
        m.run(stop)
        tap.is_(m.reboot(), new, "a reboot before step 5 refuses no client")
        m.firewall_load()
        code, found = m.run(finish)
        tap.is_((code, set(found)), (0, {new}), "the application is served throughout step 5")
        settings = {"default/" + GATEWAY: f"MAGPIE_LISTEN=127.0.0.1,{FIRST}\nMAGPIE_PORT=11211\n"}
        tap.is_((state()[:2], pages.shell(site.top, "ss -Hltn sport 11311")),
                (({**before[0], **settings}, before[1]), ""), "no rule, file or port is left")
        tap.is_((m.run(finish)[0], m.run(start)[0], m.reboot()), (0, 1, new),
                "repeated steps do no harm")
        edit(site.cache / "gateway-default/magpied-gateway.conf", "threads = 1", "threads = 2")
        tap.is_(site.install("gateway-default", "g")[0], 0, "install finds no edit")
        code, found = m.run(back)
        tap.is_((code, [one for one, _ in itertools.groupby(found)]),
                (0, [new, ("memcached", None)]),
                "the way back serves the application throughout, and ends at an empty memcached")
        tap.is_((pages.shell(site.top, "nft list ruleset"), m.enabled), ("", {"memcached"}),
                "and leaves no rule")


def local_client_of_root_is_refused_before_the_move(net, c):
    with servers(c) as (gateway, old), old.conn() as local:
        local.get(b"key")
        for words in ("--check",), ("--move", MOVE), ("--move", "sh takeover.sh move"):
            status, _, said = takeover(gateway, old, *words)
            tap.ok(status == FAILED and "does not move 1 clients" in said, words[-1], said)
        tap.is_(reads(net, APPLICATION, FIRST), (old.pid, b"value"), "no client has moved")
        status, _, said = takeover(gateway, old, "--move", "true")
        tap.ok(status == SPLIT and "must also move 1" in said and "to undo the move" in said,
               "another command runs, and its failure names the way back", said)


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
                     rules_that_miss_a_server_on_loopback_fail,
                     rules_that_are_lost_fail_the_run, large_value_passes_a_narrow_link,
                     local_client_of_root_is_refused_before_the_move, steps_run_as_printed):
            if tap.is_wanted(test):
                tap.guarded(test, net, c)
    tap.done()


main()
