#!/usr/bin/python3
"""Checks the image's steps, the Compose files, the manifests and the chart, without containers.

t/container/install-tools installs the tools.  "make check-image check-kubernetes" runs real ones.
"""

import base64
import json
import os
import re
import socket
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
sys.path.insert(0, os.path.join(TOP, "t", "lib"))

import tap  # noqa: E402
from kube import CHART, PATIENCE, api_server, has, read, run  # noqa: E402
from server import PROGRAM, Server, program_exists, wait_until  # noqa: E402

BUILD = os.path.dirname(PROGRAM)
PATH = ":".join([BUILD, TOP + "/contrib/container", os.environ["PATH"]])
PLAIN = "contrib/kubernetes/magpie.yaml"
EVERYTHING = ("auth.enabled=true,tls.enabled=true,redis.enabled=true,persistence.enabled=true,"
              "persistence.storageClass=fast,extraArgs={--threads=2},nodeSelector.disk=ssd,"
              "podLabels.team=a,priorityClassName=high,imagePullSecrets[0].name=registry,"
              "tolerations[0].operator=Exists,service.port=11311,memoryLimit=64m,"
              "networkPolicy.enabled=true,gateway.enabled=true,"
              "metrics.serviceMonitor.enabled=true")


def build_context_is_enough_to_build():
    """Runs the build stage, without the compiler, on the files that .dockerignore admits."""
    if not has("build context", "autoreconf"):
        return
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as top:
        run("cp", "-r", "--parents", *re.findall(r"^!(.*)", read(".dockerignore"), re.M), top)
        run("./bootstrap", cwd=top)
        os.mkdir(top + "/build")
        run("../configure", "--disable-dependency-tracking", cwd=top + "/build")
        targets = re.search(r"make -j\S+ (.*)", read("contrib/container/Containerfile"))[1]
        steps = run("make", "-n", *targets.split(), cwd=top + "/build", env={"MAKEFLAGS": ""})
        tap.ok("magpie-bench" in steps, "the build context has every file that make needs")


def image_files_are_enough_to_run():
    if not has("image files", "busybox", "dpkg-query", "unshare"):
        return
    inside = ["unshare", *(["-r"] if os.geteuid() else []), "-R"]
    if subprocess.run([*inside, "/", "true"], check=False).returncode != 0:
        tap.skip("image files", "cannot change the root directory")
        return
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as top:
        run("contrib/container/rootfs", BUILD, top + "/root")
        said = run(*inside, top + "/root", "/bin/sh", "-ec", "sleep 0; install --version; "
                   "getent passwd 65532; magpied -V; magpiectl -V; magpie-bench --help",
                   env={"PATH": "/usr/bin"})
        tap.ok("magpie:x:65532" in said, "the image's programs run", said)
        os.mkdir(top + "/root/dev")
        open(top + "/root/dev/null", "w").close()
        seeds_are_awaited([*inside, top + "/root"])


