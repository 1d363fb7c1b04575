#!/usr/bin/python3
"""Each alert of contrib/monitoring fires in its condition, and in no other; it ignores a short
episode and ends with the condition.  Grafana's panels compute what the nodes did.

Real nodes are brought into the condition.  What they tell before and during it is extrapolated, and
promtool computes the rules from that: so names, labels and waiting times have to fit.  Other
clusters and other programs in the same Prometheus change no result.
"""

import glob
import json
import os
import re
import resource
import shutil
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True
TOP = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
sys.path.insert(0, os.path.join(TOP, "t", "lib"))

import datadirs  # noqa: E402
import flashing  # noqa: E402
import grafana  # noqa: E402
import tap  # noqa: E402
from certs import Authority  # noqa: E402
from cluster import AGREE, CTL, Cluster, free_ports  # noqa: E402
from kube import SHORT_GO_RUN  # noqa: E402
from machines import Machines  # noqa: E402
from regions import Regions  # noqa: E402
from server import SANITIZED, Server, program_exists, wait_until  # noqa: E402
from web import ask  # noqa: E402

RULES = os.path.abspath(os.path.join(TOP, "contrib", "monitoring", "magpie.rules.yml"))
HTTP = "--http=127.0.0.1:0"
BEGIN, END, LAST = 5, 45, 55  # minutes: the condition's first and last, and the last computed
AT_ONCE = {"MagpieDiskFailed", "MagpieCertificateEnds"}  # these fire for a short episode too

STATIC = {"job": "magpie"}
MONITOR = {"cluster": "eu", "namespace": "shop", "job": "magpie", "service": "a-nodes"}
ANNOTATED = {"cluster": "eu", "namespace": "shop", "job": "kubernetes-pods", "app": "a"}
# The labels of a cluster's targets, and those of a cluster that differs in one label only.
NEIGHBOURS = [(MONITOR, {**MONITOR, "namespace": "blog"}),
              (MONITOR, {**MONITOR, "service": "b-nodes"}),
              (MONITOR, {**MONITOR, "cluster": "us"}),
              (ANNOTATED, {**ANNOTATED, "app": "b"}),
              (STATIC, {"job": "magpie-sessions"})]


class Unavailable(Exception):
    """This machine cannot produce the condition."""


def text_of(path):
    """The content of a file."""
    with open(path, encoding="utf-8") as file:
        return file.read()


USED = set(re.findall(r"\bmagpie_\w+", text_of(RULES) + text_of(grafana.FILE)))
USED.remove("magpie_app_delay_seconds")  # it depends on the load of this machine
USED.remove("magpie_finding")  # the side effects of a condition would be extrapolated too


def scrape(node, also=None):
    """What a node tells: {a sample's name with its labels: its value}.  All commands count as fast,
    because their time depends on the load of this machine."""
    text = ask(node, "GET", "/metrics")[2].decode()
    rows = dict(line.rsplit(" ", 1) for line in text.splitlines() if not line.startswith("#"))
    return {"up": 1, **{name: float(rows[re.sub(r'le="[^"]*"', 'le="+Inf"', name)])
                        for name in rows if name.partition("{")[0] in (*USED, also)}}


def link_faults(samples):
    """The samples that name a faulty link."""
    return {name: value for name, value in samples.items() if "_link_fault{" in name}


def scrape_when(node, name="up", links_work=True, was=0):
    """Waits until a sample differs from was.  A link that is just being made or given up must not
    be extrapolated to a lasting fault."""
    def sample():
        now = scrape(node)
        return now[name] != was and not (links_work and link_faults(now)) and now
    found = wait_until(sample, AGREE)
    if not found:
        raise TimeoutError("%s stays %s, or a link fails: %s" % (name, was, scrape(node)))
    return found


