#!/usr/bin/python3
"""Kubernetes spreads the chart's pods over zones, and each pod finds its zone.

The API server, the scheduler and the controllers are real.  Machines are only objects: the test
gives pods their addresses, and runs their find-zone in the files of the image.
"""

import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from kube import CHART, PATIENCE, api_server, has, read, run  # noqa: E402
from server import PROGRAM, program_exists, wait_until  # noqa: E402

ZONE = "topology.kubernetes.io/zone"
# By pool.  Most machines are in one zone, and the first is so large that it would get every pod.
MACHINES = {"zoned": ["northamerica-northeast1-" + letter for letter in "aaaabc"],
            "plain": [None] * 3}
TOOLS = ("helm", "etcd", "kube-apiserver", "kube-scheduler", "kube-controller-manager", "kubectl",
         "openssl", "busybox", "dpkg-query", "unshare")
INSIDE = ["unshare", *(["-r"] if os.geteuid() else []), "-R"]


def machine(pool, index, zone):
    name = "%s-%d" % (pool, index)
    labels = {"pool": pool, "kubernetes.io/hostname": name, "kubernetes.io/os": "linux"}
    room = {"cpu": "2" if index else "64", "memory": "4Gi" if index else "256Gi", "pods": "110"}
    return {"apiVersion": "v1", "kind": "Node", "status": {"allocatable": room, "capacity": room},
            "metadata": {"name": name, "labels": {**labels, **({ZONE: zone} if zone else {})}}}


