#!/usr/bin/python3
"""Causes each finding, sees it in "status", in /metrics and in a browser, and sees it go."""

import itertools
import os
import pathlib
import re
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import flashing  # noqa: E402
import overloading  # noqa: E402
import pauses  # noqa: E402
import tap  # noqa: E402
import verdicts  # noqa: E402
from certs import Authority  # noqa: E402
from changes import set_all, succeed  # noqa: E402
from cluster import CTL, Cluster, Node, free_ports, poll  # noqa: E402
from machines import Machines, records, write  # noqa: E402
from regions import POOLS, Regions, rows_of  # noqa: E402
from server import PROGRAM  # noqa: E402
from verdicts import HTTP, check, repeating, shows, status  # noqa: E402
from web import ask  # noqa: E402

# The findings that other tests cause.
ELSEWHERE = {
    "t/release/findings_release.py": "older_release versions_differ tenants_ignored settings_held",
    "t/soak/findings.py": "out_of_sync few_hits_survive evicts_early commands_slow",
    "t/scenarios/overload.py": "connection_storm writes_slowed",
    "t/scenarios/lost_lines.py": "auth_file_missing join_missing tenant_exposed",
    "t/scenarios/team_changes.py": "tenant_waits tenant_locked_out",
    "t/scenarios/network_pauses.py": "writes_dropped",
    # These last a moment, or need a fault that no test can hold steady.
    "t/unit/findings": "quorum_waits quorum_resyncs quorum_unconfirmed rings_differ flash_slow",
}
NAMED = {"node_id": "n%d", "http": "127.0.0.1:0"}
NUMBERS = itertools.count()
TOP = tempfile.TemporaryDirectory(prefix="magpie-t-")


def path(text=None):
    """A new path, with a file if there is a text."""
    new = pathlib.Path(TOP.name, str(next(NUMBERS)))
    if text is not None:
        new.write_text(text)
    return new


def new_keys():
    keys = path()
    subprocess.run([CTL, "keys", "new", keys], check=True, capture_output=True)
    return keys


def fill(node, prefix, count, size=20000):
    write(node, records(b"%s%d" % (prefix, next(NUMBERS)), count, os.urandom(size)))


def limit_files(node, size):
    resource.prlimit(node.pid, resource.RLIMIT_FSIZE, (size, resource.RLIM_INFINITY))


def lines(server, name):
    return [one["text"] for one in status(server)["findings"] if one["name"] == name]


# -- single nodes --------------------------------------------------------------------------------


def memory_and_connections():
    with Node(0, HTTP, "-M", "-m", 8, "-c", 60) as node:
        with repeating(lambda: fill(node, b"k", 100), 0.5):
            shows(node, "no_memory full")
        succeed(node, "config", "set", "memory_limit=64m", "max_items=100")
        shows(node, "max_items unsaved", gone="no_memory full")
        succeed(node, "config", "set", "memory_limit=8m", "max_items=0")

        def crowd():
            held = [node.socket() for _ in range(70)]
            poll(lambda: "max_connections" in verdicts.in_metrics(node))
            for sock in held:
                sock.close()
        with repeating(crowd, 2):
            shows(node, "max_connections", gone="max_items unsaved")
        shows(node, gone="max_connections")


def settings_that_do_not_fit():
    memory, conf = path(), path("")
    with Node(0, HTTP, "-e", memory, "--config", conf, "-o", "hot_lru_pct=10") as node:
        succeed(node, "config", "set", "memory_limit=32m")
        conf.write_text("wrong\n")
        shows(node, "memory_file_resized file_not_loaded doubtful_setting")
        succeed(node, "config", "set", "memory_limit=64m", "hot_lru_pct=40")
        conf.write_text("threads = 7\n")
        shows(node, "restart_pending", gone="memory_file_resized file_not_loaded doubtful_setting")
        conf.write_text("# as before\n")
        shows(node, gone="restart_pending")
    refusal = subprocess.run([PROGRAM, "-p", "-1", "-m", "16000000"], capture_output=True,
                             text=True, check=False).stderr
    all_mib = re.search(r"exceed .* of (\d+) MiB", refusal)[1]  # of the machine or the cgroup
    with tempfile.TemporaryDirectory(dir="/dev/shm") as folder, \
            Node(0, HTTP, "-m", all_mib, "-e", folder + "/items") as node:
        shows(node, "memory_exceeds memory_file")
        succeed(node, "config", "set", "memory_limit=16m")
        shows(node, gone="memory_exceeds memory_file")