def series(nodes, end=END, target=STATIC):
    """promtool's input for a list of (before, during), one for each node.  From BEGIN to end,
    counters grow each minute by what they grew, and gauges have their second value.  target has
    the labels that Prometheus adds."""
    added = ",".join('%s="%s"' % pair for pair in target.items())
    rows = []
    for index, (before, during) in enumerate(nodes):
        for name in {**before, **during}:
            family, _, labels = name.rstrip("}").partition("{")
            minutes = range(LAST + 1)
            if re.search(r"_(total|bucket)$", family) and during.get("up", 1):
                grows = max(0, during.get(name, 0) - before.get(name, 0))  # a restart resets it
                values = [grows * max(0, min(at, end) - BEGIN + 1) for at in minutes]
            else:
                values = [(during if BEGIN <= at <= end else before).get(name, "stale")
                          for at in minutes]
            rows.append({"series": '%s{%s,instance="n%d",%s}' % (family, added, index, labels),
                         "values": " ".join(map(str, values))})
    return rows


def compute(*tests, every="1m"):
    """What promtool gets for each question, in its own words.  A test is (series, questions); a
    question is (expression, minute), or first the name of an alert, for its texts at END.  every is
    the interval at which the rules are evaluated."""
    groups = [{
        "interval": "1m", "input_series": rows,
        "alert_rule_test": [
            {"alertname": one, "eval_time": "%dm" % END, "exp_alerts": [{"exp_labels": {"a": "b"}}]}
            for one in questions if isinstance(one, str)],
        "promql_expr_test": [
            {"expr": one[0], "eval_time": "%dm" % one[1], "exp_samples": [{"value": -1}]}
            for one in questions if not isinstance(one, str)],
    } for rows, questions in tests]
    with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
        json.dump({"rule_files": [RULES], "evaluation_interval": every, "tests": groups}, file)
        file.flush()
        done = subprocess.run(["promtool", "test", "rules", file.name], stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=120, check=False,
                              env={**os.environ, **SHORT_GO_RUN})
    got = re.findall(r"\bgot:(.*?)(?=\n *(?:expr|alertname): |\Z)", done.stdout, re.S)
    if len(got) != sum(len(questions) for _, questions in tests):
        raise ValueError(done.stdout)
    return [text.strip() for text in got]


def numbers(text):
    """The values of an answer.  The last digits of a sum depend on the order of its series."""
    return sorted("%.6g" % float(number) for number in re.findall(r"\} ([^\s,]+)", text))


FIRING = 'ALERTS{alertstate="firing"}'


def alerts_in(text):
    """The names of the alerts in an answer."""
    return set(re.findall(r'alertname=\\?"(\w+)', text))


# -- conditions: each gives (before, during) of the nodes that are in it --------------------------

def busy():
    """A cluster with something to do: 100 writes, 100 hits, 200 misses, one of them flushed."""
    with Cluster(2, http="127.0.0.1:0") as c, c.conn() as conn:
        key, = c.keys_of(0, 1)
        conn.set(key, b"v")
        conn.ask(b"flush_all\r\n")
        before = [scrape_when(node) for node in c.nodes]
        conn.get(key)
        for number in range(100):
            conn.set(b"k%d" % number, b"v")
            conn.get(b"k%d" % number)
        conn.ask(b"get %s\r\n" % b" ".join(b"never%d" % number for number in range(199)))
        conn.ask(b"nonsense\r\n")
        return [(was, scrape_when(node)) for node, was in zip(c.nodes, before)]


def down():
    """Prometheus itself says that a node does not answer."""
    return [(BUSY[0][0], {"up": 0})]


def dead():
    """A member has been dead for longer than replace_after, as it is before the alert is due."""
    with Cluster(3, http="127.0.0.1:0", replace_after="100ms") as c:
        before = scrape_when(c.node(0))
        c.kill(2)
        c.agree()
        tap.ok(wait_until(c.node(0).has_settled),
               "its ring entry is removed")
        return [(before, scrape(c.node(0)))]


def minority():
    """One node of three is left."""
    with Cluster(3, http="127.0.0.1:0") as c:
        before = scrape_when(c.node(0))
        c.kill(1)
        c.kill(2)
        scrape_when(c.node(0), "magpie_cluster_dead")
        return [(before, scrape_when(c.node(0), "magpie_cluster_minority"))]


