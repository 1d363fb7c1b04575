#!/usr/bin/python3
"""How nodes find each other, nonsense that they are sent, and networks that are cut and lose.

Partitions need network namespaces and nft: as root, or they are skipped.
"""

import collections
import os
import random
import socket
import struct
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import cluster  # noqa: E402
import tap  # noqa: E402
from cluster import AGREE, PATIENT, Cluster, Node, free_ports  # noqa: E402
from network import Network  # noqa: E402
from server import DEADLINE, Conn, program_exists, wait_until  # noqa: E402


COMMON = (*PATIENT, "-v")


def seeds():
    """A file of seeds that changes; a name; a cluster of another name."""
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o755)
        path = os.path.join(folder, "seeds")
        with open(path, "w") as out:
            out.write("# no seeds yet\n")
        first, second = free_ports(2)
        with Node(0, "--cluster=yes", "--cluster-port=%d" % first, *COMMON) as a, \
                Node(1, "--join=file:" + path, "--cluster-port=%d" % second, *COMMON) as b:
            tap.is_([cluster.alive(n)[0] for n in (a, b)], [1, 1], "no seed in the file: alone")
            with b.conn() as conn:
                tap.is_(conn.set(b"alone", b"1"), b"STORED\r\n", "and serving")
            with open(path + ".new", "w") as out:
                out.write("127.0.0.1:%d\n" % first)
            os.rename(path + ".new", path)
            began = time.monotonic()
            stranger(a)
            tap.ok(wait_until(lambda: cluster.alive(a) == cluster.alive(b)
                              and cluster.alive(a)[0] == 2, AGREE), "the file is read again",
                   (a.cluster(), b.cluster()))
            tap.note("after %.1f s" % (time.monotonic() - began))
            with a.conn() as conn:
                tap.ok(wait_until(lambda: conn.set(b"both", b"1") == b"STORED\r\n"),
                       "both are one cache")
            with Node(2, "--join=localhost:%d" % first, "--cluster-port=-1", *COMMON) as named:
                tap.ok(wait_until(lambda: cluster.alive(named)[0] == 3 and
                                  cluster.alive(named) == cluster.alive(a), AGREE),
                       "a seed may be a name", (named.cluster(), named.stderr()))


def stranger(node):
    """A node of another cluster calls."""
    with Node(3, "--join=127.0.0.1:%d" % node.cluster_port, "--cluster-port=-1",
              "--cluster-name=elsewhere", *COMMON) as other:
        tap.ok(wait_until(lambda: "to another cluster" in other.stderr()),
               "a node of another cluster is refused, and told why", other.stderr())
        tap.ok(wait_until(lambda: node.figure("gossip_strangers") > 0), "which is counted",
               node.cluster())
        refused = node.figure("gossip_strangers")
        tap.ok(wait_until(lambda: node.figure("gossip_strangers") > refused, AGREE),
               "and so is its next attempt", node.cluster())
        tap.is_(cluster.alive(other)[0], 1, "it stays alone")
        tap.ok(other.cluster()["self"] not in cluster.states(node), "and unknown to the others",
               node.cluster())


# -- nonsense ----------------------------------------------------------------


def overheard(ports, count):
    """Datagrams that the nodes send each other, if we may listen."""
    try:
        raw = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(0x0800))
    except PermissionError:
        return []
    found = []
    with raw:
        raw.bind(("lo", 0))
        raw.settimeout(DEADLINE)
        while len(found) < count:
            data = raw.recv(65536)
            head = (data[0] & 15) * 4
            if data[9] == 17 and struct.unpack(">H", data[head + 2:head + 4])[0] in ports:
                found.append(data[head + 8:])
    return found


def queued_bytes(port):
    """The bytes that wait in the UDP socket of that port."""
    with open("/proc/net/udp") as lines:
        return sum(int(row[4].partition(":")[2], 16) for row in map(str.split, lines)
                   if row[1].endswith(":%04X" % port))


