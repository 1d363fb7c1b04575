#!/usr/bin/python3
"""Starts a gateway with a tenant's key beside a node of release 0.4.0, and upgrades that node."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import releases  # noqa: E402
import tap  # noqa: E402
from server import PROGRAM  # noqa: E402
from tenant_gateways import cluster, derive, stores  # noqa: E402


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


if __name__ == "__main__":
    tap.run([older_node_refuses_the_key])
