#!/usr/bin/python3
"""Each value of the Helm chart has an effect, sizes follow the memory, and releases upgrade.

Helm renders the chart and installs it into an API server; no pod runs.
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

try:
    import yaml
except ImportError:
    yaml = None
import tap  # noqa: E402
from cgroup import container  # noqa: E402
from kube import CHART, PATIENCE, SHORT_GO_RUN, TOP, api_server, has, read, run  # noqa: E402
from releases import since  # noqa: E402
from server import Server, program_exists  # noqa: E402

RELEASED = "5a675a3"  # version 0.2.0, the first with a chart
RULES = "contrib/monitoring/magpie.rules.yml"
DASHBOARD = "contrib/monitoring/grafana.json"
CONTAINER = {"name": "extra", "image": "{{ .Release.Name }}"}
HOOK = {"exec": {"command": ["true"]}}
RELABEL = [{"action": "labeldrop", "regex": "endpoint"}]

# Samples for the values that need more than the right type.
SAMPLES = {
    "affinity": {"podAffinity": {}},
    "architecture": "standalone",
    "backup.resources": {"limits": {"cpu": 2}},
    "backup.schedule": "@hourly",
    "containerSecurityContext": {"enabled": True, "runAsGroup": 7},
    "dnsConfig": {"options": [{"name": "ndots", "value": "2"}]},
    "dnsPolicy": "Default",
    "enabled": False,
    "extraArgs": ["-c", 2000],
    "extraDeploy": [{"apiVersion": "v1", "kind": "ConfigMap",
                     "metadata": {"name": "{{ .Release.Name }}"}}],
    "extraEnvVars": [{"name": "MAGPIE_THREADS", "value": "2"}],
    "extraVolumeMounts": [{"name": "extra", "mountPath": "/extra"}],
    "extraVolumes": [{"name": "extra", "emptyDir": {}}],
    "flash.size": "20Gi",
    "gateway.affinity": {"podAffinity": {}},
    "gateway.memoryLimit": "64Mi",
    "gateway.resources": {"limits": {"cpu": 2}},
    "gateway.tolerations": [{"key": "a", "operator": "Exists"}],
    "hostAliases": [{"ip": "192.0.2.1", "hostnames": ["example"]}],
    "image.digest": "sha256:" + "0" * 64,
    "image.pullPolicy": "Always",
    "initContainers": [{**CONTAINER, "name": "first"}],
    "lifecycleHooks.postStart": HOOK,
    "lifecycleHooks.preStop": HOOK,
    "livenessProbe.enabled": False,
    "livenessProbe.successThreshold": 1,
    "memoryLimit": "1G",
    "metrics.dashboard.namespace": "kube-public",
    "metrics.enabled": False,
    "metrics.prometheusRule.rules": [{"alert": "Own", "expr": "vector(1)"}],
    "metrics.serviceMonitor.interval": "7s",
    "metrics.serviceMonitor.metricRelabelings": RELABEL,
    "metrics.serviceMonitor.relabelings": RELABEL,
    "metrics.serviceMonitor.scrapeTimeout": "7s",
    "networkPolicy.from": [{"podSelector": {"matchLabels": {"app": "shop"}}}],
    "networkPolicy.gateways": [{"podSelector": {"matchLabels": {"app": "shop"}}}],
    "networkPolicy.regions": [{"ipBlock": {"cidr": "192.0.2.0/24"}}],
    "pdb.create": False,
    "persistence.accessModes": ["ReadWriteOncePod"],
    "persistence.selector": {"matchLabels": {"a": "b"}},
    "persistence.size": "8Gi",
    "persistentVolumeClaimRetentionPolicy.whenDeleted": "Delete",
    "persistentVolumeClaimRetentionPolicy.whenScaled": "Delete",
    "podAntiAffinityPreset": "hard",
    "podSecurityContext": {"enabled": False},
    "pools": {"a": {"prefixes": ["a:"]}},
    "readinessProbe.enabled": False,
    "regionGateway.resources": {"limits": {"cpu": 2}},
    "regionGateway.service.externalTrafficPolicy": "Local",
    "regionGateway.service.loadBalancerIP": "192.0.2.1",
    "regionGateway.service.loadBalancerSourceRanges": ["192.0.2.0/24"],
    "regionGateway.service.nodePort": 30012,
    "regionGateway.service.type": "NodePort",
    "regions": {"us": "us.example.com:11211"},
    "replicas": 3,
    "resources": {"limits": {"cpu": 2}},
    "service.clusterIP": "None",
    "service.externalTrafficPolicy": "Local",
    "service.extraPorts": [{"name": "extra", "port": 9150}],
    "service.loadBalancerIP": "192.0.2.1",
    "service.loadBalancerSourceRanges": ["192.0.2.0/24"],
    "service.nodePorts.memcached": 30011,
    "service.sessionAffinity": "ClientIP",
    "service.sessionAffinityConfig": {"clientIP": {"timeoutSeconds": 7}},
    "service.type": "NodePort",
    "sidecars": [CONTAINER],
    "startupProbe.successThreshold": 1,
    "strict": False,
    "tolerations": [{"operator": "Exists"}],
    "topologySpreadConstraints": [{"topologyKey": "zone", "maxSkew": 1,
                                   "whenUnsatisfiable": "DoNotSchedule"}],
    "updateStrategy.type": "OnDelete",
    "workload": "Deployment",
    "zones.source": "none",
}
REGION = "region=eu,regionSecret=mine,auth.enabled=true,pools.default.regions=deletes"
# The values that a value needs, by a pattern of its name.  The first match applies.
NEEDS = [
    (r"region", REGION + ",regionGateway.service.type=LoadBalancer"),
    (r"networkPolicy\.regions", REGION + ",networkPolicy.enabled=true"),
    (r"(auth|redis|tls|persistence|startupProbe|metrics\.\w+)\.(?!enabled)", r"\1.enabled=true"),
    (r"(flash|gateway|networkPolicy)\.(?!enabled)", r"\1.enabled=true"),
    (r"backup\.enabled", "backup.existingClaim=mine"),
    (r"backup\.", "backup.enabled=true,backup.existingClaim=mine"),
    (r"clusterDomain", "tls.enabled=true"),
    (r"extraVolumeMounts", "extraVolumes[0].name=extra"),
    (r"global\..*torageClass", "persistence.enabled=true"),
    (r"service\.(load|node|external)", "service.type=LoadBalancer"),
    (r"service\.sessionAffinityConfig", "service.sessionAffinity=ClientIP"),
    (r"serviceAccount\.annotations", "serviceAccount.create=true"),
    (r"strict", "memoryLimit=1399Mi"),
]
CHECKS = {"architecture", "enabled", "strict"}  # these decide whether other values are refused


def helm(*args, stdin=None):
    """Returns whether Helm succeeds, and its output or error."""
    done = subprocess.run(["helm", *args], input=stdin, cwd=TOP, check=False, capture_output=True,
                          text=True, timeout=PATIENCE, env={**os.environ, **SHORT_GO_RUN})
    return done.returncode == 0, done.stderr if done.returncode else done.stdout


def objects_in(text):
    """Returns the first object of each kind."""
    found = yaml.load_all(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader))
    return {item["kind"]: item for item in reversed(list(found)) if item}


def render(values):
    return objects_in(run("helm", "template", "a", CHART, "--set", values))


def pod_of(objects):
    return objects["StatefulSet"]["spec"]["template"]["spec"]


def variables(pod):
    return {row["name"]: row.get("value") for row in pod["containers"][0]["env"]}


def leaves(schema, definitions, path=()):
    """Yields the name and schema of each value that has no fixed members."""
    schema = definitions[schema["$ref"].split("/")[-1]] if "$ref" in schema else schema
    if "properties" not in schema:
        yield ".".join(path), schema
    for name, member in schema.get("properties", {}).items():
        yield from leaves(member, definitions, (*path, name))


def sample_for(name, schema):
    """Returns the values in which only this one is set."""
    kind = schema.get("type")
    by_type = {"boolean": True, "integer": 77, "string": "sample", "object": {"sample": "yes"},
               "array": ["sample"]}
    kind = kind[0] if isinstance(kind, list) else kind
    value = SAMPLES[name] if name in SAMPLES else by_type[kind]
    for key in reversed(name.split(".")):
        value = {key: value}
    return value


def without_chance(text):
    """Replaces generated secrets; a certificate by the names in it."""
    def names(found):
        return run("sh", "-c", "base64 -d | openssl x509 -noout -ext subjectAltName",
                   stdin=found[1])
    text = re.sub(r"(?m)^  tls\.crt: (.*)", names, text)
    return re.sub(r'(?m)^(  (ca\.crt|tls\.key|cluster\.keys):.*|  "\w+": "[\w+/]{43}=")$', "", text)


def every_value_has_an_effect(kubectl):
    """The API server also checks each result, except the objects of the Prometheus Operator."""
    schema = json.loads(read(CHART + "/values.schema.json"))
    values = dict(leaves(schema, schema["definitions"]))
    tap.is_(set(SAMPLES) - set(values), set(), "each sample is for a value")
    before, idle, documents = {}, [], {}
    for name, member in values.items():
        needs = next((found.expand(wanted) for pattern, wanted in NEEDS
                      for found in [re.match(pattern, name)] if found), "")
        command = ["template", "a", CHART, "--kube-version", "1.34.0", "--set", needs]
        if needs not in before:
            before[needs] = [helm(*command) for _ in range(2)]
            if len({without_chance(text) for _, text in before[needs]}) != 1:
                raise ValueError("two renderings differ with " + needs)
        command[-1] = re.sub(rf"(?<![\w.]){re.escape(name)}=\w+,?", "", needs)  # --set would win
        works, text = helm(*command, "-f", "-", stdin=json.dumps(sample_for(name, member)))
        worked, was = before[needs][0]
        if (works != worked) != (name in CHECKS) or without_chance(text) == without_chance(was):
            idle.append((name, "" if works else text))
        if works:
            documents.update(dict.fromkeys(text.split("\n---\n")))
    tap.is_(idle, [], "each of %d values changes the objects" % len(values))
    text = "\n---\n".join(one for one in documents if "monitoring.coreos.com" not in one)
    tap.ok(run(*kubectl, "create", "--dry-run=server", "--validate=strict", "-f", "-", stdin=text),
           "and the API server accepts them")
    words = set(re.findall(r"\w+", read(CHART + "/values.yaml")))
    tap.is_([name for name in values if not set(name.split(".")) <= words], [],
            "values.yaml names each of them")


def values_of_other_charts_mean_the_same():
    objects = render("commonLabels.team=x,commonAnnotations.note=y,nameOverride=cache,"
                     "serviceAccount.create=true,pdb.minAvailable=0,auth.enabled=true,"
                     "networkPolicy.enabled=true,persistence.enabled=true,"
                     "metrics.serviceMonitor.enabled=true,metrics.prometheusRule.enabled=true")
    spec = objects["StatefulSet"]["spec"]
    tap.is_({(item["metadata"]["labels"]["team"], item["metadata"]["annotations"]["note"])
             for item in (*objects.values(), spec["template"])}, {("x", "y")},
            "all %d kinds of objects, and the pods, have the common labels" % len(objects))
    tap.is_((spec["selector"], spec["volumeClaimTemplates"][0]["metadata"]),
            ({"matchLabels": {"app": "a-cache"}}, {"name": "data"}), "but no immutable field has")
    tap.is_((objects["ServiceAccount"]["metadata"]["name"], pod_of(objects)["serviceAccountName"]),
            ("a-cache", "a-cache"), "the pods use the created account")
    tap.is_(objects["PodDisruptionBudget"]["spec"],
            {"minAvailable": 0, "selector": spec["selector"]},
            "minAvailable replaces maxUnavailable, even if it is 0")
    for values, image in (("image.registry=a.example", "a.example/magpie"),
                          ("image.registry=a.example,global.imageRegistry=b:5000", "b:5000/magpie"),
                          ("image.repository=a.example/m,global.imageRegistry=b", "a.example/m")):
        tap.is_(pod_of(render(values + ",image.tag=x"))["containers"][0]["image"], image + ":x",
                values)


def replicas_reach_the_nodes():
    for values, wanted in (("replicas=3", ["3"]), ("replicas=1,replicaCount=0", ["1"]),
                           ("replicas=2", []), ("replicas=null", [])):  # as with --reuse-values
        env = pod_of(render(values))["containers"][0]["env"]
        tap.is_([row["value"] for row in env if row["name"] == "MAGPIE_REPLICAS"], wanted, values)


def values_that_cannot_work_are_refused():
    for values, word in (
            ("replicas=5", "exceeds replicaCount"),  # the number of pods in other charts
            ("replicas=3,extraArgs={--replicas=2}", "only once"),
            ("auth.username=a;b", "username"),  # it stands in a shell command
            ("workload=Deployment,persistence.enabled=true", "no claims"),
            ("workload=Deployment,flash.enabled=true", "flash.emptyDir"),
            ("workload=Deployment,image.tag=0.3.0", "newer than 0.3.0"),
            ("workload=Deployment,updateStrategy.type=OnDelete", "updateStrategy"),
            ("backup.enabled=true", "backup.existingClaim"),
            ("auth.password=secret", "auth.enabled"),
            ("pdb.minAvailable=2,pdb.maxUnavailable=2", "only one"),
            ("resources.limits=null", "resources.limits.memory"),
            ("memoryLimit=2Gi", "below resources.limits.memory"),
            ("extraArgs={-m,2048}", "below resources.limits.memory"),
            ("resources.limits.memory=1400M,memoryLimit=1350Mi", "(1335Mi)"),
            ("resources.limits.memory=1400m", "written Mi"),  # 1.4 bytes
            ("resources.limits.memory=2GB", "not a Kubernetes quantity"),
            ("resources.limits.memory=160Mi,memoryLimit=155Mi", "killed when it is full"),
            ("persistence.enabled=true,persistence.size=5Gi,resources.limits.memory=16Gi",
             "49352Mi"),
            ("persistence.enabled=true,persistence.size=4400M", "4400Mi"),
            ("gateway.enabled=true,gateway.memoryLimit=200Mi", "gateway.memoryLimit (200Mi)"),
            ("gateway.enabled=true,image.tag=0.2.0", "newer than 0.2.0"),
            ("flash.enabled=true,image.tag=0.2.0", "newer than 0.2.0"),
            ("flash.enabled=true,flash.size=10Mi", "from 16Mi to 16Ti"),
            ("flash.enabled=true,terminationGracePeriodSeconds=135,extraArgs={--drain-timeout=1m}",
             "at least 155"),
            ("terminationGracePeriodSeconds=10", "killed while it stops"),
            ("terminationGracePeriodSeconds=99,extraArgs={--drain-timeout=1m}", "at least 135"),
            ("auth.enabled=true,metrics.serviceMonitor.enabled=true,"
             "metrics.serviceMonitor.namespace=other", "Secrets")):
        works, text = helm("template", CHART, "--set", values)
        tap.ok(not works and word in text, values + " is refused", text[:500])


def notes_of(values):
    """Returns the notes of an installation, which "helm template" would leave out."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as top:
        chart = shutil.copytree(os.path.join(TOP, CHART), top + "/magpie",
                                copy_function=shutil.copyfile)
        os.chmod(chart + "/templates", 0o700)
        with open(chart + "/templates/notes.yaml", "w") as file:
            file.write('notes: {{ include "magpie/templates/NOTES.txt" . | toJson }}')
        text = run("helm", "template", "a", chart, "-s", "templates/notes.yaml", "--set", values)
    return yaml.safe_load(text)["notes"]


