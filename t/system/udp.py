#!/usr/bin/python3
"""UDP: the framing on real sockets, beside TCP clients, and side by side with memcached."""

import os
import random
import re
import signal
import socket
import struct
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import free_ports  # noqa: E402
from host import has_ipv6  # noqa: E402
from packets import packet, store  # noqa: E402
from server import (DEADLINE, OURS, PROGRAM, REFERENCE, SANITIZED, Server, exits,  # noqa: E402
                    program_exists, wait_until)

TWIN = "/usr/bin/memcached"
# memcached's threads share a socket and overtake each other, even for one sender.
ORDERED = ("-t", "1") if REFERENCE else ()


class Udp:
    """A UDP client.  A version request behind each one tells when its answers are over."""

    def __init__(self, port, host="127.0.0.1"):
        family = socket.AF_INET6 if ":" in host else socket.AF_INET
        self.sock = socket.socket(family, socket.SOCK_DGRAM)
        self.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 << 20)
        self.sock.settimeout(DEADLINE)
        self.sock.connect((host, port))
        self.id = 0

    def send(self, body, rid=None, number=0, total=1, reserved=0):
        """One request; its id."""
        if rid is None:
            self.id = (self.id + 1) % 30000
            rid = self.id
        self.sock.send(struct.pack(">4H", rid, number, total, reserved) + body)
        return rid

    def answers(self):
        """Whatever was sent before the answer to a request of our own, in order."""
        mark = 40000 + self.send(b"mn\r\n", rid=40000 + self.id) - 40000
        got = []
        while True:
            data = self.sock.recv(65536)
            if data[:2] == struct.pack(">H", mark):
                self.id += 1
                return got
            got.append(data)

    def ask(self, body, tcp=None, **head):
        """A request, and its answers as (id, number, total, reserved, data).

        memcached forgets the rest of a request when another one waits.  tcp is a connection to its
        only worker, which has handled the datagram before the second round trip there.
        """
        self.send(body, **head)
        for _ in range(2 if tcp else 0):
            tcp.ask(b"mn\r\n")
        return [struct.unpack(">4H", d[:8]) + (d[8:],) for d in self.answers()]

    def texts(self, body, **head):
        """The data of its answers."""
        return [a[4] for a in self.ask(body, **head)]

    def close(self):
        """Closes the socket."""
        self.sock.close()


def framing():
    """Ids, numbers, cuts, and what is not a request."""
    with Server("-U", "-1", *ORDERED) as s, s.conn() as c:
        u = Udp(s.ports["UDP INET"][0])
        for rid in (0, 1, 255, 256, 39999, 65535):
            tap.is_(u.ask(b"mn\r\n", rid=rid), [(rid, 0, 1, 0, b"MN\r\n")],
                    "the answer to request %d has its id" % rid)
        for size in (1368, 1369, 1370, 2761, 2762, 100000):
            c.set(b"k", b"x" * size)
            whole = b"VALUE k 0 %d\r\n%s\r\nEND\r\n" % (size, b"x" * size)
            pieces = [whole[i:i + 1392] for i in range(0, len(whole), 1392)]
            tap.is_(u.ask(b"get k\r\n", rid=7),
                    [(7, i, len(pieces), 0, p) for i, p in enumerate(pieces)],
                    "a value of %d bytes comes in %d datagrams" % (size, len(pieces)))
        for name, raw in (("nothing", b""), ("a byte", b"x"), ("a header alone",
                                                                struct.pack(">4H", 1, 0, 1, 0)),
                          ("one of two", struct.pack(">4H", 1, 0, 2, 0) + b"mn\r\n"),
                          ("the second of two", struct.pack(">4H", 1, 1, 2, 0) + b"mn\r\n"),
                          ("one of none", struct.pack(">4H", 1, 0, 0, 0) + b"mn\r\n")):
            u.sock.send(raw)
            tap.is_(u.answers(), [], "dropped: " + name)
        u.close()