def link(relays=False):
    """Two of three nodes do not reach each other, or only through the third."""
    with Machines(3, http="127.0.0.1:0") as c:
        c.synced()
        before = scrape_when(c.node(0))
        c.cut([0], [1], relays=relays)
        faults = wait_until(lambda: {name: 1 for name in link_faults(scrape(c.node(0)))
                                     if ("relayed" in name) == relays}, AGREE)
        return [(before, {**before, **(faults or {})})]


def region_cut_off():
    """Another region does not answer."""
    with Regions("eu", "us", http="127.0.0.1:0") as r:
        node, name = r["eu"].node(0), 'magpie_region_in_sync{region="us"}'
        before = scrape_when(node, name)
        r.cut("eu", "us")
        wait_until(lambda: scrape(node)[name] == 0, AGREE)
        return [(before, {**before, name: scrape(node)[name]})]


def slow_node():
    """One of three nodes hardly runs."""
    with Machines(3, http="127.0.0.1:0", gossip_profile="lan") as c:
        c.synced()
        before = scrape_when(c.node(0))
        with c.throttled(1):
            named = wait_until(lambda: {name: value for name, value in scrape(c.node(0)).items()
                                        if "_slow_node_seconds{" in name}, 120)
        return [(before, {**before, **(named or {})})]


def quorum():
    """One node is too few for a quorum of three replicas."""
    with Cluster(1, http="127.0.0.1:0", replicas=3) as c:
        before = scrape_when(c.node(0))
        c.node(0).once(b"config set write_level=quorum\r\n")
        return [(before, scrape_when(c.node(0), 'magpie_cluster_quorum{state="refused"}'))]


def views():
    """A node that has not found the other two is a cluster of one."""
    with Cluster(2, http="127.0.0.1:0") as pair, Cluster(1, http="127.0.0.1:0") as one:
        member = scrape_when(pair.node(0))
        return [(member, member), (member, scrape(one.node(0)))]


def clocks():
    """A node's clock is set a minute ahead."""
    library = glob.glob("/usr/lib/*/faketime/libfaketimeMT.so.1")
    if not library or SANITIZED:
        raise Unavailable("needs libfaketime, and no sanitizer")
    with Cluster(1, http="127.0.0.1:0") as c:
        before = scrape_when(c.node(0))
        c.more["env"] = {"LD_PRELOAD": library[0], "FAKETIME": "+60", "DONT_FAKE_MONOTONIC": "1"}
        c.add()
        during = scrape_when(c.node(0), "magpie_cluster_clock_skew_seconds")
        c.kill(1)
        c.kill(0)
        return [(before, during)]


def keys():
    """One node has a second key."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
        for name in "01":
            subprocess.run([CTL, "keys", "new", os.path.join(folder, name)], check=True)
        both = "".join(text_of(os.path.join(folder, name)) for name in "01")
        with open(os.path.join(folder, "1"), "w", encoding="utf-8") as file:
            file.write(both)
        with Cluster(1, http="127.0.0.1:0", cluster_keys=os.path.join(folder, "%d")) as c:
            before = scrape_when(c.node(0))
            c.add()
            c.agree()
            return [(before, scrape_when(c.node(0), "magpie_cluster_keys_behind"))]


def versions():
    """A node's own samples, and the same with another version."""
    with Server(HTTP) as s:
        now = scrape(s)
    return [(now, now), (now, {name.replace('version="', 'version="9'): now[name] for name in now})]


def aside():
    """A node starts on files that lack the last changes."""
    with datadirs.Folder() as folder:
        with datadirs.start(folder, HTTP) as s, s.conn() as conn:
            conn.set(b"k", b"v")
            before = scrape(s)
        os.rename(os.path.join(folder.path, "current"), os.path.join(folder.path, "behind"))
        with datadirs.start(folder, HTTP) as s:
            return [(before, scrape_when(s, "magpie_disk_aside_bytes"))]