def warnings(values):
    return re.findall(r"WARNING: (.*)", notes_of(values))


def notes_advise_only_where_it_applies():
    monitor, keys = "metrics.serviceMonitor.enabled=true", "clusterKeys.existingSecret=keys"
    for advice, *values in (
            ("workload=Deployment", "", "workload=Deployment", "persistence.enabled=true",
             "flash.enabled=true"),
            ("metrics.enabled=false", monitor, monitor + ",metrics.enabled=false", ""),
            ("cluster_encrypt=require", keys + ",extraArgs={--cluster-encrypt=accept}", keys)):
        tap.is_([one for one in values if advice in notes_of(one)], values[:1], advice)


def harmless_values_only_warn():
    """Version 0.2.0 installed a working cache with them."""
    for values, word in (("tls.existingSecret=mine", "tls.enabled"),
                         ("podLabels.app=mine", "podLabels.app"),
                         ("resources.limits.memory=128Mi,memoryLimit=96Mi", "158Mi")):
        tap.is_([word in line for line in warnings(values)], [True], values + " warns")


def chart_and_magpied_need_the_same_memory():
    """Both name the limit that is needed, or neither does."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
        if subprocess.run([*container(folder, 1, 0), "true"], stderr=subprocess.DEVNULL,
                          check=False).returncode:
            tap.skip("the memory that magpied needs", "no mount namespaces")
            return
        for limit, items, more, *args in (
                (160, "155m", ""), (162, "100m", ""), (163, "100m", ""), (1179, "1000m", ""),
                (1180, "1000m", ""), (40, "10m", ""), (40, "11m", ""), (160, "auto", ""),
                (180, "100m", "persistence.enabled=true", "--data-dir", folder + "/data"),
                (170, "100m", "flash.enabled=true", "--flash-path", folder + "/flash:64m"),
                (200, "100m", "extraArgs={-I40m}", "-I40m")):
            values = "strict=false,resources.limits.memory=%dMi,memoryLimit=%s," % (limit, items)
            with Server("-m", items, "--cluster", "--cluster-port=-1", *args,
                        under=container(folder, limit, 0)) as node:
                node.stop()
                needs = re.findall(r"need up to (\d+) MiB", node.stderr())
            tap.is_(re.findall(r"memory to (\d+)Mi", " ".join(warnings(values + more))), needs,
                    "%s in %dMi %s: %s" % (items, limit, more, needs or "enough"))


def sizes_follow_the_memory():
    """A pod that stops before the previous one has copied from it loses the last replicas."""
    large = "resources.limits.memory=16Gi"
    for values, volume, drain, grace in (
            ("", "5Gi", None, 475),  # the volume of 0.2.0
            ("resources.limits.memory=200Mi", "5Gi", None, 135),
            (large, "49Gi", None, 1215),
            ("resources.limits.memory=16G", "45Gi", None, 1215),
            ("resources.limits.memory=16e9", "45Gi", None, 1215),
            ("resources.limits.memory=17179869184", "49Gi", None, 1215),
            (large + ",memoryLimit=1.5Gi", "7Gi", None, 687),
            (large + ",extraArgs={-m,2048}", "9Gi", None, 911),
            (large + ",extraArgs={-m1g,--memory-limit=2g}", "9Gi", None, 911),  # the last counts
            (large + ",extraEnvVars[0].name=MAGPIE_MEMORY_LIMIT,extraEnvVars[0].value=2g",
             "9Gi", None, 911),
            (large + ",image.tag=0.3.0", "49Gi", "2688s", 5391),  # has no "auto"
            (large + ",extraArgs={--resync-rate=auto,--drain-timeout=auto}", "49Gi", None, 1215),
            (large + ",extraArgs={--resync-rate,1g}", "49Gi", None, 351),
            ("resources.limits=null,memoryLimit=1t", "4097Gi", None, 1215),
            ("terminationGracePeriodSeconds=135", "5Gi", "60s", 135),
            ("extraArgs={--drain-timeout=10m}", "5Gi", None, 1215)):
        objects = render("persistence.enabled=true," + values)
        claim, = objects["StatefulSet"]["spec"]["volumeClaimTemplates"]
        pod = pod_of(objects)
        tap.is_((claim["spec"]["resources"]["requests"]["storage"],
                 variables(pod).get("MAGPIE_DRAIN_TIMEOUT"), pod["terminationGracePeriodSeconds"]),
                (volume, drain, grace), values or "the defaults")


def runtime_directory_outlives_each_container():
    objects = render("gateway.enabled=true")
    for kind in ("StatefulSet", "DaemonSet"):
        pod = objects[kind]["spec"]["template"]["spec"]
        mounts = {row["mountPath"]: row["name"] for row in pod["containers"][0]["volumeMounts"]}
        name = mounts[variables(pod)["RUNTIME_DIRECTORY"]]
        tap.ok({"name": name, "emptyDir": {"medium": "Memory"}} in pod["volumes"], kind)


def flash_has_a_volume_of_its_own():
    """Loki's chart gives its chunk cache these arguments, and 1.2 times -m as its limit."""
    loki = "resources.limits.memory=9830Mi,extraArgs={-m,8192,-I,5m,-c,16384},flash.size=10G"
    for values, volumes, file, grace in (
            ("", {"flash": "11Gi"}, 10137, 1129),
            ("persistence.enabled=true,flash.size=100Gi", {"data": "5Gi", "flash": "100Gi"},
             92160, 1235),
            (loki, {"flash": "10G"}, 8582, 1235)):
        objects = render("flash.enabled=true,gateway.enabled=true," + values)
        pod = pod_of(objects)
        claims = {claim["metadata"]["name"]: claim["spec"]["resources"]["requests"]["storage"]
                  for claim in objects["StatefulSet"]["spec"]["volumeClaimTemplates"]}
        mounts = {row["mountPath"]: row["name"] for row in pod["containers"][0]["volumeMounts"]}
        tap.is_((claims, mounts["/flash"], variables(pod)["MAGPIE_FLASH_PATH"],
                 pod["terminationGracePeriodSeconds"]),
                (volumes, "flash", "/flash/values:%dm" % file, grace), values or "defaults")
    tap.ok({"name": mounts[variables(pod)["RUNTIME_DIRECTORY"]], "emptyDir": {"medium": "Memory"}}
           in pod["volumes"], "the live map is in memory that outlives the container")
    tap.ok("flash" not in json.dumps(objects["DaemonSet"]).lower(), "gateways have no flash")
    tap.is_(warnings("flash.enabled=true," + loki), [], "Loki's memory limit is enough")


