#!/usr/bin/python3
"""Tests that magpiectl status names the mistakes in a setup, and none in a good one."""

import os
import pathlib
import re
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from changes import says, set_all, succeed  # noqa: E402
from cluster import CTL, Cluster, poll  # noqa: E402
from server import program_exists  # noqa: E402


def is_silent(node, reason):
    def findings():  # a busy machine may delay commands
        return re.findall(r"(?m)^(?:advice|warning) +(?! |Commands for).*", succeed(node, "status"))

    tap.ok(poll(lambda: not findings()), reason, findings())


def levels_get_what_they_need(home):
    with Cluster(2, node_id="n%d", replicas=1) as c, c.gateway() as gateway:
        succeed(c.node(1), "config", "set", "memory_limit=16m")
        is_silent(c.node(0), "level one needs nothing")
        set_all(c, "write_level=all")
        says(gateway, "no write level protects a key")
        set_all(c, "replicas=2", "write_level=one", "write_levels=lock:=quorum")
        says(gateway, "n1 has much less memory for its weight than n0")
        says(gateway, "add a node or a witness")
        c.add(data_dir=home + "/data")
        c.agree()
        says(gateway, " n0, n1: quorum keys are lost")


def wrong_prefix_and_bad_file_are_named(home):
    for index in range(3):
        pathlib.Path(home, f"pools{index}").write_text(
            "sessions prefix=s: level=all\nlocks prefix=lock: level=quorum\n")
    with Cluster(3, node_id="n%d", zone="z%d", replicas=3, pools_file=home + "/pools%d",
                 data_dir=home + "/data%d") as c:
        node = c.node(0)
        is_silent(node, "an empty cache proves no prefix wrong")
        succeed(node, "set", ":1:s:a", "x")
        says(node, "pool sessions has had no reads")
        succeed(node, "set", "s:a", "x")
        is_silent(node, "the pool of the locks may be empty")
        pathlib.Path(home, "new").write_text("sessions level=most\n")
        os.rename(home + "/new", home + "/pools2")
        says(node, "  n2: a changed file is not in effect")


def uneven_zones_and_optional_encryption_are_named(home):
    subprocess.run([CTL, "keys", "new", home + "/keys"], check=True, capture_output=True)
    with Cluster(2, node_id="n%d", zone="z%d", cluster_keys=home + "/keys") as c:
        is_silent(c.node(0), "even zones and required keys are fine")
        c.add(zone="z1", cluster_encrypt="prefer")
        says(c.node(0), "zone z1 has 67 %")
        says(c.node(0), "  n2: encryption is not fully required")


def gateway_that_bypasses_tenants_is_named(home):
    pools = pathlib.Path(home, "pools")
    pools.write_text("shop prefix=shop:\n")
    with Cluster(1, join=None, pools_file=pools) as c, c.gateway("--node-id=old"), \
            c.gateway("--node-id=shop", "--tenant=shop"):
        says(c.node(0), "2 connected")
        is_silent(c.node(0), "without tenants, a gateway needs no rights")
        pools.write_text("shop prefix=shop: users=shop\n")
        says(c.node(0), "gateway old: clients have all rights")


if __name__ == "__main__":
    program_exists()
    for test in (levels_get_what_they_need, wrong_prefix_and_bad_file_are_named,
                 uneven_zones_and_optional_encryption_are_named,
                 gateway_that_bypasses_tenants_is_named):
        with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
            tap.guarded(test, folder)
    tap.done()
