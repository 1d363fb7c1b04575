#!/usr/bin/python3
"""Measures what the events of Kubernetes cost a full cache.  doc/containers.md has the results.

usage: make bench-kubernetes [BENCH_ONLY="EVENT... SETUP..."]

BENCH_ONLY selects among the keys of EVENTS and SETUPS; the page is then left alone.  The setups run
side by side in sandbox.py.  MAGPIED and MEMCACHED name the programs.

Cache: three pods with 32 MiB for items each.  They are filled before each event, and hold 43,000 to
53,000 of the 70,000 keys.  Values have 2,000 bytes and do not compress.

Load: on each machine, pymemcache reads up to 50 keys a second from a Zipf distribution, verifies
the values and stores the missing ones.  It does not retry, and its timeouts are 0.5 s to connect
and 1 s to read.  It keeps one connection to the Service, but connects to a gateway for each read.
For memcached it shards the keys, and tries a dead server again after 1 s.

Items lost: keys that were readable before, and missed during or after the event.  One normal
eviction is subtracted for each new key.

Misses and failures count until 20 s after all pods are ready and in sync.  The reference is the
misses that the same reads would have had with the keys from before.
"""

import json
import os
import sys
import time
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

sys.dont_write_bytecode = True
sys.path += [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "bench")]

import images  # noqa: E402
import look_aside  # noqa: E402
import page  # noqa: E402
import sandbox  # noqa: E402
from installation import Installation, name_of  # noqa: E402
from kube import TOP  # noqa: E402

MEMORY_MIB, LARGER_MIB = 32, 36
AFTERMATH_SECONDS = 20
GATEWAY = "magpie-gateway"
MEMCACHED_IMAGE = "memcached:test"


class Cache(Installation):
    """Runs on the machines that have its label, so that a drain disturbs no other setup."""

    def __init__(self, **values):
        super().__init__(images.MAGPIE, memoryLimit="%dMi" % MEMORY_MIB, **values)
        self.values.update(nodeSelector={self.namespace: "yes"},
                           resources={"limits": {"memory": "400Mi"}})
        self.servers, self.removed = [], []

    def allow(self, answer, *machines):
        self.kubectl("label", "--overwrite", "nodes", *machines, self.namespace + "=" + answer)

    def address(self, service):
        return self.get("service/" + service)["spec"]["clusterIP"], 11211

    def install(self, **changes):
        super().install(**changes)
        self.servers = [self.address(self.app)]

    def scale(self, count):
        if "persistence" in self.values:
            self.removed = ["%s-%d" % (self.app, number) for number in range(count, self.count)]
        super().scale(count)

    def is_in_sync(self):
        """A full cache with volumes keeps the places of removed pods: forgets them first."""
        while self.removed:
            self.kubectl("exec", self.workload, "--", "magpiectl", "forget", self.removed[-1])
            self.removed.pop()
        return super().is_in_sync()

    def evict(self, pod):
        path = "/api/v1/namespaces/%s/pods/%s/eviction" % (self.namespace, name_of(pod))
        eviction = {"apiVersion": "policy/v1", "kind": "Eviction",
                    "metadata": {"name": name_of(pod)}}
        sandbox.wait_for("the disruption budget", lambda: self.kubectl(
            "create", "--raw", path, "-f", "-", stdin=json.dumps(eviction)))

    def drain(self, machine):
        """Does what "kubectl drain" and "kubectl uncordon" do."""
        def remaining():
            return [pod for pod in self.pods() if pod["spec"].get("nodeName") == machine]
        self.allow("no", machine)
        for pod in remaining():
            self.evict(pod)
        sandbox.wait_for("an empty machine", lambda: not remaining())
        self.allow("yes", machine)


class Memcached(Cache):
    """Has a Service for each pod, so that the clients need not wait for DNS."""

    app = "memcached"

    def is_in_sync(self):
        return True

    def install(self, **changes):
        self.values.update(changes)
        megabytes = self.values["memoryLimit"].removesuffix("Mi")
        names = ["%s-%d" % (self.app, number) for number in range(self.count)]
        labels = {"app": self.app}
        container = {"name": self.app, "image": MEMCACHED_IMAGE, "args": ["-m", megabytes],
                     "readinessProbe": {"tcpSocket": {"port": 11211}, "periodSeconds": 2}}
        template = {"metadata": {"labels": labels}, "spec": {
            "containers": [container], "nodeSelector": self.values["nodeSelector"]}}

        def manifest(version, kind, name, **spec):
            return {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec}
        self.servers = self.servers[:self.count]
        self.apply(
            manifest("apps/v1", "StatefulSet", self.app, selector={"matchLabels": labels},
                     replicas=self.count, template=template),
            manifest("policy/v1", "PodDisruptionBudget", self.app,
                     selector={"matchLabels": labels}, maxUnavailable=1),
            *(manifest("v1", "Service", name, ports=[{"port": 11211}],
                       selector={"statefulset.kubernetes.io/pod-name": name}) for name in names))
        self.settle()
        self.servers = [self.address(name) for name in names]


def drain_all(cache):
    for machine in sandbox.MACHINES:
        cache.drain(machine)