def removed_files():
    for option in "--flash-path=%s:32m", "--memory-file=%s", "--data-dir=%s":
        file = path()
        with Node(0, HTTP, "-m", 16, option % file) as node:
            shows(node, gone="file_removed")
            moved = file.rename(path())
            shows(node, "file_removed")
            moved.rename(file)
            shows(node, gone="file_removed")


def run_without_a_marker():
    port, folder = free_ports(1)[0], path()
    env = {"TMPDIR": str(folder), "RUNTIME_DIRECTORY": None}
    with Node(0, HTTP, "-p", port, env=env) as node:
        shows(node, "crashes_unknown")
    folder.mkdir()
    with Node(0, HTTP, "-p", port, env=env) as node:
        shows(node, gone="crashes_unknown")


def certificates():
    authority, both, port = Authority(), path(), free_ports(1)[0]

    def issue(days, age=80):
        shutil.copy(authority.issue("node", days=days, age=age).both, both)
    issue(-1)
    options = ("--http=notls:127.0.0.1:0", "-l", f"127.0.0.1,btls:127.0.0.1:{port}",
               f"--tls-cert={both}")
    with Node(0, *options) as node:
        shows(node, "certificate_ended")
        issue(10)
        shows(node, "certificate_ends", gone="certificate_ended")
        issue(20)
        shows(node, gone="certificate_ends")
    issue(20, age=-1)  # a running node would not load it
    with Node(0, *options) as node:
        shows(node, "certificate_early")
        issue(20)
        shows(node, gone="certificate_early")


def authorities():
    authority, ca = Authority(), path()
    texts = [pathlib.Path(file).read_text()
             for file in (authority.cert, authority.revoke(days=-1), authority.key)]
    ca.write_text("".join(texts))
    with Node(0, "--http=notls:127.0.0.1:0", "-l", f"127.0.0.1,mtls:127.0.0.1:{free_ports(1)[0]}",
              f"--tls-cert={authority.issue('node').both}", f"--tls-ca={ca}") as node:
        shows(node, "crl_outdated ca_block_ignored")
        ca.write_text(texts[0])
        shows(node, gone="crl_outdated ca_block_ignored")


def slow_disk():
    """Clients wait for room in the log's buffer, or for their syncs."""
    for fsync, size in ("interval=1000", 900000), ("always", 10):
        with Machines(1, disks=True, fsync=fsync, **NAMED) as c:
            node = c.node(0)
            c.set_disk(0, "writes slowly")
            with repeating(lambda node=node, size=size: fill(node, b"k", 1, size), pause=0.01):
                shows(node, "disk_slow")
                tap.ok(c.folder in "".join(node.ctl("status")[1].split()), "it names the directory")
                c.set_disk(0, "runs")
            shows(node, gone="disk_slow")


def disk():
    with Machines(1, disks=True, on_disk_error="readonly", **NAMED) as c:
        fill(c.node(0), b"k", 100)
        c.leave(0)
        c.set_disk(0, "stalls")
        node = c.restart(0)
        shows(node, "recovering joining")
        c.set_disk(0, "runs")
        shows(node, gone="recovering joining")
        c.set_disk(0, "writes fail")
        fill(node, b"k", 1)
        shows(node, "disk_failed disk_read_only")
        c.set_disk(0, "runs")
        shows(node, gone="disk_failed disk_read_only")
    data = path()
    with Node(0, HTTP, f"--data-dir={data}") as node:
        fill(node, b"k", 1)
    (data / "current").rename(data / "behind")
    with Node(0, HTTP, f"--data-dir={data}") as node:
        limit_files(node, 65536)
        fill(node, b"k", 1, 900000)
        shows(node, "files_aside disk_behind")
        limit_files(node, resource.RLIM_INFINITY)
        for folder in data.glob("aside*"):
            shutil.rmtree(folder)
        shows(node, gone="files_aside disk_behind")


