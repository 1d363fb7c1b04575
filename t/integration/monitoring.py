#!/usr/bin/python3
"""What contrib/monitoring has for Prometheus and Grafana fits the metrics that a node has."""

import contextlib
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import urllib.error
import urllib.parse
import urllib.request

sys.dont_write_bytecode = True
TOP = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
sys.path.insert(0, os.path.join(TOP, "t", "lib"))

try:
    import prometheus_client.parser
    from prometheus_client.openmetrics import parser as openmetrics
except ImportError:
    prometheus_client = None
import grafana  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster, free_ports  # noqa: E402
from server import DEADLINE, Server, wait_until  # noqa: E402
from web import port_of  # noqa: E402

FILES = os.path.join(TOP, "contrib", "monitoring")
PROMTOOL, PROMETHEUS = shutil.which("promtool"), shutil.which("prometheus")


def fetch(port, path, **headers):
    """Returns the body of a response, or None while no server answers."""
    request = urllib.request.Request("http://127.0.0.1:%d%s" % (port, path), headers=headers)
    try:
        with urllib.request.urlopen(request, timeout=DEADLINE) as answer:
            return answer.read()
    except urllib.error.URLError:
        return None


def says(*args, stdin=None):
    """Exit code and text of promtool."""
    done = subprocess.run([PROMTOOL, *args], input=stdin, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT, timeout=60, check=False)
    return done.returncode, done.stdout.decode()


def names_are_there(port):
    """No alert and no panel is about something that no node tells."""
    told = set(re.findall(r"^(?:# TYPE )?(magpie_\w+)", fetch(port, "/metrics").decode(), re.M))
    told.add("magpie_region_in_sync")  # only with regions; t/integration/rules.py tries it
    for name in ("magpie.rules.yml", "grafana.json"):
        with open(os.path.join(FILES, name)) as file:
            used = set(re.findall(r"\bmagpie_\w+", file.read()))
        tap.is_(used - told, set(), "%s names metrics that there are" % name)
    panels = grafana.panels() + grafana.panels("Flash")
    tap.is_(len({panel["id"] for panel in panels}), len(panels), "each panel has its own id")
    with open(os.path.join(TOP, "src", "admin", "page", "charts.js")) as file:
        lists = file.read().split("const FLASH_CHARTS")
    for row, text in zip((None, "Flash"), lists, strict=True):
        charts = re.findall(r'title: "(.*)",\n *hint: "(.*)"', text)
        words = [(panel["title"], panel.get("description")) for panel in grafana.panels(row)
                 if panel["type"] == "timeseries"]
        tap.ok(charts and words[:len(charts)] == charts,
               "Grafana has the dashboard's charts, in the same order and words", (charts, words))


def promtool_agrees(port):
    """promtool reads the rules, and finds nothing to say about the metrics."""
    if not PROMTOOL:
        tap.skip("promtool", "not installed")
        return
    code, text = says("check", "rules", os.path.join(FILES, "magpie.rules.yml"))
    tap.is_(code, 0, "the rules", text)
    code, text = says("check", "config", os.path.join(FILES, "prometheus.yml"))
    tap.is_(code, 0, "the configuration", text)
    code, text = says("check", "metrics", stdin=fetch(port, "/metrics"))
    tap.ok(code != 1, "the metrics can be read", text)


def python_agrees(port):
    """Prometheus' client for Python reads both formats, which name the same samples."""
    if not prometheus_client:
        tap.skip("prometheus_client", "not installed")
        return
    named = []
    for accept, parser in (("text/plain", prometheus_client.parser),
                           ("application/openmetrics-text", openmetrics)):
        text = fetch(port, "/metrics", Accept=accept).decode()
        try:
            families = list(parser.text_string_to_metric_families(text))
        except ValueError as error:
            tap.ok(False, "it reads " + accept, error)
            return
        tap.ok(len(families) > 100, "it reads " + accept, len(families))
        named.append({(sample.name, *sorted(sample.labels.items()))
                      for family in families for sample in family.samples})
    tap.is_(named[0] ^ named[1], set(), "both have the same samples")


