#!/usr/bin/python3
"""Starts gateways with a tenant's key beside a node of a release, and upgrades that node."""

import os
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import releases  # noqa: E402
import tap  # noqa: E402
import tenants  # noqa: E402
from keyrings import path  # noqa: E402
from server import PROGRAM  # noqa: E402
from tenant_gateways import FOREIGN, cluster, derive, stores  # noqa: E402


def older_node_refuses_the_key():
    """It could not enforce the tenant's rights."""
    with cluster(1, program=releases.magpied("c109f8ee")) as (_, c), \
            c.gateway("--cluster-keys=" + derive("shop")) as gateway:
        tap.ok(gateway.logs("runs 0.5.0 or later") and gateway.logs("refuse the tenant's key"),
               "the gateway says why", gateway.stderr())
        c.more["program"] = PROGRAM
        c.kill(0)
        c.restart(0)
        tap.ok(stores(gateway), "it serves after the upgrade")


def key_of_a_release_keeps_its_rights():
    """The release derives the key. A gateway of the release and one of this build use it."""
    for version, commit in releases.since("0.5.0").items():
        old, key = releases.magpied(commit), path("shop-" + version)
        with cluster(1, program=old) as (_, c):
            subprocess.run([releases.magpiectl(commit), "keys", "tenant", "shop", path(0), key],
                           check=True)
            for nodes in version, "this build":
                for name, program in (version, old), ("this build", PROGRAM):
                    with c.gateway("--cluster-keys=" + key, program=program) as gateway:
                        tap.ok(stores(gateway), f"a gateway of {name} writes to a node of {nodes}",
                               gateway.stderr())
                        said = gateway.once(b"get %s\r\n" % FOREIGN)
                        tap.ok(said.startswith(tenants.DENIED), "and reads no foreign key", said)
                c.more["program"] = PROGRAM
                c.kill(0)
                c.restart(0)


if __name__ == "__main__":
    tap.run([older_node_refuses_the_key, key_of_a_release_keeps_its_rights])