def disk():
    """The disk takes no more."""
    with datadirs.Folder() as folder, datadirs.start(folder, HTTP, fsync="always") as s, \
            s.conn() as conn:
        before = scrape(s)
        resource.prlimit(s.pid, resource.RLIMIT_FSIZE, (4096, resource.RLIM_INFINITY))
        conn.set(b"big", os.urandom(100000))
        both = ("magpie_disk_failed", "magpie_disk_behind")
        return [(before, {**scrape(s), **{name: scrape_when(s, name)[name] for name in both}})]


def flash(fails=False):
    """A node moves values to flash and reads 100 of them; its device may then take no more."""
    with flashing.node(HTTP) as s, s.conn() as conn:
        before = scrape(s)
        flashing.read(conn, flashing.fill(conn, 100))
        if not fails:
            return [(before, scrape(s))]
        before = scrape(s)
        flashing.fail_writes(s, conn)
        state = scrape_when(s, "magpie_flash_state")["magpie_flash_state"]
        return [(before, {**before, "magpie_flash_state": state})]


def forwarding():
    """The owner of half of the keys stands still, and has not been declared dead."""
    with Cluster(2, http="127.0.0.1:0", replicas=1) as c:
        wanted, node = c.keys_of(1, 20), c.node(0)
        before = scrape_when(node)
        misses = 'magpie_forward_failures_total{answer="miss"}'
        node.once(b"config set peer_timeout=100ms\r\n")  # a busy machine takes longer to prepare
        c.pause(1)
        with c.conn() as conn:
            conn.send(b"".join(b"get %s\r\n" % key for key in wanted))
            during = scrape_when(node, misses, False, before[misses])
        c.resume(1)
        return [(before, {name: (before if "_cluster_" in name else during)[name]
                          for name in before})]


def evicting(server):
    """Stores more than fits, so items are evicted soon after their use."""
    before = scrape(server)
    with server.conn() as conn:
        for number in range(600):
            conn.set(b"k%d" % number, bytes(20000))
    return before


def evicts_early():
    """The gauge follows with the node's next sample; it is 0 until then, as is a very short age."""
    with Server(HTTP, "-m", "8") as s:
        before = evicting(s)
        return [(before, scrape(s))]


def evicts_late():
    """The same node, if its victims had been unused for nine minutes."""
    (before, during), = evicts_early()
    return [(before, {**during, "magpie_evicted_idle_seconds": 540})]


def surviving(share=None):
    """A cluster that has measured its hits; or the same, if only that share had a copy."""
    name = "magpie_cluster_surviving_hits_ratio"
    with Cluster(2, http="127.0.0.1:0") as c, c.conn() as conn:
        def sample():
            conn.ask(b"get %s\r\n" % b" ".join(wanted), b"END\r\n")
            now = scrape(c.node(0))
            return name in now and not link_faults(now) and now
        wanted = list(c.owners(b"k%d" % number for number in range(200)))
        before = wait_until(sample, 60)
    return [(before, before if share is None else {**before, name: share})]


def memory():
    """Nothing may be evicted, and there is no room."""
    with Server(HTTP, "-M", "-m", "8") as s:
        before = evicting(s)
        return [(before, scrape(s))]


def connections(*options):
    """More clients than -c."""
    with Server(HTTP, "-c", "100", *options) as s:
        before = scrape(s)
        held = [s.socket() for _ in range(130)]
        wait_until(lambda: scrape(s)["magpie_connections"] >= 100)
        during = scrape(s) if options else scrape_when(s, "magpie_connections_rejected_total")
        for sock in held:
            sock.close()
        return [(before, during)]


def slow(kind, seconds):
    """The busy cluster, if its commands of one kind had taken that long.  None: all commands, as
    applications see them."""
    start = '_seconds_bucket{command="%s",' % kind if kind else "_app_duration_seconds_bucket{"

    def is_below(name):
        bound = re.search(start + r'le="([^"]+)"}', name)
        return bound and float(bound[1]) < seconds
    return [(before, {name: (before if is_below(name) else during)[name] for name in before})
            for before, during in BUSY]