def certificates_end(_):
    """The alarm goes by how long a certificate counts: a short one is new again in time."""
    if not PROMTOOL:
        tap.skip("the alarm about certificates", "promtool is not installed")
        return
    series, rings, now = "", [], 400  # days since 1970
    for name, age, left, want in (("long", 300, 10, True), ("fresh", 300, 20, False),
                                  ("short", 1, 6, False), ("short-late", 6, 1, True),
                                  ("over", 300, -1, True), ("none", 400, -400, False)):
        for what, days in (("begin", now - age), ("end", now + left)):
            series += "  - series: magpie_certificate_%s_seconds{instance=\"%s\"}\n" \
                      "    values: %dx%d\n" % (what, name, days * 86400, now)
        rings += ["    - labels: '{instance=\"%s\"}'\n      value: 1\n" % name] if want else []
    with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
        file.write("rule_files: [%s]\nevaluation_interval: 1d\ntests:\n"
                   "- interval: 1d\n  input_series:\n%s  promql_expr_test:\n"
                   "  - expr: sum by (instance) (ALERTS{alertname=\"MagpieCertificateEnds\"})\n"
                   "    eval_time: %dd\n    exp_samples:\n%s"
                   % (os.path.abspath(os.path.join(FILES, "magpie.rules.yml")), series,
                      now, "".join(rings)))
        file.flush()
        code, text = says("test", "rules", file.name)
        tap.is_(code, 0, "the alarm about certificates", text)


def few_hits_survive(_: int) -> None:
    """The alert fires for a share that stays low, in a cluster with replicas."""
    if not PROMTOOL:
        tap.skip("the alert about surviving hits", "promtool is not installed")
        return
    series = []
    for job, shares, replicas in (("low", "0.8x20", 2), ("high", "0.88x20", 2),
                                  ("brief", "0.95x10 0.8x10", 2), ("unknown", "_x20", 2),
                                  ("unreplicated", "0.66x20", 1)):
        series += [{"series": 'magpie_cluster_%s{job="%s"}' % (name, job), "values": values}
                   for name, values in (("surviving_hits_ratio", shares),
                                        ("replicas", "%dx20" % replicas))]
    check = {"expr": 'sum by (job) (ALERTS{alertname="MagpieFewHitsSurvive",alertstate="firing"})',
             "eval_time": "20m", "exp_samples": [{"labels": '{job="low"}', "value": 1}]}
    with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
        json.dump({"rule_files": [os.path.abspath(os.path.join(FILES, "magpie.rules.yml"))],
                   "tests": [{"interval": "1m", "input_series": series,
                              "promql_expr_test": [check]}]}, file)
        file.flush()
        code, text = says("test", "rules", file.name)
        tap.is_(code, 0, "the alert about surviving hits", text)


@contextlib.contextmanager
def prometheus(config, own):
    """Runs Prometheus on the port own.  Yields a function that returns the samples of a query."""
    def query(text):
        answer = fetch(own, "/api/v1/query?query=" + urllib.parse.quote(text))
        return json.loads(answer)["data"]["result"] if answer else []

    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
        shutil.copy(os.path.join(FILES, "magpie.rules.yml"), folder)
        with open(os.path.join(folder, "prometheus.yml"), "w") as file:
            file.write(config)
        with subprocess.Popen([PROMETHEUS, "--config.file=prometheus.yml",
                               "--storage.tsdb.path=data",
                               "--web.listen-address=127.0.0.1:%d" % own],
                              cwd=folder, stderr=subprocess.DEVNULL) as running:
            try:
                yield query
            finally:
                running.terminate()


def values(samples):
    return [sample["value"][1] for sample in samples]