def requests():
    """What commands do in a datagram."""
    with Server("-U", "-1", *ORDERED) as s, s.conn() as c:
        u = Udp(s.ports["UDP INET"][0])
        tap.is_(u.texts(b"set a 0 0 1\r\n1\r\nget a\r\n"),
                [b"STORED\r\n", b"VALUE a 0 1\r\n1\r\nEND\r\n"], "two commands, two answers")
        tap.is_(c.get(b"a"), b"1", "what UDP stores TCP finds")
        tap.is_(u.texts(b"get a none a\r\n"),
                [b"VALUE a 0 1\r\n1\r\n", b"VALUE a 0 1\r\n1\r\nEND\r\n"],
                "a multiget: each value by itself")
        tap.is_(u.texts(b"set b 0 0 1 noreply\r\n2\r\n"), [], "noreply sends nothing")
        tap.is_(c.get(b"b"), b"2", "and is executed")
        if REFERENCE:
            tap.skip("the rest", OURS)
            return
        for name, body in (("half a line", b"get a"), ("half a value", b"set a 0 0 9\r\nabc"),
                           ("a value too large for a datagram", b"set a 0 0 900000\r\nabc"),
                           ("half a binary packet", packet("noop")[:12]),
                           ("quit", b"quit\r\n"), ("binary quitq", packet("quitq")),
                           ("quiet misses", packet("getq", b"none") * 3),
                           ("an endless line", b"x" * 60000)):
            tap.is_(u.texts(body), [], "no answer: " + name)
            tap.is_(u.texts(b"get a\r\n"), [b"VALUE a 0 1\r\n1\r\nEND\r\n"], "and nothing is left")
        tap.is_(u.texts(b"mn\r\nquit\r\nmn\r\n"), [b"MN\r\n"], "quit ends its datagram")
        # The replies must fit a receive buffer of the default net.core.rmem_max.
        tap.is_(u.texts(b"mn\r\n" * 300), [b"MN\r\n"] * 300, "300 commands in one datagram")
        got = u.texts(packet("noop"))
        tap.ok(len(got) == 1 and got[0][:2] == b"\x81\x0a", "binary is chosen by the first byte",
               got)
        tap.is_(u.texts(b"mn\r\n"), [b"MN\r\n"], "and text again by the next")
        value = os.urandom(60000)
        tap.is_(u.texts(b"set large 0 0 60000\r\n" + value + b"\r\n"), [b"STORED\r\n"],
                "a datagram may be as large as datagrams are")
        tap.is_(c.get(b"large"), value, "and all of it is stored")
        u.close()


def udp_follows_the_listen_options():
    """-p, -U, -l, -s: where there is UDP."""
    rows = [
        (("-p", "-1"), {"TCP INET"}, "no UDP unless asked for"),
        (("-U", "0"), {"TCP INET"}, "-U 0 is off"),
        (("-U", "-1"), {"TCP INET", "UDP INET"}, "-U -1"),
        (("-U", "-1", "-l", "127.0.0.1,[::1]"), {"TCP INET", "TCP INET6", "UDP INET", "UDP INET6"},
         "both families of a list") if has_ipv6() else
        (("-U", "-1", "-l", "127.0.0.1,[::1]"), {"TCP INET", "UDP INET"},
         "this machine has no IPv6: the other family of a list"),
        (("-U", "-1", "-l", "127.0.0.1", "-l", "127.0.0.2"), {"TCP INET", "UDP INET"},
         "two addresses"),
    ]
    for args, kinds, name in rows:
        with Server(*args) as s:
            tap.is_(set(s.ports), kinds, name)
            for kind, host in (("UDP INET", "127.0.0.1"), ("UDP INET6", "::1")):
                for i, port in enumerate(s.ports.get(kind, ())):
                    u = Udp(port, "127.0.0.2" if i else host)
                    tap.is_(u.texts(b"mn\r\n"), [b"MN\r\n"], "and it answers")
                    u.close()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as taken:
        taken.bind(("127.0.0.1", 0))
        port = taken.getsockname()[1]
        code, said = exits("-l", "127.0.0.1", "-p", "-1", "-U", port)
        tap.ok(code not in (None, 0) and "ailed to listen on" in said,
               "a port that is taken is refused", (code, said))
    port, = free_ports(1)
    with Server("-p", port, "-U", port) as s:
        tap.is_(s.ports, {"TCP INET": [port], "UDP INET": [port]}, "the same port for both")
        if REFERENCE:
            tap.skip("a second server does not share it", OURS)
        else:
            code, said = exits("-l", "127.0.0.1", "-p", "-1", "-U", port)
            tap.ok(code not in (None, 0), "a second server does not share it", (code, said))
    with Server("-p", "-1", "-l", "127.0.0.1:%d" % port, "-U", "-1") as s:
        tap.is_(s.ports, {"TCP INET": [port], "UDP INET": [port]},
                "a port in the list is that of both")
    for protocol in ("ascii", "binary"):
        with Server("-U", "-1", "-B", protocol) as s:
            u = Udp(s.ports["UDP INET"][0])
            tap.ok(len(u.texts(packet("noop"))) == 1 and len(u.texts(b"mn\r\n")) == 1,
                   "-B %s does not choose for UDP" % protocol)
            u.close()
    with Server("-s", os.path.join("/tmp", "magpie-udp-%d" % os.getpid()), "-U", port, tcp=False,
                unix="/tmp/magpie-udp-%d" % os.getpid()) as s, s.conn() as c:
        tap.ok(not any(":UDP" in k for k in c.stats(b"conns")), "a Unix socket turns UDP off")
    os.unlink("/tmp/magpie-udp-%d" % os.getpid())
    for args, said in (((("-S",)), "Cannot enable UDP while using binary SASL authentication"),
                       (("-Y", "/dev/null"), "Cannot use UDP with ascii authentication enabled")):
        code, text = exits("-l", "127.0.0.1", "-p", "-1", "-U", "-1", *args)
        tap.ok(code not in (None, 0) and said in text, "-U with %s" % args[0], (code, text))


