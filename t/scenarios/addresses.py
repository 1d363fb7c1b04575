#!/usr/bin/python3
"""Nodes find each other past silent seeds and name servers, and on machines with two networks.

Needs root and iproute2.  The script runs in network and mount namespaces of its own.
"""

import contextlib
import ctypes
import os
import shutil
import socket
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import AGREE, CTL, PATIENT  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402

LIBC = ctypes.CDLL(None, use_errno=True)
CLONE_NEWNET, CLONE_NEWNS = 0x40000000, 0x20000
KEYS = [b"key:%d" % i for i in range(50)]
NAT, OWN = "10.0.2.15", "192.168.56.%d"


def ip(*lines):
    """Runs commands of ip in the current network."""
    subprocess.run(["ip", "-batch", "-"], input="\n".join(lines), text=True, check=True)


def machine():
    """Enters a new network with a default route to nowhere.  Returns its descriptor."""
    if LIBC.unshare(CLONE_NEWNET) != 0:
        tap.skip_all("no network namespaces")
    ip("link set lo up", "link add nat type veth peer name far", "link set nat up",
       "link set far up", "address add %s/24 dev nat" % NAT, "route add default via 10.0.2.2")
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


@contextlib.contextmanager
def mounted(text, path):
    """Replaces a file for this script and its children."""
    with tempfile.NamedTemporaryFile("w") as file:
        file.write(text)
        file.flush()
        subprocess.run(["mount", "--bind", file.name, path], check=True)
        try:
            yield
        finally:
            subprocess.run(["umount", path], check=True)


def members(node):
    """The statistics of the cluster."""
    with node.conn() as conn:
        return conn.stats(b"cluster")


def store(node):
    """True if the node stores all keys."""
    with node.conn() as conn:
        return all(conn.set(key, b"v") == b"STORED\r\n" for key in KEYS)


def found(node):
    """The number of keys that the node returns."""
    return node.once(b"get " + b" ".join(KEYS) + b"\r\n").count(b"VALUE ")


def silent_seeds_delay_nothing():
    """The joining node never serves alone, so its first read finds the keys."""
    machine()
    resolver = "nameserver 127.0.0.1\noptions timeout:30 attempts:5\n"
    with socket.socket(type=socket.SOCK_DGRAM) as silent, mounted(resolver, "/etc/resolv.conf"), \
            Server("--cluster=yes", "--cluster-port=21211", host="127.0.0.9") as seed:
        silent.bind(("127.0.0.1", 53))
        store(seed)
        dead = ",".join("10.0.2.%d" % i for i in range(20, 60))
        for name, seeds in (("names", "a.test,srv:b.test"), ("addresses", dead)):
            with Server("--join=%s,127.0.0.9" % seeds, "--cluster-port=21211", "--weight=0",
                        "-l", "127.0.0.1," + NAT, "--host=127.0.0.1") as node:
                tap.ok(wait_until(lambda: found(node) == len(KEYS)) and
                       "serving alone" not in node.stderr(), "silent " + name, node.stderr())


def silent_address_of_a_server_delays_nothing():
    """magpiectl would wait longer than the test."""
    machine()
    ip("neighbour add 10.0.2.14 lladdr 02:00:00:00:00:01 dev nat",
       "address add 172.16.0.1/32 dev lo")
    # The resolver sorts by this table, so the silent address stays first.
    order = "precedence ::ffff:10.0.0.0/104 50\nprecedence ::ffff:0:0/96 10\n"
    if not os.path.exists("/etc/gai.conf"):
        tap.skip("a silent address of a server", "no /etc/gai.conf")
        return
    with mounted("10.0.2.14 cache.test\n172.16.0.1 cache.test\n", "/etc/hosts"), \
            mounted(order, "/etc/gai.conf"), Server(host="172.16.0.1") as node:
        place = "cache.test:%d" % node.port
        done = subprocess.run([CTL, "--timeout", "600", "-s", place, "version"],
                              capture_output=True, timeout=AGREE, check=False)
        tap.is_(done.returncode, 0, "a silent address of a server", done.stderr)


@contextlib.contextmanager
def node_on(network, *options):
    """A node on one machine.  Its connections are made on that machine."""
    LIBC.setns(network, CLONE_NEWNET)
    with Server("-p", 11211, *PATIENT, "--leave-on-stop=no", *options) as node:
        plain = node.socket
        node.socket = lambda *args: LIBC.setns(network, CLONE_NEWNET) or plain(*args)
        yield node


def guessed_address_is_corrected():
    """The default route has the same address on both machines, as with Vagrant."""
    first, second = machine(), machine()
    ip("link add own type veth peer name own netns /proc/%d/fd/%d" % (os.getpid(), first))
    for number, network in ((1, first), (2, second)):
        LIBC.setns(network, CLONE_NEWNET)
        ip("address add %s/24 dev own" % (OWN % number), "link set own up")
    for listen, host in (("0.0.0.0", OWN % 1), ("127.0.0.1,%s,%s" % (NAT, OWN % 1), NAT)):
        with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as rest:
            for run in ("first run", "restart"):
                with node_on(first, "-l", listen, "--cluster=yes", "--data-dir", folder) as a:
                    if run == "first run":
                        b = rest.enter_context(node_on(second, "-l", "*", "--join=" + OWN % 1))
                    name = "-l %s, %s: " % (listen, run)
                    tap.ok(a.logs("advertising %s:21211 instead of %s" % (OWN % 1, NAT)),
                           name + "the log names both addresses", a.stderr())
                    tap.ok(wait_until(lambda b=b:
                                      members(a)["alive"] == members(b)["alive"] == "2" and
                                      store(b) and found(a) == len(KEYS), AGREE),
                           name + "both are one cache", a.stderr() + b.stderr())
                    tap.ok({OWN % 1 + ":21211", host + ":11211"} <= set(members(b).values()),
                           name + "addresses for nodes and clients", members(b))


program_exists()
if not shutil.which("ip") or LIBC.unshare(CLONE_NEWNS) != 0:
    tap.skip_all("needs root and iproute2")
subprocess.run(["mount", "--make-rprivate", "/"], check=True)
tap.run([silent_seeds_delay_nothing, silent_address_of_a_server_delays_nothing,
         guessed_address_is_corrected])
