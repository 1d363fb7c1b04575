#!/usr/bin/python3
"""The other nodes count the crashes of a node without a disk, and a gateway counts its own."""

import os
import shutil
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Cluster  # noqa: E402


def seen(cluster, row="crashes"):
    """Returns each node's values of a row about members."""
    return [
        [value for name, value in node.cluster().items() if name.endswith(":" + row)]
        for node in cluster.nodes
    ]


def start_again(cluster, index):
    cluster.restart(index)
    cluster.agree()


def peers_count_crashes_until_a_clean_restart():
    with Cluster(3, "-t1") as cluster:
        tap.is_(seen(cluster, "protocol_level"), [["6"] * 3] * 3, "all announce their level")
        for count in "12":
            cluster.kill(1)
            cluster.agree()
            start_again(cluster, 1)
            tap.is_(seen(cluster), [[count], [], [count]], "both peers count a kill")
        tap.is_([len(ages) for ages in seen(cluster, "last_crash")], [1, 0, 1], "with its age")
        for index in (1, 2, 0):
            cluster.leave(index)
            start_again(cluster, index)
            tap.is_(seen(cluster), [[], [], []], "a rolling restart clears them, and adds none")


def pause_is_no_crash_and_hides_no_clean_stop():
    with Cluster(3, "-t1") as cluster:
        cluster.pause(0)
        cluster.agree(2, cluster.nodes[1:])
        cluster.leave(1)
        cluster.resume(0)
        start_again(cluster, 1)
        tap.is_(seen(cluster), [[], [], []], "no node counts a crash")


def gateway_counts_its_own_crash():
    with Cluster(2, "-t1") as cluster, tempfile.TemporaryDirectory() as place:
        for count in "01":
            gateway = cluster.gateway(env={"RUNTIME_DIRECTORY": place})
            try:
                with gateway.conn() as c:
                    tap.is_(c.stats(b"node")["crashes"], count, "crashes before this start")
            finally:
                gateway.kill()
                shutil.rmtree(gateway.dir)


if __name__ == "__main__":
    tap.run(
        [
            peers_count_crashes_until_a_clean_restart,
            pause_is_no_crash_and_hides_no_clean_stop,
            gateway_counts_its_own_crash,
        ]
    )
