#!/usr/bin/python3
"""Runs Magpie's side of doc/loki.md: the chart's values, and the command lines with gomemcache.

The nodes have less memory and flash than on the page, and timeouts allow for a busy machine.
"""

import glob
import os
import re
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

try:
    import yaml
except ImportError:
    yaml = None
import pages  # noqa: E402
import tap  # noqa: E402
from cluster import AGREE, PATIENT, Cluster  # noqa: E402
from kube import CHART, has, read, run  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402

GO_PATH = "/usr/share/gocode"
CHUNKS = 64  # 80 MB; all miss a given node with a chance of 5 in a million million
JOIN = "--join=10.0.0.1,10.0.0.2,10.0.0.3"


def chart_serves_the_addresses_of_the_page():
    if not yaml:
        tap.skip("chart", "missing: python3-yaml")
        return
    if not has("chart", "helm"):
        return
    image, ours, *theirs = pages.blocks("doc/loki.md", "yaml")
    tap.ok(all(map(yaml.safe_load, [image, *theirs])), "the values for Loki and Mimir are YAML")
    objects = list(filter(None, yaml.safe_load_all(
        run("helm", "template", "magpie", CHART, "-n", "default", "-f", "-", stdin=ours))))
    services = {"%s.default.svc:%d" % (one["metadata"]["name"], port["port"])
                for one in objects if one["kind"] == "Service" for port in one["spec"]["ports"]}
    named = set(re.findall(r"[\w.-]+\.svc:\d+", read("doc/loki.md")))
    tap.is_((len(named), named - services), (2, set()), "the chart has the page's Services")
    for kind in "StatefulSet", "DaemonSet":
        pod = next(one for one in objects if one["kind"] == kind)["spec"]["template"]["spec"]
        tap.ok("-I 5m" in " ".join(pod["containers"][0]["args"]), "the %s has the -I" % kind)


def arguments_of_lokis_chart_keep_the_chunks():
    """Option and value are one word.  The volume still has a file of memcached."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as volume:
        with open(volume + "/file", "wb") as file:
            file.write(os.urandom(1 << 20))
        args = ["-m 64", "-I 5m", "-c 1024", "-v",
                f"--extended=modern,track_sizes,ext_path={volume}/file:256M,ext_wbuf_size=16"]
        with Server(*args) as node, node.conn() as conn:
            tap.ok(wait_until(lambda: conn.set(b"chunk", os.urandom(2 << 20)) == b"STORED\r\n",
                              AGREE), "a node with Loki's arguments stores a chunk")
            node.stop()
        with Server(*args) as node, node.conn() as conn:
            tap.ok(wait_until(lambda: int(conn.stats()["curr_items"]) == 1, AGREE),
                   "and has it after a restart", node.stderr())


def options(command, own):
    return pages.localized(command, own).split()[1:]


def stores(gateway):
    with gateway.conn() as conn:
        return all(conn.set(b"ready%d" % i, b"v") == b"STORED\r\n" for i in range(30))


def chunks_are_served_while_a_node_dies(home, replicas):
    """With one replica, batches fail until the dead node has left the ring."""
    node, gateway = pages.blocks("doc/loki.md", "sh")[0].splitlines()
    node, flash = node.split(" -o ext_path=")
    flash = pages.localized(flash, {"/var/cache/magpie/flash:90g": f"{home}/{replicas}-%d:128m"})
    with Cluster(3, *options(node, {JOIN: "", "8192": 16}), "-t", 1, flash_path=flash,
                 replicas=replicas, rereplicate_after=0) as c, \
            Server(*options(gateway, {JOIN: "--join=" + c.seeds(None)}), *PATIENT) as g, \
            subprocess.Popen([home + "/chunks", f"127.0.0.1:{g.port}", f"{AGREE}s", str(CHUNKS)],
                             stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as client:
        def query():
            """Returns the hits and the failures."""
            client.stdin.write(b"\n")
            return tuple(map(int, client.stdout.readline().split()))

        tap.ok(wait_until(lambda: stores(g), AGREE), "the gateway reaches the cluster")
        c.rest()
        tap.is_(query(), (0, 0), "the first query misses")
        tap.ok(wait_until(lambda: query() == (CHUNKS, 0), AGREE), "a later one hits every chunk")
        tap.ok(c.stat("get_extstore") > 0, "some of them on flash")
        c.rest()
        dead = c.node(0).cluster()["self"]
        c.kill(0)
        if replicas == 1:
            c.agree()
            tap.ok(query()[1] > 0, "without a replica, batches fail")
            tap.is_(c.node(1).ctl("forget", dead)[0], 0, "the node is forgotten")
            tap.ok(wait_until(lambda: query() == (CHUNKS, 0), AGREE), "then all chunks hit again")
        else:
            hits, failures = query()
            tap.is_(failures, 0, "with replicas, no request fails")
            # A node evicts or misses a few chunks if the disk is busy.
            tap.between(hits, CHUNKS * 7 // 8, CHUNKS, "and the dead node's chunks hit")


def third_read_of_a_chunk_stays_in_its_zone():
    """The gateway's zone has no node, so every read asks a primary in another zone."""
    def crossed(conn):
        stats = conn.stats(b"cluster")
        return int(stats["cross_zone_bytes_in"]) + int(stats["cross_zone_bytes_out"])

    size, keys, rounds = 50000, [b"chunk%d" % i for i in range(30)], []
    with Cluster(1, zone="east") as c, \
            Server("--gateway", "--zone=west", "-t", 1, "--join=" + c.seeds(None), *PATIENT) as g, \
            g.conn() as conn:
        assert wait_until(lambda: stores(g), AGREE)
        for key in keys:
            conn.set(key, os.urandom(size))
        for _ in range(3):
            before = crossed(conn)
            for key in keys:
                conn.ask(b"gets %s\r\n" % key, b"END\r\n")
            rounds.append(round((crossed(conn) - before) / (size * len(keys))))
    tap.is_(rounds, [1, 1, 0], "a chunk crosses zones in its first two reads only")


def figures_are_those_of_the_benchmark():
    manual = "".join(map(read, glob.glob(pages.TOP + "/doc/*.md")))
    plain, conditional = re.search(r"between zones .* 20 to 100 KB \| (\S+) \| (\S+) \|",
                                   manual).groups()
    page = " ".join(read("doc/loki.md").split())
    tap.ok(conditional + " bytes crossed" in page and plain + " bytes would" in page,
           "the page quotes the measured traffic between zones")


def gomemcache_is_served():
    if not os.path.isdir(GO_PATH + "/src/github.com/bradfitz/gomemcache"):
        tap.skip("chunks", "missing: gomemcache")
    elif has("chunks", "go"):
        with tempfile.TemporaryDirectory(prefix="magpie-t-") as home:
            run("go", "build", "-o", home + "/chunks", "t/integration/cluster/clients/chunks.go",
                env={"GOPATH": GO_PATH, "GO111MODULE": "off", "GOFLAGS": "",
                     "GOCACHE": home + "/go"})
            for replicas in 1, 2:
                tap.guarded(chunks_are_served_while_a_node_dies, home, replicas)


if __name__ == "__main__":
    program_exists()
    tap.run([chart_serves_the_addresses_of_the_page, arguments_of_lokis_chart_keep_the_chunks,
             third_read_of_a_chunk_stays_in_its_zone, figures_are_those_of_the_benchmark,
             gomemcache_is_served])