def flash():
    def start(size, *options):
        return Node(0, HTTP, "-m", 8, f"--flash-path={path()}:{size}", *options)

    with start("16m") as small, start("64m") as large, start("32m", "-m", 16) as failing, \
            start("64m", "--flash-write-rate=200k") as slow:
        def load():
            for node in small, slow:
                fill(node, b"k", 5, len(flashing.VALUE))
            with large.conn() as conn:
                flashing.store(conn, 2000, os.urandom(100))
        causes = (small, "flash_full"), (large, "flash_memory"), (slow, "flash_write_rate")
        with repeating(load):
            for node, name in causes:
                shows(node, name)
        succeed(failing, "config", "set", "item_size_max=8m")
        with repeating(lambda: fill(failing, b"k", 50)):
            limit_files(failing, 65536)
            shows(failing, "flash_failing flash_region")
            limit_files(failing, resource.RLIM_INFINITY)
            succeed(failing, "config", "set", "item_size_max=1m")
            shows(failing, gone="flash_failing flash_region")
        for node, name in causes:
            shows(node, gone=name)


# -- tenants, pools and gateways -----------------------------------------------------------------


def tenants():
    good = "wiki prefix=wiki: prefix=WANCache: users=wiki\nshop prefix=shop: users=shop\n"
    pools = path("wiki prefix=wiki: users=wiki\nlocks prefix=wiki:lock:\n")
    with Cluster(2, pools_file=pools, **NAMED) as c, c.gateway("--node-id=open") as plain, \
            c.gateway(HTTP, "--node-id=web", "--tenant=wiki") as wiki, \
            c.gateway("--tenant=shop") as shop:
        node = c.node(0)
        names = "tenant_refused errors tenant_unnamed pool_without_tenants gateway_unrestricted"
        with repeating(lambda: fill(wiki, b"WANCache:wiki:", 10, 1)):
            shows(node, names + " node_unrestricted")
            shows(wiki, "tenant_refused errors")
            said = [lines(server, "tenant_refused") for server in (node, plain, wiki, shop)]
            check(said[0][0].startswith("gateway web: commands of the tenant wiki") and
                  '"WANCache:wiki:"' in said[0][0], "it names gateway, tenant and prefix", said)
            check(said[1:] == [said[0], said[0], []], "only another tenant does not see it", said)
            with c.gateway(HTTP, "-X") as hiding:
                shows(hiding, "gateway_unrestricted", gone="gateway_stranded")
                said = lines(hiding, "tenant_refused"), ask(hiding, "GET", "/findings")
                check("(hidden)" in str(said) and "WANCache" not in str(said), "-X hides it", said)
            pools.write_text(good)
            with pauses.stopped(shop):
                shows(node, "gateway_silent")
            plain.stop()
            shows(node, gone=names + " gateway_silent")
        pools.write_text("wiki prefix=wiki:\n")
        shows(node, gone="node_unrestricted")


def logins():
    """Clients without a login may still look."""
    users, conf = path("ops:pw\nshop:pw\nstray:pw\n"), path("")
    with Node(0, HTTP, "-Y", users, "--require-login=no", f"--config={conf}",
              "--pools-file", path("shop prefix=shop: users=shop\n")) as server:
        shows(server, "login_unrestricted")
        conf.write_text("operators = ops, opps\n")
        shows(server, "login_without_rights operator_unknown", gone="login_unrestricted")
        conf.write_text("threads = 4\n")
        shows(server, "operators_missing", gone="operator_unknown")
        conf.write_text("operators = ops,stray\n")
        shows(server, gone="operators_missing login_without_rights")


def narrowed_tenant():
    """One node has a typo in a prefix."""
    good = "shop prefix=shop: users=shop\n"
    pools = path(good)
    with Cluster(1, pools_file=path(good), **NAMED) as c:
        c.add(pools_file=pools)
        c.agree()
        pools.write_text(good.replace("=shop:", "=shpo:"))
        shows(c.node(0), "tenant_narrowed")
        pools.write_text(good)
        shows(c.node(0), gone="tenant_narrowed")


