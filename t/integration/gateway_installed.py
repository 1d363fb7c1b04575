#!/usr/bin/python3
"""Runs a gateway as the systemd unit and the documented sidecar do."""

import os
import pathlib
import re
import shlex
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
from cluster import Cluster  # noqa: E402
from kube import TOP, read  # noqa: E402
from server import Server, exits, program_exists, wait_until  # noqa: E402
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


def main():
    program_exists()
    if not yaml:
        tap.skip_all("PyYAML is not installed")
    tap.run([unit_needs_seeds_and_serves_a_socket, sidecar_of_the_manual_serves])


if __name__ == "__main__":
    main()
