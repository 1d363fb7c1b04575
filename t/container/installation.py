"""Installs the chart in a namespace of its own on the cluster KUBE_CONTEXT, and operates it."""

import json
import os

import sandbox
from kube import CHART, run
from sandbox import PATIENCE, wait_for


def name_of(pod):
    return pod["metadata"]["name"]


def is_ready(pod):
    return "deletionTimestamp" not in pod["metadata"] and any(
        (condition["type"], condition["status"]) == ("Ready", "True")
        for condition in pod["status"].get("conditions", []))


class Installation:
    """The namespace exists inside a "with" block.  A command that fails raises RuntimeError."""

    app = "magpie"

    def __init__(self, image, **values):
        repository, _, tag = image.rpartition(":")
        self.values = {"image": {"repository": repository, "tag": tag}, **values}
        self.namespace = "magpie-test-" + os.urandom(4).hex()
        self.workload = values.get("workload", "StatefulSet") + "/" + self.app
        self.count = 3

    def __enter__(self):
        self.kubectl("create", "namespace", self.namespace)
        wait_for("the service account", lambda: self.get("serviceaccount/default"))
        return self

    def __exit__(self, *_):
        self.kubectl("delete", "namespace", self.namespace, "--wait=false")

    def command(self, *args):
        """Returns the command line of kubectl."""
        return ["kubectl", "--context", os.environ["KUBE_CONTEXT"], "-n", self.namespace, *args]

    def kubectl(self, *args, stdin=None):
        return run(*self.command(*args), stdin=stdin, timeout=PATIENCE)

    def helm(self, *args, stdin=None):
        return run("helm", "--kube-context", os.environ["KUBE_CONTEXT"], "-n", self.namespace,
                   *args, stdin=stdin, timeout=PATIENCE)

    def get(self, *args):
        return json.loads(self.kubectl("get", *args, "-o", "json"))

    def apply(self, *objects):
        self.kubectl("apply", "-f", "-",
                     stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    def pods(self, app=None):
        """Returns the nodes' pods or those of app, oldest first, stopping ones included."""
        return sorted(self.get("pods", "-l", "app=" + (app or self.app))["items"],
                      key=lambda pod: pod["metadata"]["creationTimestamp"])

    def logs(self):
        return self.kubectl("logs", "-l", "app=" + self.app, "--prefix", "--tail=30")

    def install(self, **changes):
        """Installs or upgrades the release."""
        self.values.update(changes, replicaCount=self.count)
        self.helm("upgrade", "--install", self.app, CHART, "-f", "-", stdin=json.dumps(self.values))
        self.settle()

    def scale(self, count):
        self.count = count
        self.install()

    def restart(self):
        """Returns as soon as Kubernetes reports that the rollout is complete."""
        self.kubectl("rollout", "restart", self.workload)
        self.kubectl("rollout", "status", self.workload)

    def kill(self, pod):
        """Kills a pod.  Outside the sandbox, the closest to that is a forced deletion."""
        if not sandbox.is_active():
            self.kubectl("delete", "pod", name_of(pod), "--force", "--grace-period=0")
            return
        sandbox.kill(pod)
        restarts = pod["status"]["containerStatuses"][0]["restartCount"] + 1
        self.kubectl("wait", "pod/" + name_of(pod), "--timeout=%ds" % PATIENCE,
                     "--for=jsonpath={.status.containerStatuses[0].restartCount}=%d" % restarts)

    def wait_for_pods(self, app, count):
        wait_for("%d ready pods of %s" % (count, app),
                 lambda: [is_ready(pod) for pod in self.pods(app)] == [True] * count)

    def is_in_sync(self):
        options = "--tls --ca /etc/magpie/ca.crt --tls-name magpie" if "tls" in self.values else ""
        return "in sync: %d nodes" % self.count in self.kubectl(
            "exec", self.workload, "--", "magpiectl", *options.split(), "sync-status")

    def settle(self):
        """Waits until only the wanted pods run, and hold all replicas."""
        self.kubectl("rollout", "status", self.workload)
        self.wait_for_pods(self.app, self.count)
        wait_for("all replicas", self.is_in_sync)
