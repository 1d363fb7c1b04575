#!/usr/bin/python3
"""Installs the chart on a real Kubernetes, and updates, kills, drains and scales its pods.

usage: make check-kubernetes [KUBE_CONTEXT=NAME [KUBE_IMAGE=IMAGE]] [KUBE_ARGS=ARGUMENTS]

Without a context, the test runs in sandbox.py, with an image of the build.  Another cluster must
have the image.  The test works in namespaces of its own, which it deletes.  It cordons one machine
for a while, and evicts only its own pods.  KUBE_ARGS go to magpied.
"""

import contextlib
import functools
import json
import os
import re
import signal
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))

import certs  # noqa: E402
import images  # noqa: E402
import sandbox  # noqa: E402
import tap  # noqa: E402
from installation import Installation, name_of  # noqa: E402
from kube import CHART, read, run  # noqa: E402

IMAGE = images.MAGPIE if sandbox.is_active() else (
    os.environ.get("KUBE_IMAGE") or "magpie:" + run("contrib/version").strip())
ITEM_BYTES = 1060  # key, value and header
BENCH = "magpie-bench -s magpie --output json --connections 4"
KEYS = " --value-size 1000 --keys %d"


def small_cache(*arguments, **values):
    arguments = ["--peer-timeout=5s", *arguments, *os.environ.get("KUBE_ARGS", "").split()]
    return Installation(IMAGE, resources={"limits": {"memory": "200Mi"}}, extraArgs=arguments,
                        **values)


def start(cache):
    """Starts the nodes and the client's pod."""
    cache.kubectl("run", "client", "--image", IMAGE, "--restart=Never", "--labels=app=client",
                  "--command", "--", "sh", "-c", "trap exit TERM; sleep 7200 & wait")
    cache.install()
    cache.wait_for_pods("client", 1)
    sandbox.wait_for("the Service", lambda: client(cache, "nc magpie 11211 -e true && echo open"))


def client(cache, script):
    """Runs a shell command in the client's pod and returns its output."""
    return cache.kubectl("exec", "client", "--", "sh", "-c", script)


def stats(cache):
    """Returns the statistics of each node."""
    return [{name: int(value) for name, value in re.findall(
        r"^(\w+) +(\d+)$", client(cache, "magpiectl -s %s stats" % pod["status"]["podIP"]), re.M)}
        for pod in cache.pods()]


def fill(cache, nodes, share=0.85):
    """Replaces the items by as many as fill that many nodes to a share.  Returns the count."""
    keys = int(share * stats(cache)[0]["limit_maxbytes"] * nodes / 2 / ITEM_BYTES)
    client(cache, "magpiectl -s magpie flush && %s --requests 1" % (BENCH + KEYS % keys))
    return keys


def count_lost(cache, keys):
    """Deletes every key and returns the misses.  With gets, the tool would store missed keys."""
    rows = r'BEGIN { print "key,op,size"; while (i < %d) printf "k-%%022d,delete,0\n", i++ }' % keys
    report = client(cache, "awk '%s' > /tmp/keys && %s --trace /tmp/keys" % (rows, BENCH))
    return keys - json.loads(report)["delete_hits"]


@contextlib.contextmanager
def load(cache, keys):
    """Runs up to 1,000 requests/s, 10 % sets.  Yields a dictionary for the sums at the end."""
    loop = ("for i in $(seq 4000); do test -e /tmp/stop && break; %s --no-prefill "
            "--requests 200 --rate 1000 --seed $i 2>&1 || sleep 0.2; done" % (BENCH + KEYS % keys))
    sums = {}
    client(cache, "rm -f /tmp/stop")
    with tempfile.TemporaryFile("w+") as output:
        command = cache.command("exec", "client", "--", "sh", "-c", loop)
        with subprocess.Popen(command, stdout=output):
            try:
                yield sums
            finally:
                client(cache, "touch /tmp/stop")
        output.seek(0)
        text = output.read()
    reports = [json.loads(report) for report in re.findall(r"^\{.*?\}$", text, re.M | re.S)]
    for name in ("operations", "connections", "gets", "get_hits", "errors", "unanswered"):
        sums[name] = sum(report[name] for report in reports)
    sums["failures"] = re.findall(r"^magpie-bench: .*", text, re.M)
    sums["failures"] += [report["complaint"] for report in reports if report["complaint"]]