def gateway_that_is_not_asked():
    """It pings each node only every 10 s.  Then it has more findings than a report has room for."""
    names = [f"team{number}" for number in range(8)]
    pools = path("".join(f"{name} prefix={name}: users={name}\n" for name in names))
    users = path("".join(f"{name}:secret\n" for name in names))
    with Cluster(4, "-t", 1, pools_file=pools, **NAMED) as c, c.gateway("-Y", users) as gateway:
        node = c.node(0)
        shows(node, "unprotected more_open", gone="link_fails")
        check(not poll(lambda: b"no answer on its link" in node.once(b"stats findings\r\n") and
                       "gateway" in str(lines(node, "link_fails")), 15), "its links are fine")

        def trespass():
            for name in names:
                with gateway.conn() as conn:
                    conn.set(b"login", name.encode() + b" secret")
                    conn.ask(b"get other:1\r\n")
        with repeating(trespass):
            shows(node, "unknown")
        gateway.stop()
        shows(node, gone="unknown more_open")


def stampede():
    with Cluster(2, **NAMED) as c, c.gateway(HTTP) as gateway:
        def compute():
            gateway.once(b"delete page:1\r\n" + b"get page:1\r\n" * 30 +
                         b"set page:1 0 0 1\r\nv\r\n" * 30)
        with repeating(compute):
            shows(gateway, "prefix_stampede")
        for node in c.running():
            node.once(b"stats reset\r\n")
        shows(gateway, gone="prefix_stampede")


def pools_and_prefixes():
    line = "sessions prefix=s: level=all"
    pools = path(line + "\n")
    with Cluster(2, "-m", 16, pools_file=pools, **NAMED) as c, c.gateway(HTTP) as gateway:
        node = c.node(0)

        def load():
            fill(node, b"img:", 100)
            fill(node, b"page:", 50, 2000)
            node.once(b"get %s\r\n" % b" ".join(b"page:%d" % i for i in range(100)))
        with repeating(load):
            shows(gateway, "pool_unused prefix_floods prefix_wasted")
        fill(node, b"s:", 2000)
        shows(node, "pool_unreserved", gone="pool_unused prefix_floods prefix_wasted")
        pools.write_text(line + " reserve=1g\n")
        shows(node, "pool_too_small reserves_cut", gone="pool_unreserved")
        pools.write_text(line + " reserve=80%\n")
        succeed(node, "config", "set", "memory_limit=64m")
        shows(node, "memory_uneven", gone="reserves_cut")
        set_all(c, "memory_limit=64m")
        shows(node, gone="pool_too_small memory_uneven")


def reserves_that_cannot_grow():
    pools = path("sessions prefix=s: level=all reserve=80%\n")
    with Cluster(3, "-m", 16, pools_file=pools, **NAMED) as c:
        fill(c.node(0), b"s:", 500)
        shows(c.node(0), gone="reserves_at_risk")
        fill(c.node(0), b"s:", 300)
        shows(c.node(0), "reserves_at_risk")


def encryption():
    stem, keys = path(), new_keys()
    for index in "01":
        shutil.copy(keys, f"{stem}-{index}")
    pathlib.Path(f"{stem}-1").write_text(keys.read_text() + new_keys().read_text())
    issued = Authority().issue("node")
    with Cluster(2, cluster_keys=f"{stem}-%d", **NAMED) as c, \
            c.gateway(f"--cluster-keys={keys}", "--cluster-encrypt=prefer", "-l",
                      f"127.0.0.1,btls:127.0.0.1:{free_ports(1)[0]}",
                      f"--tls-cert={issued.both}") as gateway:
        shows(c.node(0), "keys_differ encryption_optional unprotected")
        shutil.copy(keys, f"{stem}-1")
        c.node(1).proc.send_signal(signal.SIGHUP)
        poll(lambda: gateway.ctl("config", "set", "cluster_encrypt=require")[0] == 0)
        shows(c.node(0), gone="keys_differ encryption_optional unprotected")


