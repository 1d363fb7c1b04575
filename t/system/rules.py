#!/usr/bin/python3
"""Every alert of contrib/monitoring fires when its condition is true, and none on a healthy node;
rules and panels say the hit ratio that there is.

Real nodes are brought into the condition.  What they tell before and during it is drawn on for an
hour, and promtool computes the rules from that: so names, labels and waiting times have to fit.
"""

import json
import os
import re
import resource
import shutil
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
TOP = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
sys.path.insert(0, os.path.join(TOP, "t", "lib"))

import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402
from web import ask  # noqa: E402

RULES = os.path.abspath(os.path.join(TOP, "contrib", "monitoring", "magpie.rules.yml"))
HTTP = "--http=127.0.0.1:0"
MINUTES = 60


def scrape(node):
    """What a node tells: {a sample's name with its labels: its value}."""
    text = ask(node, "GET", "/metrics")[2].decode()
    return dict(line.rsplit(" ", 1) for line in text.splitlines() if not line.startswith("#"))


def drawn_on(instance, before, now):
    """promtool's lines for one node: counters grow each minute by what they grew, others stay."""
    where = 'job="magpie",instance="%s"' % instance
    yield "up{%s}" % where, "1x%d" % MINUTES
    for name, value in now.items():
        family, _, labels = name.rstrip("}").partition("{")
        counts = re.search(r"_(total|bucket|count|sum)$", family)
        grows = float(value) - float(before.get(name, 0)) if counts else 0
        yield ("%s{%s}" % (family, ",".join(filter(None, (where, labels)))),
               "%s+%rx%d" % (value, grows, MINUTES))


def compute(series, expression):
    """What promtool gets for it at the end, in its own words."""
    rows = "".join("  - series: '%s'\n    values: '%s'\n" % row for row in series)
    test = ("rule_files: [%s]\nevaluation_interval: 1m\ntests:\n- interval: 1m\n  input_series:\n%s"
            "  promql_expr_test:\n  - expr: %s\n    eval_time: %dm\n    exp_samples: [{value: -1}]\n"
            % (RULES, rows, json.dumps(expression), MINUTES))
    with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
        file.write(test)
        file.flush()
        done = subprocess.run(["promtool", "test", "rules", file.name], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=60, check=False)
    _, found, got = done.stdout.partition("got:")
    if not found:
        raise ValueError(done.stdout)
    return got


def firing(series):
    """The alerts that fire at the end."""
    return set(re.findall(r'alertname=\\?"(\w+)', compute(series, 'ALERTS{alertstate="firing"}')))


# -- conditions: each gives the series of nodes that are in it ------------------------------------

def healthy():
    """A cluster with something to do."""
    with Cluster(2, http="127.0.0.1:0") as c:
        before = [scrape(node) for node in c.nodes]
        with c.conn() as conn:
            for number in range(100):
                conn.set(b"k%d" % number, b"v")
                conn.get(b"k%d" % number)
        return [row for node, was in zip(c.nodes, before)
                for row in drawn_on(node.index, was, scrape(node))]


def down():
    """Prometheus itself says that a node does not answer."""
    return [('up{job="magpie",instance="a"}', "0x%d" % MINUTES)]


def dead():
    """A member has been dead for longer than replace_after, as it is before the alert is due."""
    with Cluster(2, http="127.0.0.1:0", replace_after="100ms") as c:
        c.kill(1)
        c.agree()
        tap.ok(wait_until(lambda: c.node(0).cluster()["in_sync"] == "all"), "its place has ended")
        return list(drawn_on("a", {}, scrape(c.node(0))))


def aside():
    """The gauge that a node tells, as it is with files set aside."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder, \
            Server(HTTP, "--data-dir=" + folder) as s:
        now = {name: "4096" for name in scrape(s) if name.endswith("_aside_bytes")}
        return list(drawn_on("a", {}, now))


def views():
    """Two nodes that do not hear each other are a cluster each: one of a pair, one of one."""
    with Cluster(2, http="127.0.0.1:0") as pair, Cluster(1, http="127.0.0.1:0") as one:
        return [row for name, c in (("a", pair), ("b", one))
                for row in drawn_on(name, {}, scrape(c.node(0)))]


def disk(wanted):
    """The disk takes no more."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder, \
            Server(HTTP, "--data-dir=" + folder, "--fsync=always") as s, s.conn() as conn:
        wait_until(lambda: conn.set(b"first", b"1") == b"STORED\r\n")  # it has read its files
        before = scrape(s)
        resource.prlimit(s.pid, resource.RLIMIT_FSIZE, (4096, resource.RLIM_INFINITY))
        conn.set(b"big", os.urandom(100000))
        now = wait_until(lambda: (lambda now: now[wanted] == "1" and now)(scrape(s)))
        return list(drawn_on("a", before, now or before))


