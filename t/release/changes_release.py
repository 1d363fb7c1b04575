#!/usr/bin/python3
"""The cluster's settings stay beside a node of an older release, and follow after its upgrade."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import releases  # noqa: E402
import tap  # noqa: E402
from changes import have, roll, says, set_all  # noqa: E402
from cluster import Cluster  # noqa: E402
from machines import Verifier, records, store  # noqa: E402
from server import PROGRAM, program_exists  # noqa: E402


def values_follow_the_last_upgrade():
    for version, commit in releases.RELEASES.items():
        with Cluster(3, "-t", "2", program=releases.magpied(commit), node_id="n%d") as c:
            c.serves()
            c.rest()
            values = store(c.node(0), records(b"k", 200))
            c.more["program"] = PROGRAM
            roll(c, [0, 1], replicas=3)
            have(c.running()[:2], f"beside {version}", replicas="2")
            name = f"127.0.0.1:{c.node(2).port}" if version == "0.1.0" else "n2"
            says(c.node(0), f"the values in force stay while {name} runs an older release")
            code, said = c.node(0).ctl("config", "set", "--all", "write_level=all")
            tap.ok(code != 0 and "older release" in said, "no node gets another level", said)
            have(c.running(), "not even the older one", write_level="one")
            with Verifier(c.node(0), dict(values)):
                roll(c, [2], replicas=3)
            have(c.running(), "after the last upgrade", replicas="3")
            tap.ok(all(values.keys() <= n.held().keys() for n in c.running()), "three copies")


def older_gateway_serves_during_a_change():
    old = releases.magpied(releases.RELEASES["0.3.0"])
    with Cluster(4, "-t", "2") as c, c.gateway(program=old) as gateway:
        c.serves()
        with Verifier(gateway, store(gateway, records(b"k", 200))):
            set_all(c, "replicas=3")
            set_all(c, "placement=ketama-oat", "write_level=all")
        have(c.running(), "it prevents nothing", replicas="3", placement="ketama-oat")


if __name__ == "__main__":
    program_exists()
    tap.run([values_follow_the_last_upgrade, older_gateway_serves_during_a_change])
