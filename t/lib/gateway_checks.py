"""Helpers for the tests of gateways beside real nodes."""

import json
import os
import tempfile

import tap
from cluster import AGREE, Cluster
from machines import read, records, write
from server import wait_until

SCRATCH = tempfile.TemporaryDirectory(prefix="magpie-gateways.")
VALUES = records(b"key", 300)


def path(name):
    return os.path.join(SCRATCH.name, name)


def listed(node):
    """Returns {name: row} of "magpiectl gateways"."""
    return {row["name"]: row for row in json.loads(node.ctl("--json", "gateways")[1])["gateways"]}


def forwards(gateway):
    """Waits until the gateway stores keys on all nodes."""
    return wait_until(lambda: len(write(gateway, VALUES)) == len(VALUES), AGREE)


def failover_goes_unnoticed(end):
    """Calls end(cluster, index). The nodes' own links are idle: all clients use the gateway."""
    with Cluster(3, write_level="all") as c, c.gateway() as gateway:
        tap.ok(forwards(gateway), "the gateway forwards")
        c.rest()
        end(c, 2)
        tap.is_(read(gateway, VALUES), VALUES, "every read hits")
        tap.is_(write(gateway, VALUES), VALUES, "every write succeeds")
        if c.node(2):
            c.kill(2)