def under_load(cache, name, keys, action, fits=True, kills=False):
    """Runs action under load and checks what the clients saw.  A killed pod may close the
    connections of one run of the load."""
    used = max(node["bytes"] / node["limit_maxbytes"] for node in stats(cache))
    start = time.monotonic()
    with load(cache, keys) as sums:
        action()
        cache.settle()
    seconds, after = time.monotonic() - start, stats(cache)
    misses, lost = sums["gets"] - sums["get_hits"], count_lost(cache, keys)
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


@contextlib.contextmanager
def readiness(cache):
    """Yields a dictionary that gets each pod's states of readiness before its deletion."""
    fields = ('jsonpath={.metadata.uid},{.status.conditions[?(@.type=="Ready")].status},'
              '{.metadata.deletionTimestamp}{"\\n"}')
    command = cache.command("get", "pods", "-l", "app=magpie", "--watch", "-o", fields)
    states = {}
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as watch:
        try:
            first = watch.stdout.readline()
            yield states
        finally:
            watch.terminate()
        for uid, ready in re.findall(r"(?m)^(.*),(.*),$", first + watch.stdout.read()):
            states[uid] = states.get(uid, "") + ready


def kill_after_rollout(workload):
    # At this rate, small pods copy for longer than Kubernetes needs to replace one.
    with small_cache("--resync-rate=2m", workload=workload) as cache:
        start(cache)
        keys = fill(cache, 3, share=0.5)
        with readiness(cache) as states:
            cache.restart()
        cache.kill(cache.pods()[-2])  # shares keys with the newest pod
        cache.settle()
        tap.is_(count_lost(cache, keys), 0, workload + ": a rollout and a kill lose no item",
                cache.logs())
        tap.ok(len(states) == 6 and not any("TrueFalse" in seen for seen in states.values()),
               workload + ": pods that stay remain ready", states)


def statefulset_survives_kill_after_rollout():
    kill_after_rollout("StatefulSet")


def deployment_survives_kill_after_rollout():
    kill_after_rollout("Deployment")


def one_pod_and_three_are_healthy():
    def status():
        return cache.kubectl("exec", cache.workload, "--", "magpiectl", "status")

    for workload, first, then in ("StatefulSet", 1, 3), ("Deployment", 3, 1):
        with small_cache(workload=workload) as cache:
            for count in first, then:
                cache.scale(count)
                cache.restart()
                cache.settle()
                sandbox.wait_for("health", lambda: "health       ok" in status())
                tap.ok("%d of %d nodes alive" % (count, count) in status(),
                       "%s: %d pods are healthy after a restart" % (workload, count), status())


def renewed_certificate_is_served_without_restart():
    authority = certs.Authority()

    def issue():
        issued = authority.issue("magpie")
        files = {"tls.crt": issued.cert, "tls.key": issued.key, "ca.crt": authority.cert}
        cache.apply({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "certificate"},
                     "stringData": {name: read(path) for name, path in files.items()}})
        return read(issued.cert).strip()

    def pods():
        return cache.pods() + cache.pods("magpie-gateway")

    def containers():
        return {pod["status"]["containerStatuses"][0]["containerID"] for pod in pods()}

    def is_served(certificate):
        script = "openssl s_client -connect %s:11211 < /dev/null"
        return all(certificate in client(cache, script % pod["status"]["podIP"]) for pod in pods())

    with small_cache(tls={"enabled": True, "existingSecret": "certificate"},
                     gateway={"enabled": True}) as cache:
        first = issue()
        start(cache)
        cache.kubectl("rollout", "status", "daemonset/magpie-gateway")
        tap.ok(is_served(first), "nodes and gateways serve the certificate of the Secret")
        before, second = containers(), issue()
        # The kubelet updates the files of a changed pod at once, and otherwise after a minute.
        cache.kubectl("annotate", "pods", "--all", "renewed=yes")
        sandbox.wait_for("the renewed certificate", lambda: is_served(second))
        tap.is_(containers(), before, "the same containers serve the renewed certificate")
        tap.ok("Succeeded" in cache.helm("test", "magpie"), "helm test passes")
        tap.ok("magpie-test" not in map(name_of, cache.get("pods")["items"]),
               "helm test removes its pod")


def drain_under_load(cache):
    machines = {pod["spec"]["nodeName"] for pod in cache.pods()}
    if len(machines) < 2:
        tap.skip("drained machine", "all pods run on one machine")
        return
    machine, label = min(machines), "test=" + cache.namespace
    cache.kubectl("label", "pods", "-l", "app=magpie", label)
    try:
        under_load(cache, "drained machine", fill(cache, 3), lambda: cache.kubectl(
            "drain", machine, "--pod-selector", label, "--delete-emptydir-data"))
    finally:
        cache.kubectl("uncordon", machine)