def rotation():
    """A gateway cannot save the new key, and then restarts."""
    stem, keys = path(), new_keys()
    shutil.copy(keys, f"{stem}-0")
    os.makedirs(f"{keys}.new/full")
    with Cluster(1, cluster_keys=f"{stem}-%d", **NAMED) as c:
        node = c.node(0)
        with c.gateway(f"--cluster-keys={keys}"):
            poll(lambda: b"version" in node.once(b"stats gateways\r\n"))
            succeed(node, "keys", "rotate")
            shows(node, "keys_unsaved", gone="unsaved key_retired")
        with c.gateway(f"--cluster-keys={keys}"):
            shows(node, "key_retired", gone="keys_unsaved")
            shutil.copy(f"{stem}-0", keys)
            shows(node, gone="key_retired")


# -- clusters ------------------------------------------------------------------------------------


def seeds():
    with Cluster(2, **NAMED) as c:
        nowhere = f"127.0.0.1:{free_ports(1)[0]}"
        node = c.node(c.add(join=nowhere))
        with Node(-1, HTTP, "--weight=0", "--join=" + nowhere) as gateway:
            shows(node, "isolated")
            shows(gateway, "gateway_stranded")
            for server in node, gateway:
                succeed(server, "config", "set", "join=" + c.seeds(2))
                shows(server, gone="isolated gateway_stranded")
        succeed(node, "config", "set", "join=" + nowhere)
        shows(node, "seeds_stale")
        succeed(node, "config", "set", "join=" + c.seeds(2))
        shows(node, gone="seeds_stale")
        listed = path()
        node = c.node(c.add(join=f"file:{listed}"))
        shows(node, "seeds_unresolved")
        listed.write_text(c.seeds(3).replace(",", "\n") + "\n")
        shows(node, gone="seeds_unresolved")


def missing_seeds():
    ports = free_ports(3)
    with Cluster(0, wait=False, join=",".join(f"127.0.0.1:{port}" for port in ports),
                 write_levels="lock:=quorum", **NAMED) as c:
        node = c.node(c.add(cluster_port=ports[0]))
        shows(node, "seeds_missing too_few_seeds", gone="isolated")
        c.add(cluster_port=ports[1])
        shows(node, "seeds_unused", gone="seeds_missing too_few_seeds")
        check(status(node)["health"] == "warning", "a node that never starts is a warning")
        said = node.ctl("sync-status", "--wait", "60")[1]
        check(f"missing: the setting join names 127.0.0.1:{ports[2]}" in said, "sync-status", said)
        c.add(cluster_port=ports[2])
        shows(node, gone="seeds_unused")


def sole_seed():
    with Cluster(1, **NAMED) as c:
        c.add()
        shows(c.node(0), "no_other_seed")
        succeed(c.node(0), "config", "set", "join=" + c.seeds(None))
        shows(c.node(0), gone="no_other_seed")


def deaths():
    with Machines(3, disks=True, rereplicate_after="1h", replace_after="1h", **NAMED) as c:
        node = c.node(0)
        c.synced()
        c.kill(2)
        shows(node, "dead unconfirmed")
        c.kill(1)
        shows(node, "no_live_replica no_majority dead_or_cut_off", gone="dead")
        c.restart(1)
        c.restart(2)
        shows(node, "crashed", gone="no_live_replica no_majority dead_or_cut_off unconfirmed")
        for index in 1, 2:
            c.leave(index)
            shows(node, "stopped")
            c.restart(index)
            c.synced()
        shows(node, gone="stopped crashed")


def early_start():
    with Machines(2, disks=True, write_level="all", **NAMED) as c:
        c.synced()
        succeed(c.node(0), "set", "session", "value")
        c.leave(0)
        c.leave(1)
        with verdicts.page_lock:  # the finding ends by itself, so it cannot queue for the browser
            node = c.restart(0)
            shows(node, "behind", seconds=90)
        shows(node, "hidden", gone="behind", seconds=90)
        succeed(node, "forget", f"127.0.0.1:{c.client_ports[1]}")
        shows(node, gone="hidden joining")


def suspicion():
    """A node that reaches no other one doubts itself, so its suspicions last."""
    with Machines(4, **NAMED) as c:
        c.synced()
        c.cut([0], [1, 2, 3])
        shows(c.node(0), "suspected")
        c.heal()
        shows(c.node(0), gone="suspected")


