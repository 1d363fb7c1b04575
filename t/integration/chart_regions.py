#!/usr/bin/python3
"""Tests that an upgrade of the chart keeps a region's setting region_flush.

Helm installs the chart into an API server; no pod runs.
"""

import os
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from chart import REGION, Release, variables  # noqa: E402
from kube import CHART, api_server, has, run  # noqa: E402
from releases import RELEASES  # noqa: E402

ADVICE = "set regionFlush=false"


def upgrade(release, values, *more):
    """Returns the nodes' region_flush afterwards, and whether the notes advise a change."""
    notes = release.upgrade(values, *more)
    assert "deployed" in notes, notes
    return (variables(release.spec()["template"]["spec"]).get("MAGPIE_REGION_FLUSH", "yes"),
            ADVICE in notes)


def region_of_050_keeps_its_flushes(kubectl, top):
    try:
        run("git", "archive", "-o", top + "/old.tar", RELEASES["0.5.0"], CHART)
    except (OSError, RuntimeError):
        tap.skip("upgrade from 0.5.0", "needs the Git history")
        return
    run("tar", "-xf", "old.tar", cwd=top)
    for how in "--reset-values", "--reuse-values", "--reset-then-reuse-values":
        release = Release(kubectl, top, how.strip("-"), os.path.join(top, CHART), REGION)
        for turn in "first", "second":
            tap.is_(upgrade(release, REGION, how), ("yes", True), f"the {turn} upgrade with {how}")
    tap.is_(upgrade(release, REGION + ",regionFlush=false"), ("no", False), "the advice works")


def new_region_keeps_its_setting(kubectl, top):
    first = Release(kubectl, top, "first", CHART, REGION)
    tap.is_(variables(first.spec()["template"]["spec"]).get("MAGPIE_REGION_FLUSH"), "no",
            "a new release")
    release = Release(kubectl, top, "new", CHART, "auth.enabled=true")
    tap.is_(upgrade(release, REGION), ("no", False), "a release becomes a region")
    tap.is_(upgrade(release, REGION), ("no", False), "another upgrade")
    run(*release.kubectl, "delete", "statefulset/a-magpie")
    tap.is_(upgrade(release, REGION), ("no", False), "one that replaces the StatefulSet")
    tap.is_(upgrade(release, REGION + ",regionFlush=true"), ("yes", False), "the value decides")


def upgrades_keep_region_flush():
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as top, api_server(top) as kubectl:
        tap.guarded(region_of_050_keeps_its_flushes, kubectl, top)
        tap.guarded(new_region_keeps_its_setting, kubectl, top)


if __name__ == "__main__":
    tap.run([upgrades_keep_region_flush]
            if has("chart", "helm", "etcd", "kube-apiserver", "kubectl", "openssl") else [])
