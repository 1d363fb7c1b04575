#!/usr/bin/python3
"""Runs contrib/kubernetes/magpie.yaml on a real cluster, 85 % full, and disturbs it under load.

usage: make check-kubernetes KUBE_CONTEXT=NAME [KUBE_IMAGE=IMAGE] [KUBE_ARGS=ARGUMENTS]

KUBE_ARGS go to magpied: --peer-timeout=2s suits busy machines, and --resync-rate=4m makes small
pods copy for as long as large ones.

The cluster must have the image.  The test works in a namespace of its own, which it deletes.  It
cordons one machine for a while, and evicts only its own pods.  Only the manifest's image and
memory limit are changed.  The load opens new connections all the time, through the Service.
"""

import contextlib
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True
TOP = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
sys.path.insert(0, os.path.join(TOP, "t", "lib"))

import tap  # noqa: E402

CONTEXT = os.environ.get("KUBE_CONTEXT", "")
NAMESPACE = "magpie-test-" + os.urandom(4).hex()
POD_MEMORY = "200Mi"
ITEM_BYTES = 1060  # key, value and header
PATIENCE = 400  # seconds for one step
BENCH = "magpie-bench -s magpie --output json --connections 4"
KEYS = " --value-size 1000 --keys %d"


def command(*args):
    """Returns kubectl's command line for the test's namespace."""
    return ["kubectl", "--context", CONTEXT, "-n", NAMESPACE, *args]


def kubectl(*args, stdin=None):
    """Returns the output; raises an error if kubectl fails."""
    done = subprocess.run(command(*args), input=stdin, capture_output=True, text=True,
                          timeout=PATIENCE, check=False)
    if done.returncode != 0:
        raise RuntimeError("kubectl %s: %s%s" % (" ".join(args), done.stdout, done.stderr))
    return done.stdout


def client(script):
    """Runs a shell command in the client's pod and returns its output."""
    return kubectl("exec", "client", "--", "sh", "-c", script)


def pods():
    """Returns the nodes' pods, stopping ones included."""
    return json.loads(kubectl("get", "pods", "-l", "app=magpie", "-o", "json"))["items"]


def stats():
    """Returns the statistics of each node."""
    return [{name: int(value) for name, value in re.findall(
        r"^(\w+) +(\d+)$", client("magpiectl -s %s stats" % pod["status"]["podIP"]), re.M)}
        for pod in pods()]


def settle(count):
    """Waits until exactly count pods run and hold all replicas."""
    kubectl("rollout", "status", "statefulset/magpie")
    end = time.monotonic() + PATIENCE
    while True:
        said = client("magpiectl -s magpie sync-status 2>&1 || true")
        if len(pods()) == count and "in sync: %d nodes" % count in said:
            return
        if time.monotonic() > end:
            raise RuntimeError("%d pods are not in sync: %s" % (count, said))
        time.sleep(1)


def scale(count):
    kubectl("scale", "statefulset/magpie", "--replicas=%d" % count)
    settle(count)


def fill(nodes):
    """Replaces the items by as many as fill that many nodes to 85 %.  Returns their number."""
    keys = int(0.85 * stats()[0]["limit_maxbytes"] * nodes / 2 / ITEM_BYTES)
    client("magpiectl -s magpie flush && %s --requests 1" % (BENCH + KEYS % keys))
    return keys


def count_lost(keys):
    """Deletes every key and returns the misses.  With gets, the tool would store missed keys."""
    rows = r'BEGIN { print "key,op,size"; while (i < %d) printf "k-%%022d,delete,0\n", i++ }' % keys
    report = json.loads(client("awk '%s' > /tmp/keys && %s --trace /tmp/keys" % (rows, BENCH)))
    return keys - report["delete_hits"]


@contextlib.contextmanager
def load(keys):
    """Runs up to 1,000 requests/s, 10 % sets.  Yields a dictionary for the sums at the end."""
    loop = ("for i in $(seq 4000); do test -e /tmp/stop && break; %s --no-prefill "
            "--requests 200 --rate 1000 --seed $i 2>&1 || sleep 0.2; done" % (BENCH + KEYS % keys))
    sums = {}
    client("rm -f /tmp/stop")
    with tempfile.TemporaryFile("w+") as output:
        with subprocess.Popen(command("exec", "client", "--", "sh", "-c", loop), stdout=output):
            try:
                yield sums
            finally:
                client("touch /tmp/stop")
        output.seek(0)
        text = output.read()
    reports = [json.loads(report) for report in re.findall(r"^\{.*?\}$", text, re.M | re.S)]
    for name in ("operations", "connections", "gets", "get_hits", "errors", "unanswered"):
        sums[name] = sum(report[name] for report in reports)
    sums["failures"] = re.findall(r"^magpie-bench: .*", text, re.M)
    sums["failures"] += [report["complaint"] for report in reports if report["complaint"]]