def reported(name, value):
    """The busy cluster, if a gateway that is not scraped had reported this."""
    return [(before, {**during, name: value}) for before, during in BUSY]


def certificate():
    """Of 90 days, 10 are left.  promtool's clock starts at 0, so the times are shifted."""
    if not shutil.which("openssl"):
        raise Unavailable("needs openssl")
    issued = Authority().issue("node", days=10, age=80)
    with Server("--http=notls:127.0.0.1:0", "-Z", "--tls-cert=" + issued.cert,
                "--tls-key=" + issued.key) as s:
        text = ask(s, "GET", "/metrics")[2].decode()
    return [({}, {name: float(value) - time.time() for name, value in re.findall(
        r'^(magpie_certificate_\w+{setting="tls_cert"}) (\d+)', text, re.M)})]


def invalid_file():
    """The configuration file gets a wrong line."""
    with tempfile.NamedTemporaryFile() as conf, Server(HTTP, "--config", conf.name) as s:
        before = scrape(s)
        with open(conf.name, "w", encoding="utf-8") as file:
            file.write("wrong\n")
        scrape_when(s, "magpie_files_not_loaded")
        return [(before, scrape(s, "magpie_finding"))]  # that finding has its own alert


def errors():
    """All commands fail."""
    with Server(HTTP) as s, s.conn() as c:
        before = scrape(s)
        for _ in range(50):
            c.ask(b"wrong\r\n")
        return [(before, scrape(s, "magpie_finding"))]


def start_gateway(seeds):
    return Server(HTTP, "--weight=0", "--join=" + seeds)


def as_gateway(samples):
    """Adds the target label of gateways to each sample."""
    return {(name + "{" if "{" not in name else name[:-1] + ",") + 'cache_role="gateway"}': value
            for name, value in samples.items()}


def gateway(changes):
    """A gateway beside the busy cluster, with some of its samples changed."""
    with Cluster(2) as c, start_gateway(c.seeds(None)) as process:
        samples = scrape_when(process, "magpie_cluster_members")
    return BUSY + [(as_gateway(samples), as_gateway({**samples, **changes}))]


def gateway_without_cluster():
    *nodes, (before, _) = gateway({})
    with start_gateway("127.0.0.1:%d" % tuple(free_ports(1))) as process:
        return [*nodes, (before, as_gateway(scrape(process)))]


# What the nodes report themselves, and what is normal in a gateway.
NOT_OF_GATEWAYS = {"magpie_cluster_dead": 1, "magpie_cluster_minority": 1,
                   "magpie_cluster_members": 1, "magpie_cluster_surviving_hits_ratio": 0.5,
                   'magpie_cluster_slow_node_seconds{peer="n0"}': 1,
                   'magpie_build_info{version="9"}': 1, "magpie_evictions_total": 100,
                   "magpie_evicted_idle_seconds": 1}


def standalone():
    """A standalone node in the job of a cluster."""
    with Server(HTTP) as s:
        return BUSY + [(scrape(s), scrape(s))]


BUSY = []

