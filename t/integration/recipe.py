#!/usr/bin/python3
"""Runs the commands of doc/setup.md with loopback addresses, and a folder for each machine.

Functions stand in for ssh and systemctl, so the test starts the servers itself. The machines share
one network interface, so the function ssh tells install the address."""

import os
import re
import shutil
import ssl
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import pages  # noqa: E402
import tap  # noqa: E402
from server import program_exists, wait_until  # noqa: E402
from setups import NET, Site  # noqa: E402

SETUP, CHANGES = pages.blocks("doc/setup.md", "sh")
SHELL = """set -e -o pipefail
unset MAGPIECTL_PROFILE XDG_CONFIG_HOME
export HOME=$PWD PATH=$PWD:$PATH
ln -sf /bin/true systemctl
ssh() { DESTDIR=$PWD/m${1##*.} "${@:2}" "${1#*@}"; }
"""


def run(site, script):
    """Runs commands of the page."""
    script = script.replace("10.0.0.", NET).replace("init cache", f"init cache --port {site.port}")
    said = pages.shell(site.top, SHELL + script + "echo done")
    tap.ok(said.endswith("done\n"), script.splitlines()[0], said)


def gateway(site, machine):
    """Starts a gateway, and returns a connection once it has stored the machine's name."""
    conn = site.enter_context(site.start(machine).conn())
    assert wait_until(lambda: conn.set(b"k", machine.encode()) == b"STORED\r\n")
    return conn


def five_machines_are_set_up_and_changed():
    """After a key rotation, they get a node, a team and a new certificate."""
    console = pages.blocks("doc/setup.md", "console")[0]
    tap.is_(len(re.findall(r"^(tar|magpiectl|\$) ", SETUP + console, re.M)), 8, "eight commands")
    with Site() as site:
        run(site, SETUP)
        for n in 1, 2, 3:
            site.start(f"m{n}", f"{NET}{n}")
        pages.check(site.top, console, SHELL)
        shop = gateway(site, "m11")
        tap.is_(gateway(site, "m12").get(b"k"), b"m12", "the gateways serve")

        pages.check(site.top, pages.blocks("doc/security.md", "console")[0],
                    SHELL + "exec 2> said\n")
        tap.ok("init is now outdated" in (site.top / "said").read_text(), "the rotation warns")
        assert site.install("gateway-blog", "late")[0] == 0
        late = site.start("late")
        tap.ok(wait_until(lambda: b"missed rotation" in late.once(b"set k 0 0 1\r\nx\r\n")),
               "a gateway from the outdated folder names the cause")
        late.kill()
        shutil.copy(site.top / "m1/var/lib/magpie/.cluster.keys", site.cache / "node/cluster.keys")
        run(site, CHANGES + SETUP.split("\n", 2)[2].replace(" --start", ""))
        tap.ok("remove this file" in site.install("gateway-blog", "late")[1], "install has the cure")
        (site.top / "late/var/lib/magpied-gateway/tenant.keys").unlink()
        site.install("gateway-blog", "late")
        tap.is_(gateway(site, "late").get(b"k"), b"late", "which works")
        assert site.install("node", "m4", NET + "4")[0] == site.install("gateway-wiki", "w")[0] == 0
        fourth, there = site.start("m4", NET + "4"), ("-s", f"{NET}4:{site.port}")
        tap.is_(gateway(site, "w").get(b"k"), b"w", "a new team needs no restart")
        tap.is_(site.ctl(*there, "sync-status", "--wait", 60)[1],
                re.compile(r"in sync: 4 nodes.*\n"), "a new node joins")
        renewed = (site.cache / "node/node.pem").read_text()
        tap.ok(wait_until(lambda: ssl.get_server_certificate((NET + "1", site.port)) in renewed),
               "a running node loads the new certificate")
        tap.is_((site.ctl(*there, "drain")[0], fourth.wait(), shop.get(b"k")), (0, 0, b"m11"),
                "the operator drains the new node")


def files_serve_as_peer_certificates():
    """With the settings of doc/security.md."""
    with Site() as site:
        site.init("N1 N2")
        with open(site.cache / "node/magpie.conf", "a") as conf:
            conf.write(pages.blocks("doc/security.md", "ini")[0])
        site.ctl("install", "cache/operator")
        for n in 1, 2:
            site.install("node", f"m{n}", f"{NET}{n}")
            site.start(f"m{n}", f"{NET}{n}")
        tap.is_(site.ctl("sync-status", "--wait", 60), (0, "in sync: 2 nodes, each key on 2\n"),
                "the nodes accept each other")


if __name__ == "__main__":
    program_exists()
    tap.run([five_machines_are_set_up_and_changed, files_serve_as_peer_certificates])
