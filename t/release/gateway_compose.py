#!/usr/bin/python3
"""Upgrades the nodes and the gateway of compose.yaml from 0.2.0."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

try:
    import yaml
except ImportError:
    yaml = None
import releases  # noqa: E402
import tap  # noqa: E402
from cluster import AGREE, PATIENT, Cluster  # noqa: E402
from kube import read  # noqa: E402
from server import PROGRAM, Server, program_exists  # noqa: E402
from through_gateway import stores_in  # noqa: E402


def compose_gateway_of_the_last_release_upgrades():
    """That gateway was a member.  Compose replaces the nodes, and then the gateway."""
    old = releases.magpied(releases.RELEASES["0.2.0"])
    env = yaml.safe_load(read("compose.yaml"))["services"]["gateway"]["environment"]
    with Cluster(2, program=old) as c:
        env = {**{name: str(value) for name, value in env.items()}, "MAGPIE_RESP_PORT": None,
               "MAGPIE_JOIN": c.seeds(None), "MAGPIE_INSTALLATION": "magpie"}
        with Server("--cluster-port=-1", *PATIENT, program=old,
                    env={**env, "MAGPIE_INSTALLATION": None}) as gateway:
            tap.ok(stores_in(c, gateway), "the old gateway serves")
            c.more["program"] = PROGRAM
            for index in range(2):
                c.leave(index)
                c.restart(index, installation="magpie")
                c.agree(3)
        with Server(env=env) as gateway:
            tap.ok(stores_in(c, gateway), "the new one serves")
            code, said = c.node(0).ctl("sync-status", "--wait", str(int(AGREE)))
            tap.ok(code == 0 and " 2 nodes" in said, "and the old one has left the ring", said)


if __name__ == "__main__":
    program_exists()
    if not yaml:
        tap.skip_all("PyYAML is not installed")
    tap.run([compose_gateway_of_the_last_release_upgrades])