def links_and_clocks():
    with Machines(3, **NAMED) as c:
        node = c.node(0)
        c.synced()
        c.cut([0], [1])
        shows(node, "link_relayed")
        c.cut([0, 1], [2], udp=True)
        shows(node, "unreachable", gone="link_relayed")
        c.heal()
        c.synced()
        c.set_clock(1, 60)
        shows(node, "clocks_differ", gone="unreachable")
        said = lines(node, "clocks_differ")
        check(said and not any("fail" in text for text in said), "nothing has failed yet", said)
        fill(c.node(1), b"k", 50, 1)
        check(poll(lambda: any("that of n1" in text and "level one succeed" in text
                               for text in lines(node, "clocks_differ"))),
              "it names the node, and says what writes do", lines(node, "clocks_differ"))
        c.set_clock(1, 0)
        shows(node, gone="clocks_differ")


def firewall_without_udp():
    with Machines(3, **NAMED) as c:
        node = c.node(0)
        c.synced()
        c.drop_udp(2)
        shows(c.node(2), "udp_blocked")
        check(poll(lambda: [text.partition(",")[0] for text in lines(node, "udp_blocked")] ==
                   ["n2: no UDP packet arrives from any other node"]), "it names the machine",
              lines(node, "udp_blocked"))
        c.heal()
        shows(c.node(2), gone="udp_blocked")


def broken_link():
    users, conf = path("other:secret\n"), path("")
    with Machines(1, peer_timeout="300ms", **NAMED) as c:
        node = c.node(0)
        c.add(config=conf)
        c.synced()
        conf.write_text(f"auth_file = {users}\n")  # or magpiectl would ask its client port
        c.cut([0], [1], udp=True)
        with repeating(lambda: fill(node, b"k", 40, 1)):
            shows(node, "link_fails unanswered not_checked")
        c.heal()
        shows(node, gone="link_fails unanswered not_checked")


def slow_node():
    """Without a replica, the slow node keeps its keys."""
    with Machines(3, gossip_profile="lan", replicas=1, **NAMED) as c:
        node = c.node(0)
        c.synced()
        with c.throttled(1), repeating(lambda: fill(node, b"k", 10, 1)):
            shows(node, "slow delayed")
        set_all(c, "replicas=2")
        with c.throttled(1):
            shows(node, "demoted")
        shows(node, gone="slow demoted delayed", seconds=300)


def quorum():
    with Machines(1, write_level="quorum", replicas=3, **NAMED) as c:
        shows(c.node(0), "quorum_few_nodes")
        c.add()
        shows(c.node(0), "two_nodes too_few_nodes quorum_without_disk", gone="quorum_few_nodes")
        c.add()
        c.synced()
        set_all(c, "replicas=2", "rereplicate_after=0")
        shows(c.node(0), "two_replicas", gone="two_nodes too_few_nodes")
        c.cut([0, 1], [2])
        shows(c.node(0), "quorum_few_replicas")
        shows(c.node(2), "quorum_no_majority")
        c.heal()
        shows(c.node(2), gone="quorum_no_majority quorum_few_replicas")
        c.synced()
        set_all(c, "replicas=1")
        c.cut([0, 1], [2])
        shows(c.node(0), "quorum_orphaned one_replica", gone="two_replicas")
        c.heal()
        c.synced()
        set_all(c, "write_level=one")
        shows(c.node(0), gone="quorum_orphaned one_replica quorum_without_disk")


def zones():
    with Cluster(2, zone="z%d", write_levels="lock:=quorum", rereplicate_after=0, **NAMED) as c:
        node = c.node(0)
        c.add(zone="z1")
        shows(node, "critical_zone zones_uneven")
        c.add(zone="z0")
        c.add(witness="yes")
        shows(node, "sites_without_disk sites_never_replace", gone="critical_zone zones_uneven")
        set_all(c, "write_levels=")
        shows(node, gone="sites_without_disk sites_never_replace")


def small_witness():
    """Two nodes of 32 threads have 64 links, and 200 descriptors are enough for 44."""
    with Cluster(2, "-t", "32", zone="z%d", **NAMED) as c:
        c.args = ("-c", "24")
        witness = c.add(witness="yes", zone="third")
        c.agree()
        shows(c.node(witness), gone="witness_too_small")
        c.kill(witness)
        c.under[witness] = ("prlimit", "--nofile=200")
        if os.geteuid() == 0:
            c.under[witness] += ("setpriv", "--bounding-set=-sys_resource")
        c.restart(witness, witness="yes", zone="third")
        c.agree()
        shows(c.node(witness), "witness_too_small")