def forwarding():
    """The owner of half of the keys stands still."""
    with Cluster(2, http="127.0.0.1:0", replicas=1, peer_timeout="100ms") as c:
        keys, node = c.keys_of(1, 20), c.node(0)
        before = scrape(node)
        c.pause(1)
        with c.conn() as conn:
            conn.send(b"".join(b"get %s\r\n" % key for key in keys))
            wait_until(lambda: any(value != "0" for name, value in scrape(node).items()
                                   if name.startswith("magpie_forward_failures_total")))
            series = list(drawn_on("a", before, scrape(node)))
        c.resume(1)
        return series


def memory():
    """Nothing may be evicted, and there is no room."""
    with Server(HTTP, "-M", "-m", "8") as s, s.conn() as conn:
        before = scrape(s)
        for number in range(100):
            conn.set(b"k%d" % number, bytes(200000))
        return list(drawn_on("a", before, scrape(s)))


def connections():
    """More clients than -c."""
    with Server(HTTP, "-c", "100") as s:
        before = scrape(s)
        held = [s.socket() for _ in range(130)]
        wait_until(lambda: scrape(s)["magpie_connections_rejected_total"] != "0")
        now = scrape(s)
        for sock in held:
            sock.close()
        return list(drawn_on("a", before, now))


def slow():
    """Gets that took 20 ms: the counts of a node's histogram are those of its slowest buckets."""
    with Server(HTTP) as s, s.conn() as conn:
        before = scrape(s)
        conn.get(b"k")
        now = scrape(s)
        for name in now:
            bound = re.search(r'_seconds_bucket{command="get",le="([0-9.e-]+)"}', name)
            if bound and float(bound.group(1)) < 0.02:
                now[name] = before.get(name, "0")
        return list(drawn_on("a", before, now))


def certificate():
    """Of 90 days, 10 are left."""
    day, left = 86400, 10
    return [('magpie_certificate_%s_seconds{job="magpie",instance="a"}' % name,
             "%dx%d" % (days * day, MINUTES)) for name, days in (("begin", left - 90), ("end", left))]


CONDITIONS = {
    "MagpieNodeDown": down,
    "MagpieMemberDead": dead,
    "MagpieDiskAside": aside,
    "MagpieViewsDiffer": views,
    "MagpieDiskFailed": lambda: disk("magpie_disk_failed"),
    "MagpieDiskBehind": lambda: disk("magpie_disk_behind"),
    "MagpieCertificateEnds": certificate,
    "MagpieForwardingFails": forwarding,
    "MagpieRefusesWrites": memory,
    "MagpieRefusesConnections": connections,
    "MagpieSlow": slow,
}


def fires(alert):
    """Makes one condition true."""
    got = firing(CONDITIONS[alert]())
    tap.ok(alert in got, alert + " fires", got)


def hit_ratio():
    """One get is a hit, one finds what was flushed, one nothing: a third, and not a quarter."""
    with Server(HTTP) as s, s.conn() as conn:
        conn.set(b"flushed", b"1")
        conn.ask(b"flush_all\r\n")
        conn.set(b"there", b"1")
        before = scrape(s)
        tap.is_([conn.get(key) for key in (b"there", b"flushed", b"never")], [b"1", None, None],
                "three gets")
        series = list(drawn_on("a", before, scrape(s)))
    with open(os.path.join(os.path.dirname(RULES), "grafana.json"), encoding="utf-8") as file:
        panels = [(panel["title"], panel["targets"][0]["expr"]) for panel in json.load(file)["panels"]
                  if "it ratio" in panel["title"]]
    tap.is_(len(panels), 2, "two panels show it")
    for title, expression in [("the rule", "magpie:hit_ratio:rate5m")] + panels:
        for name, value in (("$job", "magpie"), ("$node", "a"), ("$__rate_interval", "5m")):
            expression = expression.replace(name, value)
        tap.is_(compute(series, expression), re.compile(r".* 3\.33\d*E-01\s*", re.S), title)


def main():
    """All alerts of the file."""
    program_exists()
    if not shutil.which("promtool"):
        tap.skip_all("promtool is not installed")
    with open(RULES, encoding="utf-8") as file:
        alerts = re.findall(r"- alert: (\w+)", file.read())
    tap.is_(set(alerts), set(CONDITIONS), "each alert is tried")
    tap.is_(firing(healthy()), set(), "none fires on healthy nodes")
    for alert in CONDITIONS:
        tap.guarded(fires, alert)
    tap.guarded(hit_ratio)
    tap.done()


if __name__ == "__main__":
    main()