def seeds_are_awaited(inside):
    """A seed that refuses connections stands for an outdated answer of DNS."""
    with socket.socket() as seed:
        seed.bind(("127.0.0.1", 0))
        env = {"PATH": "/usr/bin", "MAGPIE_JOIN": "127.0.0.1", "MAGPIE_HOST": "127.0.0.2",
               "MAGPIE_CLUSTER_PORT": str(seed.getsockname()[1])}
        with subprocess.Popen([*inside, "wait-for-seeds", "echo", "started"], env=env, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as waiter:
            tap.ok("no running node" in waiter.stdout.readline(), "a pod waits for a dead seed")
            seed.listen()
            seed.settimeout(PATIENCE)
            seed.accept()[0].close()
            tap.is_(waiter.stdout.readlines()[-1], "started\n", "and starts once it runs")


def compose_files_are_valid():
    def config(*files):
        options = [word for name in files for word in ("-f", "contrib/container/" + name)]
        return json.loads(run("docker-compose", *options, "config", "--format", "json",
                              env={"MAGPIE_FILES": "/etc/magpie"}))

    if not has("compose", "docker-compose"):
        return
    if run("docker-compose", "version", "--short").startswith("1."):
        tap.skip("compose", "Compose 1 is too old")
        return
    root = config()
    node, gateway = root["services"]["node"], root["services"]["gateway"]
    tap.is_((root["name"], node["deploy"]["replicas"], node.get("ports"), node["build"]["context"]),
            ("magpie", 3, None, os.path.realpath(TOP)), "the root's nodes can be built and scaled")
    tap.is_({(port["host_ip"], port["target"]) for port in gateway["ports"]},
            {("127.0.0.1", port) for port in (11211, 6379, 8080)}, "ports are on loopback only")
    for project in ("magpie", "staging"):
        services = json.loads(run("docker-compose", "-p", project, "config", "--format", "json"))
        tap.is_({(service["environment"]["MAGPIE_INSTALLATION"],
                  service["environment"].get("MAGPIE_CLUSTER_NAME"))
                 for service in services["services"].values()}, {(project, None)},
                project + " names its installation, and keeps the cluster_name of 0.2.0")
    for files in (["compose.yaml"], ["compose.yaml", "secure.yaml"]):
        services = config(*files)["services"]
        tap.is_({name: (service["environment"]["MAGPIE_NODE_ID"],
                        service["environment"]["MAGPIE_DATA_DIR"])
                 for name, service in services.items()},
                {name: (name, "/data") for name in ("one", "two", "three")},
                files[-1] + " keeps the ids and data of its nodes")


def plain_manifest_equals_the_chart():
    if has("plain manifest", "helm"):
        tap.ok(run("contrib/helm/render") == read(PLAIN), PLAIN + " is up to date",
               "run: contrib/helm/render > " + PLAIN)


def chart_names_each_installation() -> None:
    """Another cluster_name would split a running cluster in an upgrade."""
    if not has("installation", "helm"):
        return
    text = run("helm", "template", "shop", CHART)
    tap.ok(re.search(r"POD_NAMESPACE\n.*metadata\.namespace.*\n"
                     r".*MAGPIE_INSTALLATION, value: \$\(POD_NAMESPACE\)/shop-magpie}", text),
           "the installation is named after namespace and release", text)
    tap.ok("MAGPIE_CLUSTER_NAME" not in text, "cluster_name stays that of 0.2.0")
    text = run("helm", "template", "shop", CHART, "--set", "image.tag=0.2.0")
    tap.ok("MAGPIE_INSTALLATION" not in text, "an image without that setting does not get it")
    tap.ok("-zone" not in text, "nor does it run the scripts that it lacks")


def accepted(kubectl, manifest):
    """Returns the objects as the API server would store them, by kind and name."""
    listed = json.loads(run(*kubectl, "-n", "strict", "apply", "--dry-run=server", "-o", "json",
                            "--warnings-as-errors", "-f", "-", stdin=manifest))
    return {(item["kind"], item["metadata"]["name"]): item for item in listed["items"]}


def local(top, text):
    """Moves the paths of a pod below top."""
    return re.sub(r"(/etc/magpie|/run/magpie|/data/)", top + r"\1", text)


def start_pod(objects, pod, top, **changes):
    """Runs the command of a pod on loopback, with its files below top."""
    container = pod["containers"][0]
    for folder in ("etc/magpie", "run/magpie", "data"):
        os.makedirs(os.path.join(top, folder))
    secrets, = [volume for volume in pod["volumes"] if volume["name"] == "secrets"]
    for source in secrets["projected"]["sources"]:
        data = objects["Secret", source["secret"]["name"]]["data"]
        for item in source["secret"]["items"]:
            with open(local(top, "/etc/magpie/" + item["path"]), "wb") as file:
                file.write(base64.b64decode(data[item["key"]]))
    env = {row["name"]: local(top, row.get("value", "test")) for row in container["env"]}
    env.update(MAGPIE_HTTP="no", MAGPIE_RESP_PORT=None, PATH=PATH, **changes)
    *under, name = [local(top, word) for word in container["command"] if word != "wait-for-seeds"]
    return Server(*container["args"], env=env, under=under, program=name)


def secure_pods_serve(objects, top):
    """Runs a node, a gateway, and the script of the test pod."""
    def pod(kind, name):
        return objects[kind, name]["spec"]["template"]["spec"]

    def passes(script):
        return subprocess.run(["sh", "-ec", script], env={"PATH": PATH, "HOSTNAME": "test"},
                              capture_output=True, timeout=PATIENCE, check=False).returncode == 0

    with start_pod(objects, pod("StatefulSet", "a-magpie"), top + "/node", MAGPIE_JOIN=None,
                   MAGPIE_HOST="127.0.0.1", MAGPIE_CLUSTER="yes", MAGPIE_CLUSTER_PORT="-1",
                   POD_ZONE="northamerica-northeast1-a") as node, \
            start_pod(objects, pod("DaemonSet", "a-magpie-gateway"), top + "/gateway",
                      MAGPIE_JOIN="127.0.0.1:%d" % node.ports["CLUSTER"][0],
                      POD_ZONE="elsewhere") as gateway:
        script = objects["Pod", "a-magpie-test"]["spec"]["containers"][0]["command"][-1]
        script = local(top + "/node", script).replace("a-magpie:11311", "127.0.0.1:%d" % node.port)
        script = script.replace("a-magpie-gateway:11311", "127.0.0.1:%d" % gateway.port)
        ctl = script.split("\n")[0] + "\nctl "
        tap.ok(wait_until(lambda: passes(ctl + "gateways | grep elsewhere"), PATIENCE),
               "a secure gateway connects, and has its zone", gateway.stderr())
        tap.ok(passes(ctl + "nodes | grep rtheast1-a"), "the node has its zone")
        tap.ok(passes(script), "both pass helm test")
        tap.ok(not passes(re.sub(r"--user \S+ \S+ \S+", "", script.split("\n")[-2])),
               "the gateway requires the login")
        tap.ok(not passes(re.sub(r"--user \S+ \S+ \S+", "", script)), "and so does the node")
        with open(top + "/node/etc/magpie/password", "w") as file:
            file.write("renewed")
        tap.ok(wait_until(lambda: passes(ctl + "nodes"), PATIENCE), "it loads a renewed password")


def only_gateways_and_nodes_reach_the_cluster_port(objects):
    rules = objects["NetworkPolicy", "a-magpie"]["spec"]["ingress"]
    labels = objects["DaemonSet", "a-magpie-gateway"]["spec"]["template"]["metadata"]["labels"]
    tap.is_({(peer["podSelector"]["matchLabels"]["app"], port["protocol"]) for rule in rules
             for port in rule["ports"] if port["port"] == 21211 for peer in rule["from"]},
            {("a-magpie", "TCP"), ("a-magpie", "UDP"), (labels["app"], "TCP")},
            "only nodes and gateways reach the cluster port")
    service = objects["Service", "a-magpie-gateway"]["spec"]
    tap.is_((service["selector"], service["internalTrafficPolicy"], labels["cache_role"]),
            ({"app": labels["app"]}, "Cluster", "gateway"), "their Service can fall back")


def api_server_accepts_the_manifests():
    """The namespace warns of pods below the Pod Security Standard "restricted"."""
    if not has("manifests", "etcd", "helm", "kube-apiserver", "kubectl", "openssl"):
        return
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as top, api_server(top) as kubectl:
        run(*kubectl, "create", "-f", "-", stdin=json.dumps({
            "apiVersion": "v1", "kind": "Namespace", "metadata": {
                "name": "strict", "labels": {"pod-security.kubernetes.io/warn": "restricted"}}}))
        for name, manifest in (("plain", read(PLAIN)),
                               ("secure", run("kubectl", "kustomize", "contrib/kubernetes"))):
            spec = accepted(kubectl, manifest)["StatefulSet", "magpie"]["spec"]
            tap.is_((spec["selector"], spec["serviceName"], spec["podManagementPolicy"]),
                    ({"matchLabels": {"app": "magpie"}}, "magpie-nodes", "Parallel"),
                    "the %s manifest is valid and keeps the immutable fields of 0.1.0" % name)
        chart = run("helm", "template", "a", CHART, "--kube-version", "1.34.0", "--set",
                    EVERYTHING + ",replicaCount=1")
        monitor = re.search(r"^apiVersion: monitoring.*?(?=^---)", chart, re.M | re.S)[0]
        objects = accepted(kubectl, chart.replace(monitor, ""))  # only the operator has its schema
        wanted = re.findall(r"name: (a-magpie-\w+)(?:,|\s+) ?key: \"?([\w.]+)", monitor)
        tap.is_([key in objects["Secret", name]["data"] for name, key in wanted], [True] * 3,
                "the chart is valid, and has the secrets that its ServiceMonitor names")
        only_gateways_and_nodes_reach_the_cluster_port(objects)
        secure_pods_serve(objects, top)


def main():
    program_exists()
    tap.run([build_context_is_enough_to_build,
             image_files_are_enough_to_run, compose_files_are_valid,
             plain_manifest_equals_the_chart, chart_names_each_installation,
             api_server_accepts_the_manifests])


if __name__ == "__main__":
    main()