# A condition, and all alerts that fire in it.
CONDITIONS = [
    ("a busy cluster", lambda: BUSY, ""),
    ("a standalone node beside a cluster", standalone, ""),
    ("a node is down", down, "NodeDown"),
    ("a gateway is down", lambda: gateway({"up": 0}), "GatewayDown"),
    ("a gateway finds no cluster", gateway_without_cluster, "GatewayDown"),
    ("a gateway repeats the nodes", lambda: gateway(NOT_OF_GATEWAYS), ""),
    ("a member is dead", dead, "MemberDead"),
    ("most members are dead", minority, "NoMajority MemberDead"),
    ("a link is down", link, "LinkFails"),
    ("a link is relayed", lambda: link(relays=True), "LinkRelayed"),
    ("a region is cut off", region_cut_off, "RegionOutOfSync"),
    ("a node is slow", slow_node, "NodeSlow"),
    ("replicas are too few", quorum, "RefusesQuorumKeys"),
    ("a node is cut off", views, "ViewsDiffer"),
    ("a clock is ahead", clocks, "ClocksDiffer"),
    ("keys differ", keys, "KeysDiffer"),
    ("versions differ", versions, "VersionsDiffer"),
    ("files are set aside", aside, "DiskAside"),
    ("the disk is full", disk, "DiskFailed DiskBehind"),
    ("flash fails", lambda: flash(fails=True), "FlashDegraded"),
    ("a certificate ends", certificate, "CertificateEnds"),
    ("a file is invalid", invalid_file, "FileNotLoaded"),
    ("a finding has no alert of its own", errors, "Finding"),
    ("a primary hangs", forwarding, "ForwardingFails AppsUnanswered"),
    ("new items are evicted", evicts_early, "EvictsEarly"),
    ("old items are evicted", evicts_late, ""),
    ("all hits have a copy", surviving, ""),
    ("few hits have a copy", lambda: surviving(0.8), "FewHitsSurvive"),
    ("memory is full without evictions", memory, "RefusesWrites"),
    ("connections are rejected", connections, "RefusesConnections"),
    ("connections wait", lambda: connections("-o", "no_maxconns_fast"), "RefusesConnections"),
    ("gets take 5 ms", lambda: slow("get", 0.005), ""),
    ("gets take 20 ms", lambda: slow("get", 0.02), "Slow"),
    ("forwarding takes 20 ms", lambda: slow("forwarded", 0.02), "Slow"),
    ("clients of gateways wait 20 ms", lambda: slow(None, 0.02), "AppsSlow"),
    ("a node pauses again and again",
     lambda: reported('magpie_app_delay_seconds{peer="n1",cause="pause"}', 0.45), "AppsDelayed"),
    ("a gateway gets no answers", lambda: reported("magpie_app_unanswered_total", 50),
     "AppsUnanswered"),
    ("a gateway rejects connections", lambda: reported("magpie_app_rejected_connections_total", 5),
     "AppsRejected"),
]


def neighbour(target):
    """The series of a healthy cluster with another size, version and number of replicas.  Its
    nodes have the same instance labels, as pods do in separate networks."""
    def changed(samples):
        samples = {name.replace('version="', 'version="8'): samples[name] for name in samples
                   if not re.search(r'_bucket{command="(?!get)', name)}  # promtool is slow
        return {**samples, "magpie_cluster_members": 7, "magpie_cluster_replicas": 3,
                "magpie_cluster_surviving_hits_ratio": 0.99}
    return series([(changed(before), changed(during)) for before, during in BUSY], target=target)


def strangers(target):
    """The series of other programs: one answers, and one stops answering."""
    nodes = [({}, {})] * 8 + [({"up": 1}, {"up": 1}), ({"up": 1}, {"up": 0})]
    jobs = {"node", "magpie-hosts", target["job"]} - {"magpie"}
    return [row for job in jobs for row in series(nodes, target={**target, "job": job})]


def crowd(own):
    """The series of all neighbours of the cluster with these labels, and of other programs."""
    return strangers(own) + [row for target, other in NEIGHBOURS if target == own
                             for row in neighbour(other)]