def flash_needs_no_claim():
    for kind in "StatefulSet", "Deployment":
        spec = render("flash.enabled=true,flash.emptyDir=true,workload=" + kind)[kind]["spec"]
        pod = spec["template"]["spec"]
        tap.is_((spec.get("volumeClaimTemplates"), pod["containers"][0]["resources"]["requests"],
                 [row["emptyDir"] for row in pod["volumes"] if row["name"] == "flash"]),
                (None, {"cpu": "100m", "ephemeral-storage": "11Gi"}, [{"sizeLimit": "11Gi"}]), kind)


def readiness_awaits_the_copies_if_the_image_can():
    probe = pod_of(render("image.tag=any"))["containers"][0]["readinessProbe"]["httpGet"]
    tap.is_((probe["path"], probe["httpHeaders"]),
            ("/health", [{"name": "Prefer", "value": "ready"}]), "a probe that every release takes")


def policy_admits_the_named_clients_and_the_own_jobs():
    text = run("helm", "template", "a", CHART, "--set", "networkPolicy.enabled=true,"
               "networkPolicy.from[0].podSelector.matchLabels.app=shop,gateway.enabled=true,"
               "backup.enabled=true,backup.existingClaim=mine")
    objects = objects_in(text)
    jobs = objects["Pod"], objects["CronJob"]["spec"]["jobTemplate"]["spec"]["template"]
    rules = [rule for one in yaml.safe_load_all(text) if one and one["kind"] == "NetworkPolicy"
             for rule in one["spec"]["ingress"] if {"port": 11211} in rule["ports"]]
    for app in "shop", *(job["metadata"]["labels"]["app"] for job in jobs):
        tap.is_([json.dumps(app) in json.dumps(rule["from"]) for rule in rules], [True, True],
                "nodes and gateways admit " + app)