def overload():
    with Cluster(1, **NAMED) as c, c.gateway(HTTP) as gateway:
        poll(lambda: gateway.once(b"set k 0 0 1\r\nx\r\n") == b"STORED\r\n")
        with c.throttled(0, stopped=0.2, running=0.001):
            with overloading.writers(gateway, 4):
                shows(gateway, "throttled", gone="overloaded")
            with overloading.writers(gateway, 8, timeout=1):
                shows(gateway, "overloaded")
                said = lines(gateway, "overloaded")
        check("commands for n0 is full; 127.0.0.1 sends" in str(said), "it names both ends", said)
        shows(gateway, gone="throttled overloaded")


def changes():
    with Cluster(3, rereplicate_after="1h", **NAMED) as c:
        node = c.node(0)
        fill(node, b"k", 2000)
        succeed(node, "config", "set", "replicas=3")
        shows(node, "settings_differ cluster_unsaved")
        succeed(node, "config", "set", "--all", "resync_rate=64k", "replicas=3")
        shows(node, "settings_change resyncing", gone="settings_differ")
        c.pause(2)
        shows(node, "settings_blocked")
        c.resume(2)
        poll(lambda: node.cluster()["alive"] == "3")
        set_all(c, "resync_rate=1g")
        set_all(c, "replicas=2")
        shows(node, gone="settings_change settings_blocked resyncing cluster_unsaved")
        set_all(c, "resync_rate=64k")
        c.node(2).once(b"cluster drain\r\n")
        shows(node, "leaving")
        for index in 0, 1:
            succeed(c.node(index), "config", "set", "resync_rate=1g")
        shows(node, gone="leaving")


def other_regions():
    with Regions("eu", "us", memory_limit="64m", **NAMED) as r:
        node = r["eu"].node(0)
        r.cut("eu", "us")
        shows(node, "region_unreachable", gone="region_behind")
        write(node, records(b"session:" + b"k" * 200, 10000, b"v"))
        shows(node, "region_behind")
        r.heal()
        r.set_pools("us", POOLS.replace("lag=1s", "lag=2s"))
        shows(node, "region_refused", gone="region_unreachable")
        r.set_pools("us", POOLS)
        shows(node, gone="region_refused region_behind")
        r["eu"].add(regions=None)
        shows(node, "region_unknown")
        shows(r["eu"].node(1), "regions_unset")
        succeed(r["eu"].node(1), "config", "set", "regions=" + r.others("eu"))
        shows(node, gone="region_unknown regions_unset")


def second_cluster_and_flushes():
    with Regions("eu", "us", **NAMED) as r:
        node = r["eu"].node(0)
        shows(node, "foreign_flushes")
        succeed(node, "config", "set", "region_flush=no")
        shows(node, gone="foreign_flushes")
        with Cluster(1, pools_file=r.path("us.pools"), region="us", regions=r.others("us")):
            shows(node, "region_rival")
        shows(node, gone="region_rival")


def regions_half_set_up():
    pools = path("local prefix=local:\n")
    with Cluster(1, pools_file=pools, region="eu",
                 regions="us=notls:127.0.0.1:%d" % free_ports(1)[0], **NAMED) as c:
        shows(c.node(0), "regions_unused")
        users = path("ops:pw\n")
        with c.gateway(HTTP, "-Y", users):  # the node reports for it
            pools.write_text(POOLS)
            shows(c.node(0), "region_login_missing", gone="regions_unused")
            users.write_text("ops:pw\nregion:pw\n")
            shows(c.node(0), gone="region_login_missing")
        pools.write_text(POOLS + "pages prefix=page: refill=300ms\n")
        shows(c.node(0), "pool_without_regions")
        pools.write_text(POOLS + "pages prefix=page: refill=300ms regions=none\n")
        shows(c.node(0), gone="pool_without_regions")
        outer = "a prefix=a: regions=deletes lag=1m\n"
        pools.write_text(POOLS + outer + "b prefix=a:b regions=deletes\n")
        shows(c.node(0), "pool_without_lag")