def garbage_input_is_only_counted():
    """Bytes that are no gossip, and no greeting, do nothing but count."""
    rng = random.Random(11)
    with Cluster(3) as c:
        port = c.node(0).cluster_port
        packets = overheard(c.cluster_ports, 20)
        tap.note("%d datagrams overheard" % len(packets))
        bad = [rng.randbytes(n) for n in (0, 1, 7, 8, 40, 100, 500, 1232, 1233, 9000, 60000) * 5]
        for packet in packets:
            bad += [packet[:n] for n in range(0, len(packet), 7)]
            bad.append(packet + rng.randbytes(40))
        before = c.node(0).figure("gossip_bad")
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
            udp.connect(("127.0.0.1", port))
            for number, packet in enumerate(bad):
                udp.send(packet)
                if number % 10 == 9:  # not more than the socket holds
                    wait_until(lambda: queued_bytes(port) == 0)
        tap.ok(wait_until(lambda: c.node(0).figure("gossip_bad") - before >= 50),
               "bad datagrams are counted", c.node(0).cluster())
        greeting = hello(port)
        tap.is_(len(greeting), 64, "a node that calls us begins with 64 bytes")
        lines = [rng.randbytes(n) for n in (1, 8, 63, 64, 65, 1000, 100000)]
        lines += [b"get a\r\n", b"set a 0 0 3\r\nabc\r\n", b"\x80" * 64, b"GET / HTTP/1.1\r\n\r\n"]
        lines += [greeting[:n] for n in (0, 1, 8, 32, 63)]
        lines += [greeting + rng.randbytes(n) for n in (1, 4, 40, 5000, 100000)]
        lines += [greeting + struct.pack("<I", 0xffffffff) + rng.randbytes(5000)]
        lines += [greeting + b"\xb7" + rng.randbytes(200), greeting + b"\xb7" * 100000]
        for i in range(0, 64, 3):
            lines.append(greeting[:i] + bytes((greeting[i] ^ 0xff,)) + greeting[i + 1:]
                         + rng.randbytes(300))
        for data in lines:
            try:
                with socket.create_connection(("127.0.0.1", port), DEADLINE) as tcp:
                    tcp.settimeout(DEADLINE)
                    tcp.sendall(data)
                    tcp.shutdown(socket.SHUT_WR)
                    while tcp.recv(65536):
                        pass
            except socket.timeout:
                tap.ok(False, "a connection with %.40r is closed" % data)
            except OSError:
                pass  # it closes on us: well
        waiting = [socket.create_connection(("127.0.0.1", port), DEADLINE) for _ in range(100)]
        for half in waiting[:50]:
            half.send(greeting[:32])
        serves(c, "with 100 connections that say nothing")
        for half in waiting:
            half.close()
        c.agree(3)
        serves(c, "and after all of it")
        tap.is_([n.figure("died") for n in c.running()], [0, 0, 0], "no node was declared dead")


def serves(c, when):
    """All nodes answer for each other's keys."""
    keys = [b"serves-%d" % i for i in range(60)]
    c.owners(keys, through=1)
    for node in c.running():
        with node.conn() as conn:
            got = [k for k in keys if conn.get(k) != k]
            tap.is_(got, [], "node %d serves %s" % (node.index, when))


def hello(port):
    """The greeting of a node that is told to join us."""
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        listener.listen(5)
        listener.settimeout(DEADLINE)
        with Node(9, "--join=127.0.0.1:%d" % listener.getsockname()[1], "--cluster-port=-1",
                  *PATIENT):
            conn, _ = listener.accept()
            conn.settimeout(DEADLINE)
            with conn:
                return Conn(conn).exact(64)


# -- partitions --------------------------------------------------------------


def partitions():
    """Five nodes in two halves, and healed; loss; a node that is heard and does not hear."""
    try:
        network = Network(5)
    except (OSError, subprocess.CalledProcessError) as error:
        tap.skip("five nodes cut in two", "no network namespaces: %s" % (
            getattr(error, "stdout", None) or error))
        return
    try:
        with Cluster(5, hosts=network.hosts, under=[network.under(i) for i in range(5)],
                     auto_forget="0", replicas=1) as c:
            halves_of_one_copy(c, network)
        with Cluster(5, hosts=network.hosts, under=[network.under(i) for i in range(5)],
                     auto_forget="0") as c:
            halves(c, network)
            one_way(c, network)
            refusals(c, network)
            losses(c, network)
    finally:
        network.close()


def cut_in_two(c, network, two, three):
    """Partitions the cluster until each half has declared the other dead."""
    for i in two:
        network.deaf(i, three)
    for i in three:
        network.deaf(i, two)
    began = time.monotonic()
    c.agree(2, [c.node(i) for i in two])
    c.agree(3, [c.node(i) for i in three])
    tap.note("each half agreed after %.2f s" % (time.monotonic() - began))


def healed(c, network):
    """Until all are one again."""
    network.heal()
    began = time.monotonic()
    c.agree(5)
    tap.note("one again after %.2f s" % (time.monotonic() - began))


def finds(c, i, want, name):
    """A node answers so for each of these keys."""
    with c.conn(i) as conn:
        def wrong():
            return [(k, got) for k, got in ((k, conn.get(k)) for k in want) if got != want[k]]
        tap.ok(wait_until(lambda: not wrong()), name, wrong()[:9])