def dashboard_is_that_of_contrib():
    shipped = render("metrics.dashboard.enabled=true")["ConfigMap"]["data"]["magpie.json"]
    tap.ok(shipped == read(DASHBOARD), "the chart has the same dashboard",
           "run: cp %s %s/files" % (DASHBOARD, CHART))


def alerts_select_the_pods_of_a_deployment():
    for name, pod, matches in (("a", "a-5d8f7c9b64-x7k2q", True), ("a", "a-gateway-x7k2q", False),
                               ("a", "a-b-5d8f7c9b64-x7k2q", False),  # of another release
                               ("a" * 52, "a" * 52 + "-5d8f7x7k2q", True)):
        rule = render("workload=Deployment,metrics.prometheusRule.enabled=true,"
                      "fullnameOverride=" + name)["PrometheusRule"]
        pattern = re.search(r'pod=~"(.*?)"', str(rule))[1]
        tap.is_(bool(re.fullmatch(pattern, pod)), matches, pod)


def magpied_gets_the_memory_that_kubernetes_means():
    for size, mebibytes in (("100M", 95), ("100Mi", 100), ("100m", 100), ("0.1G", 95)):
        limit = variables(pod_of(render("memoryLimit=" + size)))["MAGPIE_MEMORY_LIMIT"]
        with Server(env={"MAGPIE_MEMORY_LIMIT": limit}) as node, node.conn() as conn:
            tap.is_(int(conn.stats()["limit_maxbytes"]), mebibytes << 20, "memoryLimit=" + size)