def operations_under_load_keep_what_fits():
    """The load opens new connections all the time, through the Service."""
    # In zones of different sizes, the items would not fill the pods evenly.
    with small_cache(zones={"source": "none"}) as cache:
        start(cache)
        under_load(cache, "rolling update", fill(cache, 3), cache.restart)
        under_load(cache, "pod deleted by force", fill(cache, 3), lambda: cache.kubectl(
            "delete", "pod", "magpie-1", "--force", "--grace-period=0"), kills=True)
        drain_under_load(cache)
        under_load(cache, "3 to 5 pods", fill(cache, 3), lambda: cache.scale(5))
        under_load(cache, "5 to 2 pods, which the items fill to 85 %", fill(cache, 2),
                   lambda: cache.scale(2))
        cache.scale(5)
        under_load(cache, "5 full pods to 2", fill(cache, 5), lambda: cache.scale(2), fits=False)


def full_cache_with_volumes_scales_down_and_up():
    count = 2000

    def talk(command):
        """Sends the command for each session, and returns the lines of the replies."""
        script = r"""awk 'BEGIN { while (i < %d) printf "%s\r\n", i++; print "quit\r" }'"""
        return client(cache, script % (count, command) + " | nc magpie 11211").split()

    def store(value):
        tap.is_(talk(r"set session:%d 0 0 3\r\n" + value).count("STORED"), count,
                "all sessions are stored")

    pools = {"sessions": {"prefixes": ["session:"], "level": "all", "reserve": "10%"}}
    with small_cache(persistence={"enabled": True}, pools=pools) as cache:
        cache.count = 5
        start(cache)
        store("old")
        keys = int(0.7 * stats(cache)[0]["limit_maxbytes"] * 5 / ITEM_BYTES)
        client(cache, BENCH + KEYS % keys + " --requests 1")
        cache.settle()
        tap.ok(all(node["evictions"] > 0 for node in stats(cache)), "all pods are full",
               stats(cache))
        tap.is_(talk("get session:%d").count("old"), count, "five pods have all sessions")
        cache.scale(3)
        tap.is_(talk("get session:%d").count("old"), count, "three pods have all sessions",
                cache.logs())
        store("new")
        cache.scale(5)  # with the volumes of before
        tap.is_(talk("get session:%d").count("new"), count, "five pods have their last values",
                cache.logs())


def upgrade_changes_the_replicas():
    with small_cache() as cache:
        start(cache)
        for replicas in 3, 2:
            under_load(cache, "upgrade to %d replicas" % replicas, fill(cache, 3, share=0.4),
                       functools.partial(cache.install, replicas=replicas))
            keys = fill(cache, 3, share=0.1)
            sandbox.wait_for("%d copies of each item" % replicas, lambda total=keys * replicas:
                             sum(node["curr_items"] for node in stats(cache)) == total)


def persistence_is_added_as_the_error_says():
    with small_cache() as cache:
        start(cache)
        keys = fill(cache, 3, share=0.3)
        upgrade = "upgrade", "magpie", CHART, "--reuse-values", "--set", "persistence.enabled=true"
        try:
            said = cache.helm(*upgrade)
        except RuntimeError as error:
            said = str(error)
        tap.ok("ascending order from magpie-0" in said, "the chart names the steps", said)
        cache.kubectl(*re.search(r'run "kubectl -n \S+ (.*?)"', said)[1].split())
        cache.helm(*upgrade)
        for i in range(3):
            cache.kubectl("delete", "pod", "magpie-%d" % i)
            cache.wait_for_pods("magpie", 3)
        cache.settle()
        tap.ok(all("data-" + name_of(pod) in json.dumps(pod["spec"]) for pod in cache.pods()),
               "each pod has its claim")
        tap.is_(count_lost(cache, keys), 0, "no item is lost", cache.logs())


def main():
    if not os.environ.get("KUBE_CONTEXT"):
        sys.exit(__doc__)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if sandbox.is_active():
        images.load_magpie(os.path.dirname(os.environ["MAGPIED"]))
    tap.run([statefulset_survives_kill_after_rollout, deployment_survives_kill_after_rollout,
             renewed_certificate_is_served_without_restart, operations_under_load_keep_what_fits,
             full_cache_with_volumes_scales_down_and_up, upgrade_changes_the_replicas,
             persistence_is_added_as_the_error_says, one_pod_and_three_are_healthy])


if __name__ == "__main__":
    main()