def udp_alone():
    """-p 0 -U N: a server without TCP."""
    port, = free_ports(1)
    proc = subprocess.Popen([PROGRAM, "-u", "root", "-p", "0", "-l", "127.0.0.1", "-U", str(port)],
                            stdin=subprocess.DEVNULL)
    try:
        u = Udp(port)

        def reply():
            try:
                u.send(b"mn\r\n", rid=5)
                return u.sock.recv(100)
            except ConnectionRefusedError:  # the port is not bound yet
                return None
        tap.is_(wait_until(reply), struct.pack(">4H", 5, 0, 1, 0) + b"MN\r\n",
                "-p 0 -U N serves UDP alone")
        u.close()
    finally:
        proc.terminate()
        tap.is_(proc.wait(DEADLINE), 0, "and ends with 0")


def udp_appears_in_stats():
    """stats, stats conns, stats settings."""
    with Server("-U", "-1", "-t", "3") as s, s.conn() as c:
        u = Udp(s.ports["UDP INET"][0])
        port = s.ports["UDP INET"][0]
        tap.ok(wait_until(lambda: c.stats()["curr_connections"] == "4"),
               "each worker's socket is a connection")
        conns = c.stats(b"conns")
        seats = [k.split(":")[0] for k in conns if k.endswith(":UDP")]
        tap.is_(len(seats), 3, "and a row of stats conns")
        for fd in seats:
            tap.is_([conns[fd + ":UDP"], conns[fd + ":addr"], conns[fd + ":state"]],
                    ["UDP", "udp:127.0.0.1:%d" % port, "conn_read"], "which says what it is")
            tap.ok(fd + ":listen_addr" not in conns, "and no second address")
        keys = [k for k in conns if k.startswith(seats[0] + ":")]
        tap.is_([k.split(":")[1] for k in keys], ["UDP", "addr", "state", "secs_since_last_cmd"],
                "in memcached's order")
        settings = c.stats(b"settings")
        tap.is_(settings["num_threads_per_udp"], "3", "num_threads_per_udp")
        tap.is_(settings["udpport"], "-1", "udpport")
        replies = [c.ask(b"stats\r\n", b"END\r\n")]

        def written():
            """The bytes since the first stats, without the replies to stats."""
            replies.append(c.ask(b"stats\r\n", b"END\r\n"))
            first, last = (int(re.search(rb"bytes_written (\d+)", replies[i])[1]) for i in (0, -1))
            return last - first - sum(map(len, replies[:-1]))
        u.ask(b"mn\r\n")
        tap.ok(wait_until(lambda: written() == 24), "bytes_written counts headers", written())
        u.close()


def flood():
    """A flood of datagrams does not keep TCP clients waiting, and leaves nothing behind."""
    if REFERENCE:
        tap.skip("a flood of datagrams", OURS)
        return
    with Server("-U", "-1", "-t", "1", "-o", "no_maxconns_fast") as s, s.conn() as c:
        c.set(b"big", b"b" * 900000)
        u = Udp(s.ports["UDP INET"][0])
        rss = s.status("VmRSS")
        os.kill(s.pid, signal.SIGSTOP)  # so that the whole flood is ahead of the TCP request
        try:
            os.waitid(os.P_PID, s.pid, os.WSTOPPED)
            for number in range(10):
                u.send(b"get big\r\n" * 5)
                u.send(random.Random(number).randbytes(200))
                u.send(b"set x 0 0 100000000\r\nabc")
            c.send(b"stats\r\n")
        finally:
            os.kill(s.pid, signal.SIGCONT)
        gets = int(re.search(rb"cmd_get (\d+)", c.until(b"END\r\n"))[1])
        tap.ok(gets < 50, "TCP is served before the flood is over", gets)
        v = Udp(s.ports["UDP INET"][0])
        tap.is_(v.texts(b"mn\r\n"), [b"MN\r\n"], "and UDP is afterwards")
        u.close()
        tap.ok(s.status("VmRSS") - rss < 8000 or SANITIZED, "memory does not grow",
               "%d to %d kB" % (rss, s.status("VmRSS")))
        v.close()