def each_release_alerts_for_its_own_pods():
    """All four releases have a dead member, and a node and a gateway that are down."""
    tap.ok(read(CHART + "/files/magpie.rules.yml") == read(RULES), "the chart has the same rules",
           "run: cp %s %s/files" % (RULES, CHART))
    if not has("rules of a release", "promtool"):
        return
    releases = [("shop", "a"), ("blog", "a"), ("shop", "b"), ("shop", "a-magpie-1")]
    series, wanted, files = [], [], []
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as top:
        for namespace, release in releases:
            rule = objects_in(run("helm", "template", release, CHART, "-n", namespace, "--set",
                                  "metrics.prometheusRule.enabled=true,gateway.enabled=true")
                              )["PrometheusRule"]
            pods = 'job="magpie",namespace="%s",pod="%s-0"' % (namespace, rule["metadata"]["name"])
            series += [{"series": "%s{%s}" % (name, pods), "values": "%dx9" % value}
                       for name, value in (("up", 0), ("magpie_cluster_dead", 1))]
            gateway = pods.replace('-0"', '-gateway-x7k2q"')
            series.append({"series": 'up{%s,cache_role="gateway"}' % gateway, "values": "0x9"})
            wanted += [{"labels": "{%s}" % pods, "value": 2},
                       {"labels": "{%s}" % gateway, "value": 1}]
            files.append("%s/%d.yml" % (top, len(files)))
            with open(files[-1], "w") as file:
                json.dump(rule["spec"], file)
        for count in (1, len(releases)):
            with open(top + "/test.yml", "w") as file:
                json.dump({"rule_files": files[:count], "tests": [{
                    "interval": "1m", "input_series": series, "promql_expr_test": [{
                        "expr": "count by (job, namespace, pod) (ALERTS)", "eval_time": "9m",
                        "exp_samples": wanted[:2 * count]}]}]}, file)
            tap.ok(run("promtool", "test", "rules", top + "/test.yml"),
                   "the rules of %d releases alert for these only" % count)


