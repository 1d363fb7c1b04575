#!/usr/bin/python3
"""Starts a node that its seeds refuse for a setting, and reads "status" on both sides."""

import json
import os
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import AGREE, CTL, Cluster, free_ports  # noqa: E402
from server import program_exists, wait_until  # noqa: E402


def refused_node_is_critical_and_all_name_the_setting():
    def says(node, level, setting):
        return any(one["level"] == level and setting in one["cause"]
                   for one in json.loads(node.ctl("status", "--json")[1])["findings"])

    with tempfile.TemporaryDirectory() as folder:
        good, wrong = (f"{folder}/{name}" for name in "ab")
        for path in good, wrong:
            subprocess.run([CTL, "keys", "new", path], check=True, capture_output=True)
        for setting, mistake in (("cluster_keys", {"cluster_keys": wrong}),
                                 ("cluster_name", {"cluster_name": "other"}),
                                 ("cluster_keys", {"cluster_keys": ""})):
            ports = free_ports(3)
            # A node calls a dead member at random. With the profile "wan" that can take minutes.
            with Cluster(0, wait=False, cluster_keys=good, gossip_profile="lan",
                         join=",".join(f"127.0.0.1:{port}" for port in ports)) as c:
                for port in ports[:2]:
                    c.add(cluster_port=port)
                c.agree(2)
                c.add(cluster_port=ports[2], **mistake)
                tap.ok(wait_until(lambda s=setting: says(c.node(2), "critical", s), AGREE),
                       f"{mistake}: the node says why", c.node(2).ctl("status")[1])
                if mistake.get("cluster_keys") != wrong:
                    continue
                tap.ok(wait_until(lambda s=setting: says(c.node(0), "warning", s), AGREE),
                       "so do the others", c.node(0).ctl("status")[1])
                tap.ok("data_dir" not in c.node(2).stderr(), "it has no data_dir to keep")
                c.kill(2)
                c.restart(2, cluster_port=ports[2], cluster_keys=good)
                c.agree(3)
                tap.ok(wait_until(lambda: "refusal" not in c.node(0).cluster()), "until it joins")
                c.kill(2)
                c.restart(2, cluster_port=ports[2], cluster_keys=wrong)
                for index, level in (2, "critical"), (0, "warning"):
                    tap.ok(wait_until(lambda i=index, v=level: says(c.node(i), v, "cluster_keys"),
                                      AGREE), f"a member that returns with it: {level}",
                           c.node(index).ctl("status")[1])


if __name__ == "__main__":
    program_exists()
    tap.run([refused_node_is_critical_and_all_name_the_setting])