def halves(c, network):
    """Two and three.  Each goes on with the copies that it has; in the end the later write wins."""
    two, three = [0, 1], [2, 3, 4]
    keys = [b"half-%d" % i for i in range(150)]
    c.owners(keys)
    held = [c.node(i).held() for i in range(5)]
    cut_in_two(c, network, two, three)
    for half in (two, three):
        want = {k: k if any(k in held[i] for i in half) else None for k in keys}
        tap.between(list(want.values()).count(None), 1, 75, "a part of the keys had no copy there")
        for i in half:
            finds(c, i, want, "node %d finds what its half has a copy of, and no more" % i)
    for half, value in ((three, b"three"), (two, b"two")):
        with c.conn(half[0]) as conn:
            tap.is_({conn.set(k, value) for k in keys}, {b"STORED\r\n"}, "all can be written")
        for i in half:
            finds(c, i, dict.fromkeys(keys, value), "and node %d finds what its half wrote" % i)
    healed(c, network)
    for i in range(5):
        finds(c, i, dict.fromkeys(keys, b"two"), "node %d finds what was written last" % i)


def halves_of_one_copy(c, network):
    """Two and three, and each key is on one node alone."""
    two, three = [0, 1], [2, 3, 4]
    keys = [b"half-%d" % i for i in range(150)]
    owners = c.owners(keys)
    cut_in_two(c, network, two, three)
    for half in (two, three):
        for i in half:
            finds(c, i, {k: k if owners[k] in half else None for k in keys},
                  "node %d finds what its half has, and no more" % i)
    with c.conn(0) as conn:
        here = [k for k in keys if owners[k] in two]
        tap.is_({conn.set(k, b"new") for k in here}, {b"STORED\r\n"}, "and stores there")
        there = next(k for k in keys if owners[k] in three)
        tap.ok(conn.set(there, b"new").startswith(b"SERVER_ERROR "), "but not elsewhere")
    healed(c, network)
    for i in range(5):
        finds(c, i, {k: b"new" if owners[k] in two else k for k in keys},
              "node %d finds everything again" % i)


def one_way(c, network):
    """A node can send but not receive; then the network heals."""
    network.deaf(4, [0, 1, 2, 3])
    c.agree(4, [c.node(i) for i in range(4)])
    network.heal()
    c.agree(5)
    tap.ok(True, "a node that received nothing is back after the heal")


def refusals(c, network):
    """A firewall that refuses looks like a process that is gone, but to one alone. If all refuse
    that one, it cannot replicate and is taken out."""
    for others in ([4], [1, 2, 3, 4]):
        died, refuted = [n.figure("died") for n in c.running()], c.node(0).figure("refuted")
        is_out = len(others) == 4
        for i in others:
            network.closed(i, [0], c.cluster_ports[i])
        tap.ok(wait_until(lambda: c.node(0).figure("refuted") > refuted, AGREE),
               "a node that refuses one peer is suspected, and refutes it", c.node(0).cluster())
        if is_out:
            c.agree(4, [c.node(i) for i in others])
        time.sleep(2)  # the fault itself
        began, suspected = time.monotonic(), c.total("suspected")
        time.sleep(4)
        tap.is_([n.figure("died") - before for n, before in zip(c.running(), died)],
                [0] + [int(is_out)] * 4,
                "%d refuse one: none of them is declared dead" % len(others))
        tap.between(c.total("suspected") - suspected, 0, 4 * (time.monotonic() - began),
                    "and it is not said again and again")
        network.heal()
        c.agree(5)


def losses(c, network):
    """One packet in twenty is lost everywhere: no node is declared dead, every request is
    answered."""
    for i in range(5):
        network.lossy(i, 5)
    lowest = 5
    answers = collections.Counter()
    conns = [c.conn(i) for i in range(5)]
    number = 0
    for _ in range(40):
        for conn in conns:
            number += 1
            answers[conn.set(b"loss-%d" % (number % 200), b"x")[:6]] += 1
        lowest = min([lowest] + [cluster.alive(n)[0] for n in c.running()])
    for conn in conns:
        conn.close()
    network.heal()
    tap.is_(lowest, 5, "5 % loss: no node is declared dead")
    tap.note("answers under loss: %r" % dict(answers))
    tap.ok(answers[b"STORED"] > 0.9 * sum(answers.values()), "and nearly all is answered", answers)
    c.agree(5)


if __name__ == "__main__":
    program_exists()
    # The last one moves this process into a network of its own.
    tap.run([seeds, garbage_input_is_only_counted, partitions])