def alerts_fit(reason, condition, wanted):
    """Makes one condition true."""
    try:
        nodes = condition()
    except Unavailable as why:
        tap.skip(reason, str(why))
        return
    *texts, during, after, brief = compute(
        (series(nodes), [*wanted, (FIRING, END), (FIRING, LAST)]),
        (series(nodes, BEGIN), [("max_over_time(%s[%dm])" % (FIRING, LAST), LAST)]))
    tap.is_([alerts_in(text) for text in (during, after, brief)], [wanted, set(), wanted & AT_ONCE],
            "%s: the alerts during it, after it, and if it lasts a minute" % reason)
    for text in texts:
        tap.is_(text, re.compile(r'.*summary="[^"]*\b(n\d|magpie)\b.*', re.S),
                "the summary names the node or the job")
    for own in (MONITOR, ANNOTATED):
        labelled = "%s,%s}" % (FIRING[:-1], ",".join('%s="%s"' % pair for pair in own.items()))
        mine, others = compute((series(nodes, target=own) + crowd(own),
                                [(labelled, END), (FIRING + " unless " + labelled, END)]),
                               every="5m")  # only the labels matter here, not the waiting times
        tap.is_([alerts_in(mine), alerts_in(others)], [wanted, set()],
                "%s: among other targets, only its cluster in job %s alerts" % (reason, own["job"]))


def targets_that_never_answered_are_nodes_by_their_labels():
    """A node that is down from the start has no metrics to be recognized by."""
    for target, wanted in ((STATIC, {"MagpieNodeDown"}),
                           ({"job": "magpie-new"}, {"MagpieNodeDown"}),
                           ({**ANNOTATED, "app_kubernetes_io_name": "magpie"}, {"MagpieNodeDown"}),
                           ({**ANNOTATED, "app_kubernetes_io_name": "web"}, set())):
        got, = compute((series([({"up": 0}, {"up": 0})], target=target), [(FIRING, END)]))
        tap.is_(alerts_in(got), wanted, "a silent target with %s" % target)


def replicas_of_a_neighbour_do_not_count():
    """With replicas=1, no hit is meant to survive."""
    samples = {"magpie_cluster_replicas": 1, "magpie_cluster_surviving_hits_ratio": 0.5}
    got = compute(*((series([(samples, samples)], target=own) + neighbour(other), [(FIRING, END)])
                    for own, other in NEIGHBOURS))
    tap.is_(got, ["nil"] * len(NEIGHBOURS), "a cluster without replicas beside one with them")


# The value of a panel's line for the busy cluster, which repeats its work each minute.
PANELS = {
    ("Hit ratio", ""): 1 / 3,  # not a quarter: a flushed key is also a miss
    ("Nodes up", ""): 2,
    ("Requests/s", "reads"): 300 / 60,
    ("Requests/s", "writes"): 100 / 60,
    ("Errors/s", "error replies"): 1 / 60,
    ("Memory", "limit"): 128 << 20,
    ("Versions", "{{version}}"): 2,
}
SURVIVING = "Hits that survive the loss of a node"  # needs more hits than that


def panels_compute():
    """Every line of Grafana has data, and some have known values."""
    lines = grafana.lines()
    lines.append((("Hit ratio", ""), "avg(magpie:hit_ratio:rate5m * %(gets)s) / avg(%(gets)s)" % {
        "gets": 'sum without (result) (rate(magpie_lookups_total{command="get",'
                'result=~"hit|miss"}[5m]))'}))

    def asked(expression):
        return grafana.expand(expression, STATIC), END
    age = [asked(expression) for (title, _), expression in lines if title == "Eviction age"]
    share = [asked(expression) for line, expression in lines if line[0] == SURVIVING]
    lines = [(line, expression) for line, expression in lines if line[0] != SURVIVING]
    *got, evicted, kept = compute((series(BUSY), [asked(expression) for _, expression in lines]),
                                  (series(evicts_late()), age), (series(surviving(0.8)), share))
    tap.is_(float(kept.split()[-1]), 0.8, "with enough hits there is a surviving share")
    tap.is_([title for ((title, _), _), text in zip(lines, got) if text == "nil"],
            ["Eviction age", "New items are safe for"],
            "all lines have data, but no age without evictions")
    tap.is_(float(evicted.split()[-1]), 540, "with evictions there is an age")
    tap.is_(set(PANELS) - {line for line, _ in lines}, set(), "the lines with known values exist")
    for (line, _), text in zip(lines, got):
        if line in PANELS:
            tap.between(float(text.split()[-1]) / PANELS[line], 0.999, 1.001, " ".join(line))


