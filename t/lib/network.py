"""Gives each node a network namespace with a firewall.  Needs root, iproute2 and nft."""

import contextlib
import ctypes
import os
import subprocess

from server import wait_until


class Network:
    """A network of its own for each node, joined by a bridge in one for this process.

    The networks end after so many seconds, even if the test is killed.
    """

    def __init__(self, count, seconds=1000):
        libc = ctypes.CDLL(None, use_errno=True)
        if libc.unshare(0x40000000) != 0:  # CLONE_NEWNET
            raise OSError(ctypes.get_errno(), "no network namespace")
        self.holders = []
        self.hosts = ["10.77.0.%d" % (i + 1) for i in range(count)]
        self.shell("ip link set lo up", "ip link add name bridge0 type bridge",
                   "ip addr add 10.77.0.100/24 dev bridge0", "ip link set bridge0 up")
        for i, host in enumerate(self.hosts):
            holder = subprocess.Popen(["unshare", "-n", "--", "sleep", str(seconds)])
            self.holders.append(holder)
            wait_until(lambda h=holder: os.readlink("/proc/%d/ns/net" % h.pid)
                       != os.readlink("/proc/self/ns/net")
                       and open("/proc/%d/comm" % h.pid).read() == "sleep\n")
            self.shell("ip link add name port%d type veth peer name wire%d" % (i, i),
                       "ip link set port%d master bridge0 up" % i,
                       "ip link set wire%d netns %d" % (i, holder.pid))
            self.inside(i, "ip link set lo up", "ip addr add %s/24 dev wire%d" % (host, i),
                        "ip link set wire%d up" % i, "nft add table inet faults",
                        "nft add chain inet faults input "
                        "{ type filter hook input priority 0 ; }")

    @staticmethod
    def shell(*commands):
        """Each command must succeed."""
        for command in commands:
            subprocess.run(command.split(), check=True, stdin=subprocess.DEVNULL,
                           stdout=subprocess.PIPE, stderr=subprocess.STDOUT)

    def under(self, i):
        """What runs a program in the network of a node."""
        return ("nsenter", "-t", str(self.holders[i].pid), "-n", "--")

    def inside(self, i, *commands):
        """Commands in the network of a node."""
        self.shell(*(" ".join(self.under(i)) + " " + command for command in commands))

    @contextlib.contextmanager
    def entered(self, i):
        """The sockets that this thread creates in the with block are in the network of a node."""
        def enter(network):
            if ctypes.CDLL(None, use_errno=True).setns(network.fileno(), 0) != 0:
                raise OSError(ctypes.get_errno(), "cannot enter a network namespace")

        with open("/proc/thread-self/ns/net", "rb") as former, \
                open("/proc/%d/ns/net" % self.holders[i].pid, "rb") as wanted:
            enter(wanted)
            try:
                yield
            finally:
                enter(former)

    @staticmethod
    def connect(nodes, is_connected):
        """The switch passes or drops all packets of these nodes.  Their links stay up."""
        master = "master bridge0" if is_connected else "nomaster"
        subprocess.run(["ip", "-batch", "-"], check=True, text=True,
                       input="".join("link set port%d %s\n" % (i, master) for i in nodes))

    def deaf(self, i, others):
        """A node does not hear those any more."""
        places = " , ".join(self.hosts[o] for o in others)
        self.inside(i, "nft add rule inet faults input ip saddr { %s } drop" % places)

    def closed(self, i, others, port):
        """A node's firewall refuses their connections to this port, also those that stand."""
        places = " , ".join(self.hosts[o] for o in others)
        self.inside(i, "nft add rule inet faults input ip saddr { %s } tcp dport %d "
                       "reject with tcp reset" % (places, port))

    def lossy(self, i, percent):
        """A node does not hear so much of what the others say."""
        self.inside(i, "nft add rule inet faults input ip saddr != 10.77.0.100 numgen random "
                       "mod 100 < %d drop" % percent)

    def heal(self):
        """All hear all."""
        for i in range(len(self.hosts)):
            self.inside(i, "nft flush chain inet faults input")

    def close(self):
        """The networks end with their last process."""
        for holder in self.holders:
            holder.kill()
            holder.wait()