class Release:
    """A release in a namespace of its own."""

    def __init__(self, kubectl, top, namespace, chart, values):
        self.kubectl = [*kubectl, "-n", namespace]
        self.options = ["--kubeconfig", top + "/kubeconfig", "-n", namespace]
        run("helm", "install", "a", chart, "--create-namespace", "--set", values, *self.options,
            env={"KUBECACHEDIR": top})
        self.top = top

    def upgrade(self, values, *more):
        """Returns the notes, or the error."""
        try:
            return run("helm", "upgrade", "a", CHART, "--set", values, *more, *self.options,
                       env={"KUBECACHEDIR": self.top})
        except RuntimeError as error:
            return str(error)

    def spec(self):
        return json.loads(run(*self.kubectl, "get", "statefulset/a-magpie", "-o", "json"))["spec"]

    def pools(self):
        return run(*self.kubectl, "get", "configmap", "-o", "jsonpath={.items[*].data.pools}")

    def claim(self):
        return self.spec()["volumeClaimTemplates"][0]["spec"]


def released_chart_upgrades(kubectl, top):
    """Version 0.2.0 accepted volumes and times that are too small, and ignored global values."""
    try:
        run("git", "archive", "-o", top + "/old.tar", RELEASED, CHART)
    except (OSError, RuntimeError):
        tap.skip("upgrade from 0.2.0", "needs the Git history")
        return
    run("tar", "-xf", "old.tar", cwd=top)
    values = ("persistence.enabled=true,resources.limits.memory=16Gi,global.storageClass=fast,"
              "auth.enabled=true,terminationGracePeriodSeconds=10")
    for namespace, more in (("given", []), ("reused", ["--reuse-values"])):
        release = Release(kubectl, top, namespace, os.path.join(top, CHART), values)
        before = release.claim()
        notes = release.upgrade(values + ",commonLabels.team=x,gateway.enabled=true", *more)
        tap.ok(re.search(r"deployed.*WARNING: Volumes of 5Gi.*WARNING: A pod", notes, re.S),
               "0.2.0 upgrades with the values %s, and is warned" % namespace, notes)
        tap.is_(release.claim(), before, "its claims stay")
        tap.ok("with-zone" in release.spec()["template"]["spec"]["containers"][0]["command"] and
               "256Mi" in run(*release.kubectl, "get", "daemonset/a-magpie-gateway", "-o", "json"),
               "it gets zones, and gateways with their defaults")