def flash_panels_compute():
    """They have data for a node with flash, and none for other nodes."""
    lines = grafana.lines("Flash")
    questions = [(grafana.expand(text, STATIC), BEGIN + 6) for _, text in lines]
    got = compute((series(flash()), questions), (series(BUSY), questions))
    tap.is_([text == "nil" for text in got], [False] * len(lines) + [True] * len(lines),
            "the lines of flash")
    value = {line: float(text.split()[-1]) for (line, _), text in zip(lines, got)}
    tap.between(value["Hits/s by tier", "flash"] + value["Hits/s by tier", "memory"],
                99.9 / 60, 100.1 / 60, "each hit is in one tier")


def panels_keep_clusters_apart():
    """A selected cluster looks as if it were alone.  Without a selection, no line is lost."""
    lines = grafana.lines()
    nodes = [(before, {**during, "magpie_cluster_dead": 1,
                       "magpie_cluster_surviving_hits_ratio": 0.9}) for before, during in BUSY]

    def drawn(rows, selected):
        minute = BEGIN + 6  # rates span five minutes; promtool computes all rules up to then
        return compute((rows, [(grafana.expand(text, selected), minute) for _, text in lines]))

    lone = {}
    for own in (STATIC, MONITOR, ANNOTATED):
        rows = series(nodes, target=own)
        lone[str(own)] = drawn(rows, {})
        tap.is_([line for (line, _), alone, among in
                 zip(lines, lone[str(own)], drawn(rows + crowd(own), own))
                 if numbers(alone) != numbers(among)], [], "the panels of %s" % own)
    for own, other in NEIGHBOURS:
        rows = series(nodes, target=own)
        pairs = list(zip(lines, lone[str(own)],
                         drawn(rows + series(nodes, target=other) + strangers(own), {})))
        tap.is_([title for ((title, legend), _), one, both in pairs
                 if re.search("instance|job", legend)
                 and sorted(numbers(one) * 2) != numbers(both)],
                [], "each node and cluster has its own line beside %s" % other)
        tap.is_([numbers(both) for ((title, _), _), _, both in pairs
                 if title in ("Nodes up", "Dead members")], [["4"], ["2"]], "and the counts add up")


def gateways_do_not_count_as_nodes():
    """Only the panels about clients and about gateways change."""
    lines = grafana.lines()
    questions = [(grafana.expand(text, STATIC), BEGIN + 6) for _, text in lines]
    nodes = gateway({"magpie_forwarded_total": 60, "magpie_items": 5, "magpie_connections": 5})
    got = compute((series(BUSY), questions), (series(nodes), questions))
    tap.is_({title for ((title, _), _), without, beside in zip(lines, got, got[len(lines):])
             if numbers(without) != numbers(beside)},
            {"Connections", "Commands through gateways/s"}, "the panels that a gateway changes")


def main():
    """All alerts of the file."""
    program_exists()
    if not shutil.which("promtool"):
        tap.skip_all("promtool is not installed")
    rows = [(reason, condition, {"Magpie" + name for name in names.split()})
            for reason, condition, names in CONDITIONS]
    tap.is_(set(re.findall(r"- alert: (\w+)", text_of(RULES))),
            set().union(*(wanted for _, _, wanted in rows)), "each alert is tried")
    tap.is_(set(re.findall(r"- alert: (\w+)", text_of(RULES))),
            set(re.findall(r"Magpie[A-Z]\w+", text_of(TOP + "/src/types/findings.def"))),
            "each alert belongs to a finding")
    BUSY.extend(busy())
    for row in rows:
        tap.guarded(alerts_fit, *row)
    for test in (targets_that_never_answered_are_nodes_by_their_labels,
                 replicas_of_a_neighbour_do_not_count, panels_compute, flash_panels_compute,
                 panels_keep_clusters_apart, gateways_do_not_count_as_nodes):
        tap.guarded(test)
    tap.done()


if __name__ == "__main__":
    main()