def flushed_region():
    with Regions("eu", "us", regions="", wait=False, **NAMED) as r:
        write(r["eu"].node(0), records(b"session:", 10, b"v"))
        succeed(r["us"].node(0), "flush")
        for name in r.names:
            succeed(r[name].node(0), "config", "set", "regions=" + r.others(name))
        shows(r["us"].node(0), "region_flushed")
        r["us"].kill(0)
        r["us"].start(0, regions=r.others("us"))
        tap.ok(r.sync(), "it is in sync after a start without files")
        tap.is_(len(r["us"].node(0).held()), 10, "with all sessions")
        shows(r["us"].node(0), gone="region_flushed")


def region_that_loses_its_data():
    with Regions("eu", "us", **NAMED) as r:
        for name, is_cut in ("region_started_empty", False), ("region_lost_changes", True):
            r["us"].kill(0)
            shows(r["eu"].node(0), "region_unreachable")
            assert poll(lambda: time.time() - int(
                rows_of(r["eu"].node(0))["us:synced_until"]) / 1000 > 5)
            if is_cut:
                r.cut("eu", "us")
            r["us"].restart(0)
            if is_cut:
                assert poll(lambda: r.states("us", "eu") == {("unreachable", "no answer for 5 s")})
                r.heal()
            tap.ok(r.sync(), "it is in sync again")
            for region in r.names:
                shows(r[region].node(0), name)


def region_that_removes_too_many_keys_during_a_cut():
    pools = "pages prefix=page: level=one regions=writes\n"
    with Regions("eu", "us", pools=pools, memory_limit="8m", **NAMED) as r:
        r.cut("eu", "us")
        write(r["eu"].node(0), records(b"page:eu", 2000, b"v"))
        with r["us"].conn() as c:
            for at in range(0, 400000, 2000):
                c.send(b"".join(b"set page:%d 0 0 100 noreply\r\n%100d\r\n" % (n, n)
                                for n in range(at, at + 2000)))
                c.ask(b"mn\r\n")
        r.heal()
        for region in r.names:
            shows(r[region].node(0), "region_crowded")


def region_that_sends_nothing():
    """One of its nodes lacks the setting, which only that region can see."""
    with Regions("eu", "us", weight=1000, **NAMED) as r:
        r.fronts = {"eu": [r["eu"].node(0)]}
        r["eu"].add(regions=None, weight=1)
        r["eu"].agree()
        r["eu"].rest()
        # The primary of the sender's name answers its status. The new node would refuse that.
        tap.is_(r["eu"].owners([b"us"]), {b"us": 0}, "the node with the setting answers")
        r["us"].kill(0)
        r["us"].start(0)
        shows(r["us"].node(0), "region_unknown", seconds=180)


def long_comparison():
    """A comparison of deletes waits for the lag."""
    with Regions("eu", "us", wait=False, pools="default regions=deletes lag=5m\n", **NAMED) as r:
        shows(r["eu"].node(0), "region_comparing", seconds=180)
        for name in r.names:
            r.set_pools(name, POOLS)
        shows(r["eu"].node(0), gone="region_comparing")


if __name__ == "__main__":
    if verdicts.run([slow_node, flash, tenants, broken_link, quorum, deaths, links_and_clocks,
                     logins, changes, seeds, memory_and_connections, encryption, pools_and_prefixes,
                     disk, gateway_that_is_not_asked, zones, certificates, settings_that_do_not_fit,
                     sole_seed, run_without_a_marker, authorities, suspicion, narrowed_tenant,
                     rotation, early_start, small_witness, reserves_that_cannot_grow, overload,
                     stampede, other_regions, regions_half_set_up, long_comparison, flushed_region,
                     region_that_sends_nothing, second_cluster_and_flushes, removed_files,
                     missing_seeds, firewall_without_udp, region_that_loses_its_data,
                     region_that_removes_too_many_keys_during_a_cut, slow_disk],
                    at_once=6):
        tap.is_(set(verdicts.SOURCE) - verdicts.seen, set(" ".join(ELSEWHERE.values()).split()),
                "each finding has a scenario")
    tap.done()