def chart_of_a_later_release_upgrades(kubectl, top, version, commit):
    """Kubernetes refuses a change of the claims or the selectors."""
    old = os.path.join(top, commit)
    os.mkdir(old)
    try:
        run("git", "archive", "-o", old + ".tar", commit, CHART)
    except (OSError, RuntimeError):
        tap.skip("upgrade from " + version, "needs the Git history")
        return
    run("tar", "-xf", old + ".tar", cwd=old)
    values = "persistence.enabled=true,flash.enabled=true,gateway.enabled=true"
    if version in since("0.4.0"):
        values += ",replicas=3,pools.shop.prefixes={shop:},pools.shop.reserve=20%"
    if version in since("0.5.0"):
        values += (",pools.shop.refill=300ms,pools.shop.regions=writes,auth.enabled=true,region=eu,"
                   "regions.us=us.example.com:11211,regionSecret=mine")
    for how, more in (("given", []), ("reused", ["--reuse-values"])):
        release = Release(kubectl, top, how + "-" + commit, os.path.join(old, CHART), values)
        before = release.spec()["volumeClaimTemplates"]
        pools = release.pools()
        notes = release.upgrade(values, *more)
        tap.ok("deployed" in notes, "%s upgrades with the values %s" % (version, how), notes)
        if "pools" in values:
            tap.ok("shop:" in pools and release.pools() == pools, "its pools stay", pools)
        tap.is_(release.spec()["volumeClaimTemplates"], before, "its claims stay")
        tap.is_(run(*release.kubectl, "get", "service/a-magpie-gateway", "-o",
                    "jsonpath={.spec.internalTrafficPolicy}"), "Cluster", "its gateways fall back")


def volumes_grow_as_the_error_says(kubectl, top):
    release = Release(kubectl, top, "grows", CHART,
                      "persistence.enabled=true,resources.limits.memory=4Gi")
    for values, said in (("resources.limits.memory=2Gi", "deployed"),
                         ("updateStrategy.rollingUpdate.partition=1", "deployed"),
                         ("updateStrategy.type=OnDelete", "to OnDelete"),
                         ("persistence.size=13312Mi", "deployed"),  # the same size
                         ("persistence.size=20Gi", "cannot change from 13Gi"),
                         ("persistence.storageClass=fast", "storageClass of a StatefulSet"),
                         ("persistence.enabled=false", "enabled of a StatefulSet"),
                         ("persistence.size=,resources.limits.memory=8Gi", "too small")):
        text = release.upgrade(values, "--reuse-values")
        tap.ok(said in text, "upgrade with %s: %s" % (values, said), text)
    advice = re.search(r'run "kubectl -n \w+ (.*?)"', text)[1]
    run(*release.kubectl, *advice.split(), "--wait=false")
    # The API server has no garbage collector, which would remove the finalizer.
    run(*release.kubectl, "patch", "statefulset/a-magpie", "-p", '{"metadata":{"finalizers":null}}')
    text = release.upgrade(values, "--reuse-values")
    tap.is_(release.claim()["resources"]["requests"], {"storage": "25Gi"},
            "the new StatefulSet has larger volumes", text)


