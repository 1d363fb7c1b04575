#!/usr/bin/python3
"""Runs the commands of doc/setup.md with loopback addresses, and a folder for each machine.

Functions stand in for ssh and systemctl, so the test starts the servers itself. The machines share
one network interface, so the function ssh tells install the address."""

import contextlib
import os
import pathlib
import re
import shutil
import signal
import ssl
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import pages  # noqa: E402
import tap  # noqa: E402
from cluster import free_ports  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402
from setups import NET, Site  # noqa: E402

SETUP, PLAIN, CHANGES, REPLACEMENT = pages.blocks("doc/setup.md", "sh")
*EXAMPLE, ROTATION = pages.blocks("doc/security.md", "console")
SHELL = """set -e -o pipefail
unset MAGPIECTL_PROFILE XDG_CONFIG_HOME
export HOME=$PWD PATH=$PWD:$PATH
ln -sf /bin/true systemctl
ssh() { DESTDIR=$PWD/m${1##*.} "${@:2}" "${1#*@}"; }
"""


def run(site, script):
    """Runs commands of the page."""
    script = re.sub(r"-s \S+", rf"\g<0>:{site.port}", script).replace(":11211", f":{site.port}")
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

        pages.check(site.top, ROTATION, SHELL + "exec 2> said\n")
        tap.ok("init is now outdated" in (site.top / "said").read_text(), "the rotation warns")
        assert site.install("gateway-blog", "late")[0] == 0
        late = site.start("late")
        tap.ok(wait_until(lambda: b"missed a key rotation" in late.once(b"set k 0 0 1\r\nx\r\n")),
               "a gateway from the outdated folder names the cause")
        shutil.copy(site.top / "m1/var/lib/magpie/.cluster.keys", site.cache / "node/cluster.keys")
        run(site, CHANGES + SETUP.split("\n", 2)[2].replace(" --start", ""))
        tap.is_(site.install("gateway-blog", "late")[0], 0, "install renews its key")
        tap.ok(wait_until(lambda: late.once(b"set k 0 0 1\r\nx\r\n") == b"STORED\r\n"),
               "and it serves without a restart")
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


def machine_is_replaced_without_an_edit():
    """One that runs, and one that is dead. Then the teams change."""
    page = pathlib.Path(pages.TOP, "doc/setup.md").read_text()
    forget = re.search(r"`(magpiectl forget .*?)`", page)
    for is_dead in False, True:
        with Site() as site:
            run(site, SETUP)
            old = [site.start(f"m{n}", f"{NET}{n}") for n in (1, 2, 3)][2]
            assert site.ctl("sync-status", "--wait", 60)[0] == 0
            shop, blog = gateway(site, "m11"), gateway(site, "m12")
            lines = REPLACEMENT.splitlines(keepends=True)
            if is_dead:
                old.kill()
                lines[6] = forget[1] + "\n"
                assert wait_until(lambda: "is dead" in site.ctl("sync-status")[1], 60)
            run(site, "".join(lines[:6]))
            for machine in "m1", "m2":
                site.localize(machine, "magpie.conf")
            for machine in "m11", "m12":
                site.localize(machine, "magpied-gateway.conf")
            site.start("m5", NET + "5")
            run(site, "".join(lines[6:]))
            tap.ok(wait_until(lambda: re.search(r"^health +ok$", site.ctl("status")[1], re.M), 60),
                   "status is ok", site.ctl("status")[1])
            tap.is_((sorted(set(re.findall(re.escape(NET) + r"(\d)", site.ctl("nodes")[1]))),
                     shop.get(b"k")), (["1", "2", "5"], b"m11"), "only the new node is listed")
            if is_dead:
                teams_change(site, shop, blog)


def teams_change(site, shop, blog):
    """Takes connections to the old gateways."""
    run(site, "magpiectl init cache --replace-team shop=shop2 --remove-team blog\n")
    assert not any(site.install("node", f"m{n}", f"{NET}{n}")[0] for n in (1, 2, 5))
    for conn, team in (shop, "replaced"), (blog, "removed"):
        tap.ok(wait_until(lambda c=conn: c.set(b"x", b"x") != b"STORED\r\n"),
               f"the key of the {team} team ends")
    assert site.install("gateway-shop2", "new")[0] == 0
    new = site.enter_context(site.start("new").conn())
    assert wait_until(lambda: new.set(b"x", b"x") == b"STORED\r\n")
    tap.is_(new.get(b"k"), b"m11", "the new name has the items")


def three_plain_machines_are_set_up():
    """With the commands of the section "Without security"."""
    *setup, check = PLAIN.splitlines(keepends=True)
    tap.is_(len(setup) + 1, 5, "five commands")
    with Site() as site:
        run(site, "".join(setup))
        nodes = [site.start(f"m{n}", f"{NET}{n}") for n in (1, 2, 3)]
        run(site, check)
        nodes[0].once(b"set k 0 0 5\r\nplain\r\n")
        tap.ok(wait_until(lambda: b"plain" in nodes[2].once(b"get k\r\n")), "they are one cache")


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


def example_of_security_prints_what_is_shown():
    """One node with TLS, an operator and a tenant."""
    own = {"11311": free_ports(1)[0]}
    with Site() as site:
        conf = pages.blocks("doc/security.md", "conf")[0]
        (site.top / "node.conf").write_text(pages.localized(conf, own))
        try:
            pages.check(site.top, pages.localized("".join(EXAMPLE), own),
                        "export MAGPIECTL_PROFILE=\n" +
                        "export MAGPIE_USER=root\n" * (os.geteuid() == 0))
            tap.ok(wait_until(lambda: not (site.top / "node.pid").exists()), "the node exits")
        finally:
            with contextlib.suppress(OSError):
                os.kill(int((site.top / "node.pid").read_text()), signal.SIGKILL)


def example_of_pools_sorts_the_keys_as_shown():
    """The file and the table at the top of doc/pools.md."""
    page = pathlib.Path(pages.TOP, "doc/pools.md").read_text()
    rows = re.findall(r"^\| `(\S+)` \| `(\w+)` \|", page, re.M)
    tap.is_(len(rows), 5, "all rows of the table are read")
    with Site() as site:
        (site.top / "pools").write_text(pages.blocks("doc/pools.md", "conf")[0])
        with Server("-t", 1, f"--pools-file={site.top}/pools") as node:
            for key, pool in rows:
                said = site.ctl("-s", f"127.0.0.1:{node.port}", "explain", key)[1]
                tap.ok(re.search(rf"pool\W+{pool}\b", said), key, said)


def example_of_regions_connects_both_folders():
    """t/scenarios/regions_init.py starts the nodes of such folders."""
    with Site() as site:
        run(site, pages.blocks("doc/regions.md", "sh")[0])
        for own, other in ("eu", "us"), ("us", "eu"):
            node = site.top / own / "node"
            tap.ok(f"\nregions = {other}=cache.{other}." in (node / "magpie.conf").read_text() and
                   "regions=writes" in (node / "pools").read_text(), f"{own} sends to {other}")


if __name__ == "__main__":
    program_exists()
    tap.run([five_machines_are_set_up_and_changed, machine_is_replaced_without_an_edit,
             three_plain_machines_are_set_up, files_serve_as_peer_certificates,
             example_of_security_prints_what_is_shown, example_of_pools_sorts_the_keys_as_shown,
             example_of_regions_connects_both_folders])
