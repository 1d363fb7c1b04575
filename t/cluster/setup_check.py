#!/usr/bin/python3
"""Tests that magpiectl status names the mistakes in a setup, and none in a good one."""

import json
import os
import pathlib
import re
import resource
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from changes import says, set_all, succeed  # noqa: E402
from cluster import CTL, Cluster, poll  # noqa: E402
from server import Server, program_exists  # noqa: E402


def is_silent(node, reason):
    def findings():  # a busy machine may delay commands
        text = succeed(node, "status")
        return re.findall(r"(?m)^(?:advice|warning|critical) +(?! |Commands for).*", text)

    tap.ok(poll(lambda: not findings()), reason, findings())


def levels_get_what_they_need(home):
    with Cluster(2, node_id="n%d", replicas=1) as c, c.gateway() as gateway:
        succeed(c.node(1), "config", "set", "memory_limit=16m")
        is_silent(c.node(0), "level one needs nothing")
        set_all(c, "write_level=all")
        says(gateway, "no write level protects a key")
        set_all(c, "replicas=2")
        says(gateway, "n1 has much less memory for its weight than n0")
        set_all(c, "write_level=one", "write_levels=lock:=quorum")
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
        says(node, "pool sessions is unused")
        says(node, "pool locks is unused")
        succeed(node, "set", "s:a", "x")
        poll(lambda: node.once(b"add lock:a 0 9 0\r\n\r\n") == b"STORED\r\n")
        succeed(node, "delete", "lock:a")
        is_silent(node, "a released lock counts as use")
        pathlib.Path(home, "new").write_text("sessions level=most\n")
        os.rename(home + "/new", home + "/pools2")
        says(node, "  n2: a changed file is not in effect")


def evicted_sessions_are_named_until_they_have_room(home):
    pools = pathlib.Path(home, "pools")
    pools.write_text("sessions prefix=s: level=all\n")
    with Cluster(2, "-m", 16, pools_file=pools) as c, c.conn() as conn:
        for number in range(250):
            conn.set(b"s:%d" % number, os.urandom(100000))
        says(c.node(0), "pool sessions has lost items to eviction; give it a reserve")
        pools.write_text("sessions prefix=s: level=all reserve=80%\n")
        says(c.node(0), "raise its reserve")
        set_all(c, "memory_limit=64m")
        is_silent(c.node(0), "the old evictions no longer count")


def failed_disk_of_another_node_is_named(home):
    """A limit on the size of files stands in for a full disk."""
    with Cluster(2, node_id="n%d", data_dir=home + "/data%d") as c, c.conn() as conn:
        node, pid = c.node(0), c.node(1).pid
        limit = resource.prlimit(pid, resource.RLIMIT_FSIZE)
        resource.prlimit(pid, resource.RLIMIT_FSIZE, (65536, limit[1]))
        conn.set(b"big", os.urandom(900000))
        says(node, "warning      n1: the data directory")
        says(node, "the data directory of n1 is outdated", "sync-status")
        findings = json.loads(succeed(node, "status", "--json"))["findings"]
        tap.ok(("warning", "n1") in [(one["kind"], one["text"][:2]) for one in findings],
               "JSON has it too", findings)
        report = json.loads(succeed(node, "sync-status", "--json", "--wait", "60"))
        tap.is_([text.partition(";")[0] for text in report.get("warnings", [])],
                ["the data directory of n1 is outdated"], "sync-status --json lists the warning")
        resource.prlimit(pid, resource.RLIMIT_FSIZE, limit)
        is_silent(node, "a snapshot ends the warning")
        tap.ok("outdated" not in node.ctl("sync-status")[1], "also that of sync-status")


def sync_status_names_a_moved_directory(home):
    with Cluster(2, node_id="n%d", data_dir=home + "/data%d") as c:
        node = c.node(0)
        facts = pathlib.Path(home, "data1", "facts")
        poll(facts.exists)
        facts.write_bytes(b"")
        tap.ok(poll(facts.read_bytes), "a changed file of facts is written again")
        os.rename(home + "/data1", home + "/moved")
        says(node, "the files of n1 were removed or moved", "sync-status")
        os.rename(home + "/moved", home + "/data1")
        tap.ok(poll(lambda: "moved" not in node.ctl("sync-status")[1]), "until it is back")


def sync_status_names_a_missing_login(home):
    pathlib.Path(home, "users").write_text("app:secret\n")
    with Server("--cluster=yes", "--cluster-port=-1", "-Y", home + "/users") as node:
        done = subprocess.run([CTL, "-s", f"127.0.0.1:{node.port}", "sync-status"],
                              capture_output=True, text=True, check=False)
        tap.ok(done.returncode == 3 and "try --user" in done.stderr, "the cause", done)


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
    with Cluster(1, join=None, pools_file=pools) as c, c.gateway("--node-id=old"):
        says(c.node(0), "1 connected")
        is_silent(c.node(0), "without tenants, a gateway needs no rights")
        pools.write_text("shop prefix=shop: users=shop\n")
        with c.gateway("--node-id=shop", "--tenant=shop"):
            says(c.node(0), "2 connected")
            says(c.node(0), "gateway old: clients have all rights")


if __name__ == "__main__":
    program_exists()
    for test in (levels_get_what_they_need, wrong_prefix_and_bad_file_are_named,
                 evicted_sessions_are_named_until_they_have_room,
                 failed_disk_of_another_node_is_named, sync_status_names_a_missing_login,
                 sync_status_names_a_moved_directory,
                 uneven_zones_and_optional_encryption_are_named,
                 gateway_that_bypasses_tenants_is_named):
        with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
            tap.guarded(test, folder)
    tap.done()