def delete_gateway(cache):
    cache.kubectl("delete", "pod", name_of(cache.pods(GATEWAY)[0]))


SETUPS = {
    "deployment": ("Deployment", lambda: Cache(workload="Deployment")),
    "statefulset": ("StatefulSet", Cache),
    "volumes": ("StatefulSet with volumes", lambda: Cache(persistence={"enabled": True})),
    "memcached": ("memcached", Memcached),
}

# The title, the pods at the start, and the action.  The order matters: four larger pods would hold
# all keys, and drains leave the zones uneven.
EVENTS = {
    "nothing": ("no event", 3, lambda cache: time.sleep(AFTERMATH_SECONDS)),
    "kill": ("a pod is killed", 3, lambda cache: cache.kill(cache.pods()[0])),
    "rollout": ("rollout", 3, Cache.restart),
    "up": ("from 3 to 4 pods", 3, lambda cache: cache.scale(4)),
    "down": ("from 4 to 3 pods", 4, lambda cache: cache.scale(3)),
    "memory": ("memory from %d to %d MiB" % (MEMORY_MIB, LARGER_MIB), 3,
               lambda cache: cache.install(memoryLimit="%dMi" % LARGER_MIB)),
    "drain": ("each machine is drained in turn", 3, drain_all),
    "gateway-delete": ("a gateway is deleted", 3, delete_gateway),
    "gateway-kill": ("a gateway is killed", 3, lambda cache: cache.kill(cache.pods(GATEWAY)[0])),
}


def measure(cache, event):
    """Returns the cell of the table, and the counts behind it."""
    _, count, action = EVENTS[event]
    gateways = []
    if cache.count != count:
        cache.scale(count)
    if event.startswith("gateway"):
        if isinstance(cache, Memcached):
            return "-", "no gateways"
        cache.install(gateway={"enabled": True})
        cache.wait_for_pods(GATEWAY, len(sandbox.MACHINES))
        gateways = [cache.address(GATEWAY)]
    look_aside.warm_up(cache.servers)
    before, began = look_aside.readable_keys(cache.servers), time.monotonic()
    with look_aside.Load(lambda: gateways or cache.servers, reconnects=bool(gateways)) as load:
        action(cache)
        cache.settle()
        seconds = time.monotonic() - began
        time.sleep(AFTERMATH_SECONDS)
    after = look_aside.readable_keys(cache.servers)

    # A key that missed was gone, even if the client has stored it again.
    gone = len(before - (after - set(load.missed)))
    # In a full cache, each new key evicts another one without any event.
    added = len(after - before)
    usual_misses = sum(key not in before for key in load.answered)
    cell = "%.1f %% / %.2f / %d" % (100 * max(0, gone - added) / len(before),
                                    len(load.missed) / usual_misses, len(load.failures))
    if gateways and load.failures:
        cell += " in %.1f s" % max(load.failing_seconds.values())
    return cell, ("%.0f s; keys: %d before, %d after, %d gone, %d added; %d misses in %d reads; "
                  "pods on %s; first failures: %s" % (
                      seconds, len(before), len(after), gone, added, len(load.missed),
                      len(load.answered), " ".join(pod["spec"]["nodeName"] for pod in cache.pods()),
                      load.failures[:6]))


def column(setup, events):
    """Returns the cells of one setup."""
    sandbox.enter_network("m1")
    cells = []
    with SETUPS[setup][1]() as cache:
        print("%s: namespace %s" % (setup, cache.namespace), flush=True)
        cache.allow("yes", *sandbox.MACHINES)
        cache.install()
        sandbox.wait_for("the Services", lambda: all(map(look_aside.accepts, cache.servers)))
        for event in events:
            try:
                cell, counts = measure(cache, event)
            except Exception as error:
                print("%s, %s: %r\n%s" % (setup, event, error, cache.logs()), file=sys.stderr)
                raise
            print("%s %s, %s: %s (%s)" % (time.strftime("%T"), setup, event, cell, counts),
                  flush=True)
            cells.append(cell)
    return cells


def main():
    only = set(os.environ.get("BENCH_ONLY", "").split())
    if not sandbox.is_active() or not only <= {*EVENTS, *SETUPS}:
        sys.exit("%s\nEvents: %s\nSetups: %s" % (__doc__, " ".join(EVENTS), " ".join(SETUPS)))
    events, setups = ([name for name in names if name in only] or list(names)
                      for names in (EVENTS, SETUPS))
    images.load_magpie(os.path.dirname(os.environ["MAGPIED"]))
    if "memcached" in setups:
        images.load_program(MEMCACHED_IMAGE, os.environ.get("MEMCACHED") or "memcached")
    with ProcessPoolExecutor(len(setups)) as pool:
        columns = list(pool.map(column, setups, [events] * len(setups)))
    lines = page.table(["event", *(SETUPS[setup][0] for setup in setups)],
                       list(zip((EVENTS[event][0] for event in events), *columns, strict=True)))
    print("\nitems lost / misses relative to before / failed requests\n", *lines, sep="\n")
    if not only:
        page.write(TOP + "/doc/containers.md", {"kubernetes": lines})


if __name__ == "__main__":
    main()