def prometheus_scrapes(port):
    """A real one has the node's figures, and computes the recorded rules."""
    if not PROMETHEUS:
        tap.skip("prometheus", "not installed")
        return
    with open(os.path.join(FILES, "prometheus.yml")) as file:
        config = file.read()
    config = config.replace("127.0.0.1:8080", "127.0.0.1:%d" % port)
    config = config.replace("15s", "1s\n  evaluation_interval: 1s")
    with prometheus(config, free_ports(1)[0]) as query:
        tap.ok(wait_until(lambda: values(query("up")) == ["1"], 60), "it scrapes the node")
        tap.ok(wait_until(lambda: values(query("magpie_items")) == ["1"], 60), "it has its figures")
        tap.ok(wait_until(lambda: query("magpie:hit_ratio:rate5m"), 60),
               "the rules have something to reckon with")


def shared_config(releases, own, silent):
    """Returns a configuration with the labels of a ServiceMonitor for each {namespace: cluster}.
    The other targets are Prometheus itself, and a port without a server."""
    def targets(port, **labels):
        return {"targets": ["127.0.0.1:%d" % port], "labels": labels}

    jobs = {"magpie": [targets(port_of(node), namespace=name, service="magpie-nodes",
                               pod="magpie-%d" % node.index)
                       for name, cluster in releases.items() for node in cluster.nodes],
            "others": [targets(port, namespace="shop") for port in (own, silent)]}
    return json.dumps({"global": {"scrape_interval": "1s", "evaluation_interval": "1s"},
                       "rule_files": ["magpie.rules.yml"],
                       "scrape_configs": [{"job_name": name, "static_configs": jobs[name]}
                                          for name in jobs]})


def two_releases_share_a_prometheus(_):
    """Clusters of three and two nodes have one job, and the same names in two namespaces."""
    if not PROMETHEUS:
        tap.skip("two releases", "prometheus is not installed")
        return
    own, silent = free_ports(2)
    with Cluster(3, http="127.0.0.1:0") as shop, Cluster(2, http="127.0.0.1:0") as blog, \
            prometheus(shared_config({"shop": shop, "blog": blog}, own, silent), own) as query:
        def drawn(**selected):
            return [(title, query(grafana.expand(text, selected)))
                    for (title, _), text in grafana.lines()]

        def alerts():
            return {(sample["metric"]["alertname"], sample["metric"].get("namespace"))
                    for sample in query("ALERTS")}

        tap.ok(wait_until(lambda: values(query("count(count_over_time(up[1m]) > 2)")) == ["7"], 60),
               "Prometheus scrapes all targets")
        for selected, count in (({}, "5"), ({"namespace": "shop"}, "3"),
                                ({"namespace": "blog"}, "2")):
            panels = drawn(**selected)
            tap.is_(values(dict(panels)["Nodes up"]), [count], "the nodes of %s" % selected)
            tap.is_({title for title, samples in panels if not samples},
                    {"Eviction age", "Hits that survive the loss of a node", "Latency",
                     "Memory by slab class", "New items are safe for"},
                    "only the panels that need requests are empty")
        shop.kill(2)
        wanted = {("MagpieNodeDown", "shop"), ("MagpieMemberDead", "shop")}
        tap.ok(wait_until(lambda: alerts() == wanted, 60), "a death alerts its namespace", alerts())
        tap.is_([values(dict(drawn(namespace=name))["Dead members"]) for name in ("shop", "blog")],
                [["1"], ["0"]], "and shows in its panel")


def main():
    """One node, and everything that looks at it."""
    port = free_ports(1)[0]
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder, \
            Server("--http=127.0.0.1:%d" % port, "-o", f"ext_path={folder}/flash:64m") as server:
        with server.conn() as conn:
            conn.set(b"key", b"value")
            conn.get(b"key")
        for function in (names_are_there, promtool_agrees, python_agrees, certificates_end,
                         few_hits_survive, prometheus_scrapes, two_releases_share_a_prometheus):
            tap.guarded(function, port)
    tap.done()


if __name__ == "__main__":
    main()
