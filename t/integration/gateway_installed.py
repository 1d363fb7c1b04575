#!/usr/bin/python3
"""Runs a gateway as the systemd unit, the documented sidecar and contrib/run do."""

import os
import pathlib
import re
import shlex
import shutil
import signal
import socket
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

try:
    import yaml
except ImportError:
    yaml = None
import pages  # noqa: E402
import tap  # noqa: E402
from cluster import AGREE, CTL, Cluster, free_row  # noqa: E402
from kube import TOP, read  # noqa: E402
from server import PROGRAM, Server, exits, program_exists, wait_until  # noqa: E402
from through_gateway import stores_in  # noqa: E402

UNIT = read("systemd/magpied.service.in")


def unit_needs_seeds_and_serves_a_socket():
    command = re.search(r"^@GATEWAY@ExecStart=\S+ (.*)", UNIT, re.M)[1]
    shipped = read("systemd/magpied-gateway.conf")
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as top, Cluster(1) as c:
        options = shlex.split(command.replace("/etc/magpie", top))
        config = pathlib.Path(top, "magpied-gateway.conf")
        config.write_text(shipped)
        code, said = exits("-p", "-1", *options)
        final = re.search(r"RestartPreventExitStatus=(.*)", UNIT)[1].split()
        tap.ok(str(code) in final and "the process needs seeds" in said,
               "without seeds it fails for good, and says why", (code, said))
        join = "join = %s\n" % c.seeds(None)
        config.write_text(shipped + join)
        with Server(*options, env={"MAGPIE_HTTP": None}) as gateway:
            tap.ok(stores_in(c, gateway), "with seeds it serves on TCP")
            tap.is_(list(gateway.ports), ["TCP INET"], "and takes no other port")
        text = re.sub(r"(?m)^listen.*|^#(?=unix_)", "", shipped)
        config.write_text(text.replace("/run/magpied-gateway", top) + join)
        with Server(*options, tcp=False, unix=top + "/magpied.sock",
                    under=["sh", "-c", 'umask 077; exec "$@"', "sh"]) as gateway:
            tap.ok(stores_in(c, gateway), "or on a Unix socket")
            tap.is_(os.stat(gateway.unix).st_mode & 0o777, 0o666, "which other users can open")


def sidecar_of_the_manual_serves():
    sidecar, = yaml.safe_load(pages.blocks("doc/containers.md", "yaml")[0])["initContainers"]
    env = {row["name"]: row.get("value", "east") for row in sidecar["env"]}
    with Cluster(1, installation="default/magpie") as c, \
            Server(*sidecar["args"], env={**env, "MAGPIE_JOIN": c.seeds(None)},
                   under=[TOP + "/contrib/container/" + sidecar["command"][0]]) as gateway:
        tap.ok(stores_in(c, gateway), "the sidecar serves")
        tap.ok(wait_until(lambda: "east" in c.node(0).ctl("gateways")[1]), "in its zone")


def checkout_that_is_built(top):
    """Makes a tree in which contrib/run finds nothing to install or to build."""
    for folder in ("contrib", "build"):
        os.mkdir(os.path.join(top, folder))
    shutil.copy(TOP + "/contrib/run", top + "/contrib")
    for link, target in (("contrib/install-packages", "/bin/true"), ("configure", "/bin/true"),
                         ("build/magpied", PROGRAM), ("build/magpiectl", CTL)):
        os.symlink(target, os.path.join(top, link))
    pathlib.Path(top, "build/Makefile").write_text("magpied magpiectl magpie-bench:\n\t@:\n")


def contrib_run_names_a_gateway_that_survives_a_node():
    """The port below the first node is taken."""
    port = free_row(5) + 2
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as top, \
            socket.create_server(("127.0.0.1", port - 1)), open(top + "/out", "w") as out:
        checkout_that_is_built(top)
        with subprocess.Popen([top + "/contrib/run", "-p", str(port), "--http", "no"],
                              stdin=subprocess.DEVNULL, stdout=out, stderr=out) as script:
            try:
                wait_until(lambda: "Ctrl-C stops all" in read(top + "/out"), AGREE)
                said = read(top + "/out")
                tap.ok(re.search(r"gateway.*: 127.0.0.1:%d\n" % (port - 2), said) and
                       "ports %d to %d" % (port, port + 2) in said, "it names the ports", said)
                ctl = "magpiectl -s 127.0.0.1:%d " % (port - 2)
                pages.check(top, "$ %sget a\nb\n" % ctl,
                            "{ %ssync-status --wait 60 && %sset a b && %ssync-status --wait 60; } "
                            "> /dev/null; kill %s" % (ctl, ctl, ctl,
                                                      re.search(r"processes (\d+)", said)[1]))
            finally:
                script.send_signal(signal.SIGTERM)
        with socket.socket() as probe:
            tap.ok(probe.connect_ex(("127.0.0.1", port - 2)), "the gateway ends with the script")


def main():
    program_exists()
    if not yaml:
        tap.skip_all("PyYAML is not installed")
    tap.run([unit_needs_seeds_and_serves_a_socket, sidecar_of_the_manual_serves,
             contrib_run_names_a_gateway_that_survives_a_node])


if __name__ == "__main__":
    main()
