"""The machines of a cluster in an autoscaling group, and two application servers with gateways.

`magpiectl init` and `install` make one image for the nodes and one for the gateways.  Each machine
is a copy of an image, with a network namespace and a data directory that can hang.  The only change
to the files of `init`: `join` is a DNS name that lists the machines of the group.
"""

import contextlib
import ctypes
import http.client
import json
import os
import re
import shutil
import signal
import socket
import ssl
import subprocess

from file_server import FileServer
from network import Network
from server import PROGRAM, wait_until
from setups import Site

MEMORY_MIB = 32
ADDRESSES = 12  # for nodes; a new machine gets the one that has been free longest
GROUP = "nodes.test"
STOP_SECONDS = 155  # TimeoutStopSec of the unit
CLONE_NEWNS = 0x20000


class Machine(contextlib.ExitStack):
    """A machine with a node or a gateway.  Its files end with the with block."""

    def __init__(self, fleet, index, role):
        super().__init__()
        self.fleet, self.index, self.role, self.process = fleet, index, role, None
        self.host = fleet.network.hosts[index]
        self.name = f"{role} {self.host}"
        self.root = fleet.site.top / self.host
        shutil.copytree(fleet.site.top / role, self.root)
        self.callback(shutil.rmtree, self.root)
        if role == "node":
            self.disk = self.enter_context(FileServer())
            state = self.root / "var/lib/magpie"
            for file in list(state.iterdir()):
                shutil.move(file, self.disk.export)
            state.rmdir()
            state.symlink_to(self.disk.path)
        self.callback(self.lose_power)

    def entered(self):
        return self.fleet.network.entered(self.index)

    def boot(self):
        """Starts the program as its unit does, with an empty /run."""
        conf, *options = (("magpie.conf", "-m", str(MEMORY_MIB)) if self.role == "node" else
                          ("magpied-gateway.conf", "--weight=0", "--require-join"))
        self.fleet.site.localize(self.host, conf)
        shutil.rmtree(self.root / "run", ignore_errors=True)
        (self.root / "run").mkdir()
        self.fleet.network.connect([self.index], True)
        with open(self.fleet.logs / (self.host + ".log"), "ab") as log:
            self.process = subprocess.Popen(
                [*self.fleet.network.under(self.index), "setpriv", "--pdeathsig", "KILL", PROGRAM,
                 "-u", "root", "--config", self.root / conf, *options],
                env=dict(os.environ, RUNTIME_DIRECTORY=str(self.root / "run")),
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def begin_shutdown(self):
        self.process.send_signal(signal.SIGTERM)

    def end_shutdown(self):
        """Returns the program's exit code, or None if systemd would have had to kill it."""
        with contextlib.suppress(subprocess.TimeoutExpired):
            self.process.wait(STOP_SECONDS)
        code = self.process.poll()
        self.lose_power()
        return code

    def lose_power(self):
        """The other machines hear nothing from this one any more."""
        self.fleet.network.connect([self.index], False)
        if self.process:
            self.process.kill()
            self.process.wait()
        self.process = None

    def get(self, route):
        """Returns the status and the JSON of a node's HTTP reply; 0 and {} if there is none."""
        folder = self.fleet.site.cache / "operator"
        login = {"Authorization": "Bearer admin:" + (folder / "password").read_text().strip()}
        context = ssl.create_default_context(cafile=folder / "ca.pem")
        with self.entered(), contextlib.suppress(OSError), contextlib.closing(
                http.client.HTTPSConnection("127.0.0.1", 8080, timeout=5, context=context)) as web:
            web.request("GET", route, headers=login)
            reply = web.getresponse()
            return reply.status, json.load(reply)
        return 0, {}


class Fleet(contextlib.ExitStack):
    """Starts with three nodes and two application servers, all switched off."""

    def __init__(self, options, logs, seconds):
        super().__init__()
        self.logs = logs
        try:
            self.build(options, seconds)
        except BaseException:
            self.close()
            raise

    def build(self, options, seconds):
        self.network = Network(ADDRESSES + 2, seconds)
        self.callback(self.network.close)
        self.site = self.enter_context(Site())
        self.use_own_hosts_file()
        self.make_images(options)
        self.free, self.nodes = list(range(ADDRESSES)), []
        for _ in range(3):
            self.create()
        self.servers = [self.enter_context(Machine(self, ADDRESSES + i, "gateway")) for i in (0, 1)]

    def use_own_hosts_file(self):
        if ctypes.CDLL(None, use_errno=True).unshare(CLONE_NEWNS) != 0:
            raise OSError(ctypes.get_errno(), "no mount namespace")
        (self.site.top / "hosts").touch()
        self.network.shell("mount --make-rprivate /",
                           f"mount --bind {self.site.top}/hosts /etc/hosts")
        self.callback(self.network.shell, "umount /etc/hosts")

    def make_images(self, options):
        site, first = self.site, self.network.hosts[:3]
        for code, text in (site.ctl("init", "cache", *first, "--team", "shop", *options),
                           site.install("node", "node", first[0]),
                           site.install("gateway-shop", "gateway")):
            if code != 0:
                raise OSError(text)
        for conf in site.top.glob("*/etc/magpie/magpie*.conf"):
            text = re.sub(r"(?m)^join = .*", f"join = {GROUP}:21211", conf.read_text())
            conf.write_text(re.sub(r"(?m)^host = .*\n", "", text))

    def publish(self):
        """Updates the DNS name with one write, so that a reader never finds the file empty."""
        text = "127.0.0.1 localhost\n" + "".join(f"{node.host} {GROUP}\n" for node in self.nodes)
        with open(self.site.top / "hosts", "r+b", buffering=0) as hosts:
            hosts.write(text.encode().ljust(1000, b"\n"))

    def create(self):
        """Returns a new machine of the group, with an empty disk."""
        self.nodes.append(self.enter_context(Machine(self, self.free.pop(0), "node")))
        self.publish()
        return self.nodes[-1]

    def destroy(self, node):
        self.nodes.remove(node)
        self.publish()
        node.close()
        self.free.append(node.index)

    def gateway_listens(self, server):
        """Waits for it; returns false if it never does."""
        def listens():
            with server.entered(), socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", 11211)) == 0

        return wait_until(listens)
