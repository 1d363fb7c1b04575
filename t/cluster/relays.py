#!/usr/bin/python3
"""A third node relays the traffic of two nodes if their link fails.

Arguments name the scenarios to run.
"""

import os
import shutil
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import CTL  # noqa: E402
from machines import Machines, records, run  # noqa: E402


def link_is_relayed(**settings: str) -> None:
    with Machines(3, node_id="node-%d", write_level="all", **settings) as c:
        c.synced()
        c.cut([0], [1])
        c.all_store([0, 1, 2], {**records(b"key"), **records(b"large", 12, b"v" * 300000)})
        line = "node node-0 has only a relayed link to node node-1, through node node-2"
        c.until(lambda: line in c.node(0).stderr(), "the log names all three nodes")
        for command in "status", "sync-status":
            c.until(lambda command=command: "node-0 has only a relayed link to node-1" in
                    c.node(2).ctl(command)[1], command + " names the link")
        tap.is_(c.node(2).ctl("sync-status")[0], 1, "the cluster is not in sync")
        c.heal()
        c.synced()
        c.kill(2)
        c.all_store([0, 1], records(b"later"))


def encrypted_link_is_relayed() -> None:
    with tempfile.TemporaryDirectory() as folder:
        first = os.path.join(folder, "keys-0")
        subprocess.run([CTL, "keys", "new", first], check=True, stdout=subprocess.DEVNULL)
        for index in 1, 2:
            shutil.copy(first, os.path.join(folder, "keys-%d" % index))
        link_is_relayed(cluster_keys=os.path.join(folder, "keys-%d"))


if __name__ == "__main__":
    run([link_is_relayed, encrypted_link_is_relayed], sys.argv[1:])
