#!/usr/bin/python3
"""The chart's Deployment stays spread, and a stopping pod waits only if a successor is to come.

Kubernetes is that of chart_zones.py.  The test reports pods as ready, as a kubelet
would, and runs their preStop hook.
"""

import json
import os
import re
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from chart_zones import INSIDE, TOOLS, Image, install, kubernetes, pods_of, zone_of  # noqa: E402
from kube import PATIENCE, has, run  # noqa: E402
from server import program_exists, wait_until  # noqa: E402

READY = {"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}}


def start(kubectl, app, count):
    """Waits for so many pods, and makes them ready.  Returns those that do not terminate."""
    pods = pods_of(kubectl, app, count)
    for pod in pods:
        if pod["status"]["phase"] == "Pending":
            run(*kubectl, "patch", "pod", pod["metadata"]["name"], "--subresource=status", "-p",
                json.dumps(READY))
    return [pod for pod in pods if "deletionTimestamp" not in pod["metadata"]]


def delete(kubectl, pod):
    run(*kubectl, "delete", "pod", pod["metadata"]["name"], "--wait=false")


def replaced_pods_stay_apart(kubectl, release, pool, place_of):
    """No old pod ends, as if each had much to hand over."""
    app = release + "-magpie"
    install(kubectl, release, "workload=Deployment,resources.limits.memory=200Mi,"
            "nodeSelector.pool=" + pool)
    start(kubectl, app, 3)
    run(*kubectl, "rollout", "restart", "deployment/" + app)
    for count in 4, 5, 6:
        start(kubectl, app, count)
    run(*kubectl, "rollout", "status", "deployment/" + app)
    pods = start(kubectl, app, 6)
    tap.is_(len(set(map(place_of, pods))), 3, pool + ": the pods are apart after a rollout")
    for count, pod in enumerate(pods, 7):
        delete(kubectl, pod)
        tap.is_(len(set(map(place_of, start(kubectl, app, count)))), 3, "and after a deletion",
                run(*kubectl, "get", "pods", "-o", "wide"))


def pod_waits_only_for_a_successor(kubectl, top):
    if subprocess.run([*INSIDE, "/", "true"], check=False).returncode != 0:
        tap.skip("wait-for-successor", "cannot change the root directory")
        return
    image = Image(kubectl, top)
    install(kubectl, "c", "workload=Deployment,resources.limits.memory=200Mi")
    pods = start(kubectl, "c-magpie", 3)
    hook = pods[0]["spec"]["containers"][0]["lifecycle"]["preStop"]["exec"]["command"][-1]
    command = [*INSIDE, image.root, *re.search(r"(wait-for-successor .*) \d+", hook)[1].split()]
    env = {"PATH": "/usr/bin", "KUBERNETES_SERVICE_HOST": "127.0.0.1",
           "KUBERNETES_SERVICE_PORT": image.port}

    def soon(status, name):
        """Without time to wait, the status is 1 if the hook would wait."""
        tap.ok(wait_until(lambda: subprocess.run([*command, "0"], env=env, capture_output=True,
                                                 check=False).returncode == status, PATIENCE), name)

    soon(0, "with enough ready pods, as in a rollout, a pod does not wait")
    delete(kubectl, pods[0])
    soon(1, "after a deletion it waits")
    with subprocess.Popen([*command, str(PATIENCE)], env=env) as waiter:
        start(kubectl, "c-magpie", 4)
        tap.is_(waiter.wait(), 0, "until its successor is ready")
    for pod, *change in ((pods[1], "scale", "--replicas=2"), (pods[2], "delete")):
        delete(kubectl, pod)
        soon(1, "another pod waits")
        run(*kubectl, *change, "deployment/c-magpie")
        soon(0, "but not after kubectl " + change[0])
    create = [*kubectl, "create", "deployment", "--image=none", "c-magpie"]
    run(*create)
    tap.is_(subprocess.run([*command, "20"], env=env, capture_output=True, check=False).returncode,
            1, "it waits to the end for a successor that is pending")
    run(*kubectl, "delete", "deployment/c-magpie")
    run(*kubectl, "label", "namespace/default", "pod-security.kubernetes.io/enforce=restricted")
    run(*create[:-2], "--image=other", "--replicas=9", "c-magpie")
    tap.is_(subprocess.run([*command, str(PATIENCE)], env=env, check=False).returncode, 0,
            "but not for one that Kubernetes refuses to create")


def deployment_replaces_its_pods():
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as top, kubernetes(top) as kubectl:
        tap.guarded(replaced_pods_stay_apart, kubectl, "a", "zoned", zone_of)
        tap.guarded(replaced_pods_stay_apart, kubectl, "b", "plain",
                    lambda pod: pod["spec"]["nodeName"])
        tap.guarded(pod_waits_only_for_a_successor, kubectl, top)


if __name__ == "__main__":
    program_exists()
    tap.run([deployment_replaces_its_pods] if has("deployment", *TOOLS) else [])