def flash_volume_keeps_its_size(kubectl, top):
    release = Release(kubectl, top, "flash", CHART, "persistence.enabled=true,flash.enabled=true")
    before = release.spec()["volumeClaimTemplates"]
    for values, said in (("flash.size=20Gi", "flash.size of a StatefulSet cannot change from 11Gi"),
                         ("flash.storageClass=fast", "flash.storageClass of a StatefulSet"),
                         ("flash.emptyDir=true", "flash.emptyDir of a StatefulSet"),
                         ("flash.enabled=false", "flash.enabled of a StatefulSet"),
                         ("resources.limits.memory=700Mi", "deployed")):
        text = release.upgrade(values, "--reuse-values")
        tap.ok(said in text, "upgrade with %s: %s" % (values, said), text)
    spec = release.spec()
    file = variables(spec["template"]["spec"])["MAGPIE_FLASH_PATH"]
    tap.is_((spec["volumeClaimTemplates"], file),
            (before, "/flash/values:10137m"), "with less memory, the volumes and the file stay")


def workload_changes_as_the_error_says(kubectl, top):
    release = Release(kubectl, top, "changes", CHART, "")
    for old, new in ("StatefulSet", "Deployment"), ("Deployment", "StatefulSet"):
        advice = re.search(r'run "kubectl -n \w+ (.*?)"', release.upgrade("workload=" + new))[1]
        run(*release.kubectl, *advice.split())
        text = release.upgrade("workload=" + new)
        tap.is_(len(run(*release.kubectl, "get", "statefulset,deployment", "-o", "name").split()),
                2, "the %s stays beside the %s" % (old, new), text)
        run(*release.kubectl, "delete", old, "a-magpie")
        tap.ok("cannot form one cluster" in release.upgrade("auth.enabled=true,workload=" + new),
               "which refuses to add logins")
    keys = "workload=StatefulSet,clusterKeys.existingSecret=keys"
    tap.ok("--cluster-encrypt=accept" in release.upgrade(keys), "keys alone are refused too")
    text = release.upgrade(keys + ",extraArgs={--cluster-encrypt=accept}")
    tap.ok("cluster.keys" in run(*release.kubectl, "get", "statefulset", "-o", "json"),
           "unless the new pods accept plain text", text)


def api_server_takes_the_chart():
    if not has("API server", "etcd", "kube-apiserver", "kubectl", "openssl"):
        return
    with contextlib.ExitStack() as stack:
        top = stack.enter_context(tempfile.TemporaryDirectory(prefix="magpie-t-"))
        kubectl = stack.enter_context(api_server(top))
        tap.guarded(every_value_has_an_effect, kubectl)
        tap.guarded(released_chart_upgrades, kubectl, top)
        for version, commit in since("0.3.0").items():
            tap.guarded(chart_of_a_later_release_upgrades, kubectl, top, version, commit)
        tap.guarded(volumes_grow_as_the_error_says, kubectl, top)
        tap.guarded(workload_changes_as_the_error_says, kubectl, top)
        tap.guarded(flash_volume_keeps_its_size, kubectl, top)


def main():
    program_exists()
    if not yaml:
        tap.skip_all("PyYAML is not installed")
    tap.run([values_of_other_charts_mean_the_same, values_that_cannot_work_are_refused,
             replicas_reach_the_nodes, notes_advise_only_where_it_applies,
             harmless_values_only_warn, chart_and_magpied_need_the_same_memory,
             sizes_follow_the_memory, flash_has_a_volume_of_its_own, flash_needs_no_claim,
             runtime_directory_outlives_each_container,
             readiness_awaits_the_copies_if_the_image_can, dashboard_is_that_of_contrib,
             policy_admits_the_named_clients_and_the_own_jobs,
             alerts_select_the_pods_of_a_deployment,
             magpied_gets_the_memory_that_kubernetes_means,
             each_release_alerts_for_its_own_pods, api_server_takes_the_chart]
            if has("chart", "helm") else [])


if __name__ == "__main__":
    main()
