#!/usr/bin/python3
"""The cluster's settings stay beside a node older than 0.4.0, and follow after its upgrade."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import releases  # noqa: E402
import tap  # noqa: E402
import tenants  # noqa: E402
from changes import have, roll, says, set_all  # noqa: E402
from cluster import Cluster, poll  # noqa: E402
from machines import Verifier, read, records, store  # noqa: E402
from server import PROGRAM, program_exists  # noqa: E402


def values_follow_the_last_upgrade():
    for version in "0.1.0", "0.2.0", "0.3.0":
        old = releases.magpied(releases.RELEASES[version])
        with Cluster(3, "-t", "2", program=old, node_id="n%d") as c:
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


def values_change_beside_later_releases():
    for version, commit in releases.since("0.4.0").items():
        with Cluster(2, "-t", "2", program=releases.magpied(commit)) as c:
            c.more["program"] = PROGRAM
            c.add()
            c.agree()
            c.serves()
            values = store(c.node(0), records(b"k", 200))
            with Verifier(c.node(2), dict(values)):
                set_all(c, "replicas=3", "write_level=all")
            have(c.running(), f"beside {version}", replicas="3", write_level="all")
            tap.ok(all(values.keys() <= n.held().keys() for n in c.running()), "three copies")


def older_gateway_serves_during_a_change():
    old = releases.magpied(releases.RELEASES["0.3.0"])
    with Cluster(4, "-t", "2") as c, c.gateway(program=old) as gateway:
        c.serves()
        with Verifier(gateway, store(gateway, records(b"k", 200))):
            set_all(c, "replicas=3")
            set_all(c, "placement=ketama-oat", "write_level=all")
        have(c.running(), "it prevents nothing", replicas="3", placement="ketama-oat")


def pools_wait_for_the_last_upgrade():
    """Then one node goes back, with the data directory in which it has saved the pools."""
    old = releases.magpied(releases.RELEASES["0.3.0"])
    with tenants.files("s prefix=s: reserve=20% users=shop\nc prefix=c: near=1s\n") as f, \
            Cluster(3, "-t", "2", program=old, data_dir=f"{f.folder}/data%d") as c, \
            c.gateway() as gateway, c.gateway(program=old) as old_gateway, gateway.conn() as conn:
        c.serves()
        values = store(c.node(0), {**records(b"s:", 100), **records(b"c:", 100)})
        for index, program, pools in ((0, PROGRAM, "0"), (1, PROGRAM, "0"), (2, PROGRAM, "3"),
                                      (1, old, "3")):
            c.more["program"] = program
            roll(c, [index], pools_file=None if program == old else str(f.pools))
            tap.ok(poll(lambda want=pools: conn.stats(b"pools")["pools"] == want),
                   f"{pools} pools after the restart of node {index}")
            tap.ok(read(gateway, values) == values == read(old_gateway, values), "all keys hit")
        tap.ok(c.node(0).logs("older release knows no tenants"), "the log warns of the old ones")


if __name__ == "__main__":
    program_exists()
    tap.run([values_follow_the_last_upgrade, values_change_beside_later_releases,
             older_gateway_serves_during_a_change, pools_wait_for_the_last_upgrade])