DIFFERENTIAL = [
    b"mn\r\n", b"get none\r\n", b"set a 5 0 3\r\nabc\r\n", b"get a\r\n", b"gat 0 a a\r\n",
    b"get a a a\r\n", b"set a 0 0 4000\r\n" + b"a" * 4000 + b"\r\nget a\r\n", b"delete a\r\n",
    b"delete a noreply\r\n", b"set n 0 0 1\r\n5\r\nincr n 3\r\ndecr n 1\r\n", b"incr none 1\r\n",
    b"set n 0 0 1 noreply\r\n5\r\nget n\r\n", b"nonsense\r\n", b"touch n 100\r\n",
    b"mg n v t f\r\nmn\r\n", b"mg none v q\r\nmn\r\n", b"ms m 3 T30\r\nxyz\r\nmg m v s\r\n",
    b"ma n\r\nmd n\r\n", b"mn\r\nquit\r\nmn\r\n", b"verbosity 1\r\n", b"flush_all\r\n",
    b"get " + b"k" * 251 + b"\r\n", b"get a " + b"k" * 251 + b"\r\n", b"stats reset\r\n",
    b"get", b"set a 0 0 1400\r\n" + b"x" * 1400 + b"\r\n",
    b"set a 0 0 30000\r\n" + b"x" * 30000 + b"\r\nget a\r\n",
    b"set f 0 0 0\r\n\r\nget f\r\n", b"append f 0 0 1369\r\n" + b"f" * 1369 + b"\r\nget f\r\n",
    b"append f 0 0 1\r\n1\r\nget f\r\n", b"cas f 0 0 1 1\r\nx\r\n", b"touch none 1\r\n",
    packet("noop"), packet("getk", b"none"), packet("get", b"none"),
    store("set", b"b", b"value"), packet("delete", b"b"), packet("quit"),
    packet("noop") + b"mn\r\n", b"mn\r\n" + packet("version")[:8],
    packet("append", b"none", b"x"),
]


# memcached 1.6.18 forgets what stands behind a command that makes it send at once.
FORGETS = [b"get a\r\nget a\r\nget a\r\n", b"mn\r\n" * 19, packet("noop") * 3]


def differential():
    """The same datagrams to memcached: the same answers, but for its empty ones and for cas."""
    if REFERENCE or not os.access(TWIN, os.X_OK):
        tap.skip("side by side with memcached", "there is none, or it is under test")
        return
    ours = Server("-U", "-1", "-t", "1")
    theirs = Server("-U", "-1", "-t", "1", program=TWIN)
    with ours, theirs, theirs.conn() as tcp:
        u, v = Udp(ours.ports["UDP INET"][0]), Udp(theirs.ports["UDP INET"][0])

        def normal(answers):
            out = []
            for rid, number, total, zero, data in answers:
                if data[:1] == b"\x81" and len(data) >= 24:
                    data = data[:16] + b"." * 8 + data[24:]
                data = re.sub(rb" t(9\d|100)\b", b" t100", data)  # a second may begin between them
                if data or total:
                    out.append((rid, number, total, zero, data))
            return out

        for i, body in enumerate(DIFFERENTIAL):
            tap.is_(normal(u.ask(body, rid=i)), normal(v.ask(body, tcp, rid=i)),
                    "as memcached: %r" % body[:40])
        for body in FORGETS:
            mine, other = normal(u.ask(body, rid=1)), normal(v.ask(body, tcp, rid=1))
            tap.ok(other and mine[:len(other)] == other, "begins as memcached: %r" % body[:40],
                   (mine, other))
        u.close()
        v.close()


if __name__ == "__main__":
    program_exists()
    tap.run([framing, requests, udp_follows_the_listen_options, udp_alone, udp_appears_in_stats,
             flood, differential])
