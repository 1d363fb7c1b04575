#!/usr/bin/python3
"""Tests the findings of a cluster with older members, and that asking them causes no errors."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import releases  # noqa: E402
import tap  # noqa: E402
import tenants  # noqa: E402
import verdicts  # noqa: E402
from changes import roll, says  # noqa: E402
from cluster import Cluster, poll  # noqa: E402
from server import PROGRAM  # noqa: E402
from verdicts import check, shows  # noqa: E402


def older_node_is_not_healthy():
    for version in "0.1.0", "0.2.0", "0.3.0", "0.4.0":
        commit = releases.RELEASES[version]
        with Cluster(2, "-t", "1", program=releases.magpied(commit), http="127.0.0.1:0") as c:
            c.more["program"] = PROGRAM
            roll(c, [0])
            shows(c.node(0), "older_release versions_differ", gone="not_checked")
            with c.conn(1) as conn:
                before = conn.stats(b"metrics")["bad_commands_total"]
                verdicts.in_metrics(c.node(0), "?findings=cluster")
                check(conn.stats(b"metrics")["bad_commands_total"] == before,
                      f"{version} knows all lists that it is asked for")
            check(verdicts.status(c.node(1))["health"] != "ok", f"status at {version}")
            roll(c, [1])
            shows(c.node(0), gone="older_release versions_differ")


def later_release_is_checked_in_full():
    """From 0.5.0 on, a node reports its own findings, and reads those of this build."""
    for version, commit in releases.since("0.5.0").items():
        with Cluster(2, "-t", "1", program=releases.magpied(commit), http="127.0.0.1:0") as c:
            c.more["program"] = PROGRAM
            roll(c, [0])
            for node in c.running():
                shows(node, "versions_differ", gone="older_release not_checked")
            check(poll(lambda: verdicts.status(c.node(0))["health"] == "ok"), f"ok with {version}")


def node_of_0_3_holds_back_tenants_and_settings():
    with tenants.files("s prefix=s: users=shop\n") as f, \
            Cluster(2, pools_file=str(f.pools), http="127.0.0.1:0") as c:
        c.more["program"] = releases.magpied(releases.RELEASES["0.3.0"])
        roll(c, [1], pools_file=None)
        c.more["program"] = PROGRAM
        roll(c, [0], replicas=3)
        shows(c.node(0), "tenants_ignored settings_held")
        roll(c, [1], replicas=3)
        shows(c.node(0), gone="tenants_ignored settings_held")


def node_and_gateway_of_0_4_are_judged():
    old = releases.magpied(releases.RELEASES["0.4.0"])
    with tenants.files("s prefix=s: users=shop\n") as f, \
            Cluster(1, program=old, pools_file=str(f.pools), node_id="n%d") as c, \
            c.gateway("--node-id=old", program=old):
        c.more["program"] = PROGRAM
        node = c.node(c.add())
        says(node, "gateway old: clients have all rights")
        says(node, "gateway old: only partly checked")
        f.pools.write_text("s level=most\n")
        says(node, "n0, n1: a changed file is not in effect")


if __name__ == "__main__":
    for release in releases.RELEASES.values():
        releases.magpied(release)  # may skip all
    verdicts.run([older_node_is_not_healthy, later_release_is_checked_in_full,
                  node_of_0_3_holds_back_tenants_and_settings, node_and_gateway_of_0_4_are_judged],
                 at_once=1)
    tap.done()