def under_load(name, keys, action, fits=True, kills=False):
    """Runs action under load and checks what the clients saw.  A killed pod may close the
    connections of one run of the load."""
    used = max(node["bytes"] / node["limit_maxbytes"] for node in stats())
    start = time.monotonic()
    with load(keys) as sums:
        action()
    seconds, after = time.monotonic() - start, stats()
    misses, lost = sums["gets"] - sums["get_hits"], count_lost(keys)
    evictions = sum(node["evictions"] for node in after)
    tap.note("%s: %.0f %% full, %.0f s, %d operations on %d connections, %d failures, %d errors, "
             "%d misses; %d of %d items lost, %d evictions"
             % (name, 100 * used, seconds, sums["operations"], sums["connections"],
                len(sums["failures"]), sums["errors"], misses, lost, keys, evictions))
    closed = kills and len(sums["failures"]) == 1 and "closed a connection" in sums["failures"][0]
    tap.ok(sums["operations"] > 0 and sums["errors"] == 0 and
           (closed or not (sums["failures"] or sums["unanswered"])),
           name + ": no connection is refused, no request fails", sums)
    if fits:
        tap.is_((misses, lost), (0, 0), name + ": no miss, no item lost")
    else:
        room = after[0]["limit_maxbytes"] / ITEM_BYTES
        tap.ok(lost <= evictions and keys - lost > 0.85 * room, name + ": only evicted items miss",
               [(node["curr_items"], node["bytes"], node["evictions"]) for node in after])


def rolling_update():
    def action():
        kubectl("rollout", "restart", "statefulset/magpie")
        settle(3)
    under_load("rolling update", fill(3), action)


def deleted_pod():
    def action():
        kubectl("delete", "pod", "magpie-1", "--force", "--grace-period=0")
        kubectl("wait", "--for=create", "pod/magpie-1")
        kubectl("wait", "--for=condition=Ready", "pod/magpie-1", "--timeout=%ds" % PATIENCE)
        settle(3)
    under_load("pod deleted by force", fill(3), action, kills=True)


def drained_machine():
    machines = {pod["spec"]["nodeName"] for pod in pods()}
    if len(machines) < 2:
        tap.skip("drained machine", "all pods run on one machine")
        return
    machine, label = min(machines), "test=" + NAMESPACE

    def action():
        kubectl("drain", machine, "--pod-selector", label)
        settle(3)
    kubectl("label", "pods", "-l", "app=magpie", label)
    try:
        under_load("drained machine", fill(3), action)
    finally:
        kubectl("uncordon", machine)


def scaling():
    under_load("3 to 5 pods", fill(3), lambda: scale(5))
    under_load("5 to 2 pods, which the items fill to 85 %", fill(2), lambda: scale(2))


def scaling_below_the_data():
    scale(5)
    under_load("5 full pods to 2", fill(5), lambda: scale(2), fits=False)


def install():
    """Starts the nodes and the client's pod."""
    with open(os.path.join(TOP, "contrib", "kubernetes", "magpie.yaml")) as file:
        manifest = re.sub(r"memory: \d+Mi", "memory: " + POD_MEMORY, file.read())
    own = re.search(r'^ +image: "(.*)"', manifest, re.M)[1]
    image = os.environ.get("KUBE_IMAGE") or own
    arguments = json.dumps(os.environ.get("KUBE_ARGS", "").split())
    manifest = re.sub(r"(?m)^( +)command: .*\n", r"\g<0>\1args: %s\n" % arguments, manifest)
    kubectl("wait", "--for=create", "serviceaccount/default")
    kubectl("apply", "-f", "-", stdin=manifest.replace('"%s"' % own, '"%s"' % image))
    kubectl("run", "client", "--image", image, "--restart=Never", "--command", "--",
            "sh", "-c", "trap exit TERM; sleep 7200 & wait")
    kubectl("wait", "--for=condition=Ready", "pod/client", "--timeout=%ds" % PATIENCE)
    settle(3)


def main():
    if not CONTEXT:
        sys.exit(__doc__)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    kubectl("create", "namespace", NAMESPACE)
    try:
        install()
        tap.run([rolling_update, deleted_pod, drained_machine, scaling, scaling_below_the_data])
    finally:
        kubectl("delete", "namespace", NAMESPACE)


if __name__ == "__main__":
    main()
