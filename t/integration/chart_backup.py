#!/usr/bin/python3
"""Runs the commands of the chart's backup and restore jobs against a node on loopback."""

import os
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

try:
    import yaml
except ImportError:
    yaml = None
import tap  # noqa: E402
from kube import CHART, PATIENCE, has, run  # noqa: E402
from server import PROGRAM, Server, program_exists  # noqa: E402

OLD = ["20200101T033000Z.backup", "20200102T033000Z.backup"]


def job(verb, node, volume, values=""):
    """Returns the exit status."""
    text = run("helm", "template", "magpie", CHART, "-s", "templates/backup.yaml", "--set",
               "backup.enabled=true,backup.existingClaim=mine,backup.keep=2," + values)
    jobs = yaml.safe_load_all(text.replace("magpie:11211", "127.0.0.1:%d" % node.port))
    spec, = [one["spec"] for one in jobs if one["metadata"]["name"] == "magpie-" + verb]
    container, = spec["jobTemplate"]["spec"]["template"]["spec"]["containers"]
    return subprocess.run(container["command"] + container["args"], cwd=volume, check=False,
                          env={"PATH": os.path.dirname(PROGRAM) + ":" + os.environ["PATH"]},
                          capture_output=True, timeout=PATIENCE).returncode


def newest_backups_are_kept_and_restored():
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as volume, Server() as node, \
            node.conn() as conn:
        folder = volume + "/magpie"
        os.mkdir(folder)
        run("touch", *OLD, cwd=folder)
        conn.set(b"key", b"value")
        tap.is_((job("backup", node, volume, "backup.keep=1,backup.extraArgs={--rate=x}"),
                 sorted(os.listdir(folder))), (2, OLD), "a failed backup deletes no file")
        tap.is_((job("backup", node, volume), sorted(os.listdir(folder))[:-1]), (0, OLD[1:]),
                "a complete one replaces the oldest")
        with Server() as empty, empty.conn() as restored:
            tap.is_(job("restore", empty, volume, "backup.restoreFile=" + OLD[1]), 1,
                    "a restore fails if the named file is damaged")
            tap.is_((job("restore", empty, volume), int(restored.stats()["curr_items"])), (0, 1),
                    "by default, it loads the newest")


if __name__ == "__main__":
    program_exists()
    if not yaml:
        tap.skip_all("PyYAML is not installed")
    tap.run([newest_backups_are_kept_and_restored] if has("backup", "helm") else [])