@contextlib.contextmanager
def kubernetes(top):
    """Yields the command of kubectl."""
    options = ["--authorization-mode=RBAC", "--disable-admission-plugins=TaintNodesByCondition"]
    with api_server(top, options) as kubectl, contextlib.ExitStack() as stack:
        for command in (["kube-scheduler"],
                        ["kube-controller-manager",
                         "--controllers=statefulset,daemonset,endpointslice,serviceaccount,"
                         "deployment,replicaset"]):
            process = stack.enter_context(subprocess.Popen(
                [*command, "--kubeconfig", top + "/kubeconfig", "--secure-port=0",
                 "--leader-elect=false"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
            stack.callback(process.kill)
        run(*kubectl, "create", "-f", "-", stdin="".join(
            json.dumps(machine(pool, *one)) for pool, zones in MACHINES.items()
            for one in enumerate(zones)))
        yield kubectl


def pods_of(kubectl, app, count):
    """Waits until so many pods have a machine."""
    def placed():
        pods = json.loads(run(*kubectl, "get", "pods", "-l", "app=" + app, "-o", "json"))["items"]
        return sum("nodeName" in pod["spec"] for pod in pods) == count and pods
    found = wait_until(placed, PATIENCE)
    if not found:
        raise TimeoutError(run(*kubectl, "get", "pods", "-o", "wide"))
    return found


def zone_of(pod):
    pool, index = pod["spec"]["nodeName"].split("-")
    return MACHINES[pool][int(index)] or ""


class Image:
    """The files of the image, with the volumes of a pod."""

    def __init__(self, kubectl, top):
        self.kubectl, self.root = kubectl, top + "/root"
        self.port = re.search(r"127.0.0.1:(\d+)", read(top + "/kubeconfig"))[1]
        self.started = 0
        run("contrib/container/rootfs", os.path.dirname(PROGRAM), self.root)
        for folder in ("dev", "run/magpie-account", "run/magpie-zone"):
            os.makedirs(os.path.join(self.root, folder))
        self.write("/dev/null", "")
        self.write("/run/magpie-account/namespace", "default")
        self.write("/run/magpie-account/ca.crt", read(top + "/apiserver.crt"))
        self.write("/run/magpie-account/token", run(*kubectl, "create", "token", "default").strip())

    def write(self, path, text):
        with open(self.root + path, "w") as file:
            file.write(text)

    def start(self, pod, seconds=PATIENCE // 2, **more):
        """Returns what the init container logs, and then the zone that magpied would get."""
        self.started += 1
        address = "192.0.2.%d" % (self.started % 250 + 1)
        run(*self.kubectl, "patch", "pod", pod["metadata"]["name"], "--subresource=status",
            "--type=merge", "-p",
            json.dumps({"status": {"podIP": address, "podIPs": [{"ip": address}]}}))
        first, = pod["spec"]["initContainers"]
        words = [word.replace("$(MACHINE)", pod["spec"]["nodeName"]) for word in first["command"]]
        env = {row["name"]: row.get("value", "") for row in first["env"]}
        env.update(PATH="/usr/bin", KUBERNETES_SERVICE_HOST="127.0.0.1",
                   KUBERNETES_SERVICE_PORT=self.port, **more)
        return run(*INSIDE, self.root, "sh", "-ec",
                   '"$@" 2>&1; with-zone sh -c \'printf %s "$MAGPIE_ZONE"\'', "sh", *words,
                   str(seconds), env=env)


def install(kubectl, release, values):
    run(*kubectl, "create", "-f", "-", stdin=run(
        "helm", "template", release, CHART, "--skip-tests", "--kube-version", "1.34.0", "--set",
        values))


def pods_are_spread_and_find_their_zones():
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as top, kubernetes(top) as kubectl:
        install(kubectl, "a", "nodeSelector.pool=zoned,gateway.enabled=true")
        install(kubectl, "b", "nodeSelector.pool=plain")
        zoned, plain = pods_of(kubectl, "a-magpie", 3), pods_of(kubectl, "b-magpie", 3)
        gateways = pods_of(kubectl, "a-magpie-gateway", 9)
        tap.is_(len(set(map(zone_of, zoned))), 3, "three nodes are in three zones")
        tap.is_(len({pod["spec"]["nodeName"] for pod in plain}), 3,
                "without zones, they are on three machines")
        if subprocess.run([*INSIDE, "/", "true"], check=False).returncode != 0:
            tap.skip("find-zone", "cannot change the root directory")
            return
        image = Image(kubectl, top)
        gateway = max(gateways, key=zone_of)
        for pod in (*zoned, plain[0], gateway):
            tap.is_(image.start(pod), zone_of(pod),
                    "%s finds the zone of %s" % (pod["metadata"]["name"], pod["spec"]["nodeName"]))
        tap.is_(image.start(gateway, MAGPIE_ZONE="mine"), "mine", "the operator's zone wins")
        failures_leave_the_zone_empty(image, gateway, top)


def failures_leave_the_zone_empty(image, pod, top):
    run(*image.kubectl, "delete", "rolebinding", "a-magpie-zone", "b-magpie-zone")
    tap.ok(wait_until(lambda: re.fullmatch(r"find-zone: .* 403 .*\n", image.start(pod, 0)),
                      PATIENCE), "without the Role, a pod says why and starts without a zone")
    run("openssl", "req", "-x509", "-key", top + "/key", "-subj", "/CN=other", "-out", top + "/ca")
    shutil.copy(top + "/ca", image.root + "/run/magpie-account/ca.crt")
    tap.is_(image.start(pod, 0), re.compile(r"find-zone: .*verify error.*\n"),
            "it sends no token to a server with another certificate")
    tap.is_(image.start(pod, 0, POD_ZONE="labelled"), "labelled", "a label needs no API server")


def each_version_gets_what_it_has():
    for version, has_role, preference in (("1.23.0", True, "topology-aware-hints: auto"),
                                          ("1.27.0", True, "topology-mode: Auto"),
                                          ("1.31.0", True, "trafficDistribution: PreferClose"),
                                          ("1.35.1-gke.1", False, "PreferSameZone")):
        text = run("helm", "template", "a", CHART, "--kube-version", version, "--set",
                   "service.preferZone=true")
        tap.is_(("kind: Role" in text, "find-zone" in text, "with-zone" in text,
                 preference in text), (has_role, has_role, True, True), "Kubernetes " + version)


def clients_prefer_the_closest_gateway():
    for version, values, wanted in (("1.27.0", "", "Auto"), ("1.33.0", "", "PreferClose"),
                                    ("1.34.0", "", "PreferSameNode"),
                                    ("1.34.0", "gateway.localOnly=true", "Local")):
        text = run("helm", "template", "a", CHART, "--kube-version", version, "--set",
                   "gateway.enabled=true," + values)
        tap.is_(re.findall(r"(?:topology-mode|trafficDistribution|TrafficPolicy): (\w+)", text),
                [wanted], "gateways in Kubernetes %s %s" % (version, values))


def main():
    program_exists()
    tap.run([each_version_gets_what_it_has, clients_prefer_the_closest_gateway,
             pods_are_spread_and_find_their_zones]
            if has("zones", *TOOLS) else [])


if __name__ == "__main__":
    main()
