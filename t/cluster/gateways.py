#!/usr/bin/python3
"""Tests gateways beside real nodes. t/sim/nodes has their races."""

import os
import re
import shutil
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from cluster import CTL, WAIT, Cluster  # noqa: E402
from gateway_checks import VALUES, failover_goes_unnoticed, forwards, listed, path  # noqa: E402
from machines import Verifier, read  # noqa: E402
from server import Conn, program_exists, wait_until  # noqa: E402


def memory_limit(node):
    with node.conn() as conn:
        return int(conn.stats(b"local")["limit_maxbytes"]) >> 20


def fails_with(gateway, cause):
    return wait_until(lambda: cause.encode() in gateway.once(b"set key 0 0 1\r\nx\r\n"))


def clients_notice_no_death():
    failover_goes_unnoticed(Cluster.kill)


def operators_commands_reach_the_cluster():
    with Cluster(3) as c, c.gateway() as gateway:
        tap.ok(forwards(gateway), "the gateway forwards")
        tap.is_(gateway.once(b"flush_all\r\n"), b"OK\r\n", "flush_all")
        tap.is_(set(read(c.node(0), VALUES).values()), {None}, "empties all nodes")
        tap.is_(gateway.ctl("config", "set", "--all", "memory_limit=32m")[0], 0, "config set --all")
        tap.is_([memory_limit(one) for one in (*c.running(), gateway)], [32, 32, 32, 64],
                "changes the nodes alone")
        code, text = c.node(0).ctl("warm-from", "127.0.0.1:%d" % gateway.port)
        tap.ok(code != 0 and "is a gateway" in text, "warm-from wants a node", text)
        name = "127.0.0.1:%d" % c.client_ports[2]
        c.kill(2)
        c.agree()
        tap.ok(wait_until(lambda: "2 of 3 nodes alive" in gateway.ctl("status")[1]), "status",
               gateway.ctl("status"))
        tap.is_(gateway.ctl("forget", name), (0, ""), "forget")
        tap.is_(gateway.ctl("sync-status", "--wait", WAIT),
                (0, "in sync: 2 nodes, each key on 2\n"), "has removed the dead node")


def unix_socket_serves_the_cluster():
    with Cluster(2) as c, c.gateway("-s", path("sock"), tcp=False, unix=path("sock")) as gateway:
        tap.ok(forwards(gateway), "it stores")
        tap.is_(read(c.node(0), VALUES), VALUES, "in the cluster")
        tap.ok(wait_until(lambda: len(listed(c.node(1))) == 1), "and is listed")


def keys_certificates_and_logins_work():
    authority = certs.Authority()
    issued = authority.issue("magpie")
    peer = ["--peer-cert=" + issued.cert, "--peer-key=" + issued.key, "--peer-ca=" + authority.cert]
    for name in "0", "other":
        subprocess.run([CTL, "keys", "new", path(name)], check=True)
    for name in "1", "gateway":
        shutil.copy(path("0"), path(name))
    with open(path("users"), "w") as users:
        users.write("app:secret\n")
    own = [*peer, "--cluster-keys=" + path("gateway")]
    with Cluster(2, *peer, cluster_keys=path("%d")) as c:
        with c.gateway(*own) as gateway:
            tap.ok(forwards(gateway), "a gateway with key and certificate forwards")
            with Verifier(gateway, dict(VALUES)):
                code, text = c.node(0).ctl("keys", "rotate", "--wait", WAIT)
                tap.is_(code, 0, "the keys are rotated: " + text.splitlines()[-1])
        with c.gateway(*own, "-Y", path("users"), "-Z", "-o",
                       "ssl_chain_cert=%s,ssl_key=%s" % (issued.cert, issued.key)) as gateway, \
                Conn(issued.connect(gateway.port, authority)) as conn:
            tap.is_(conn.set(b"login", b"app secret"), b"STORED\r\n", "a login under TLS")
            tap.ok(wait_until(lambda: conn.get(next(iter(VALUES))) == b"first"),
                   "the next process reads with the key that the last one has saved")
            with Conn(issued.connect(gateway.port, authority)) as stranger:
                tap.ok(stranger.ask(b"get key\r\n").startswith(b"CLIENT_ERROR"), "no login")
        for name, args, cause in (
                ("another key", [*peer, "--cluster-keys=" + path("other")], "none of this node's"),
                ("no certificate", own[-1:], "has no peer_cert"),
                ("no key", [], "requires encryption")):
            with c.gateway(*args) as gateway:
                tap.ok(gateway.logs(cause), name + ": the log says so", gateway.stderr())
                tap.ok(fails_with(gateway, "cluster_keys"), "a write too")
                tap.is_(set(read(gateway, VALUES).values()), {None}, "and nothing is read")


def key_dumps_fail_instead_of_being_empty():
    with Cluster(1, join=None) as c, c.gateway() as gateway:
        tap.ok(forwards(gateway), "the gateway forwards")
        for dump in (b"lru_crawler metadump all", b"lru_crawler mgdump hash",
                     b"stats cachedump 1 0", b"stats detail dump"):
            reply = gateway.once(dump + b"\r\n")
            tap.ok(reply.startswith(b"CLIENT_ERROR this is a gateway"), dump.decode(), reply)
        code, text = gateway.ctl("keys", "--limit", "0")
        tap.is_((code, len(text.split())), (0, len(VALUES)), "magpiectl keys asks the nodes")


def own_restrictions_hold_over_http():
    """The node allows everything."""
    with Cluster(1, join=None, slow_log="1us", http="127.0.0.1:0") as c, \
            c.gateway("-X", "-F", "--cluster-commands=no", "--http=127.0.0.1:0") as gateway:
        tap.ok(forwards(gateway), "the gateway forwards")
        stream = web.Stream(gateway, "/events?mutations=")

        def shows_keys(server, target):
            c.node(0).once(b"set secret:1 0 0 1\r\nx\r\n" + b"get secret:1\r\n" * 200)
            code, _, data = web.ask(server, "GET", target)
            return code != 200 or "secret" in str(data)

        for target in ("/prefixes", "/stats?node=all&of=hotkeys", "/stats?node=all&of=slow",
                       "/stats?node=all&of=prefixes"):
            tap.ok(wait_until(lambda t=target: shows_keys(c.node(0), t)), "the node: " + target)
            tap.ok(not shows_keys(gateway, target), "the gateway hides the keys")
        tap.ok(wait_until(lambda: shows_keys(gateway, "/health") or stream.events), "events come")
        tap.is_({data.get("key") for name, data in stream.events if name == "mutation"},
                {"(hidden)"}, "without keys")
        stream.close()
        tap.is_([web.status(gateway, "DELETE", "/keys?prefix=secret"),
                 web.status(gateway, "POST", "/cluster/join", {"place": c.seeds(None)})],
                [403, 403], "-F and cluster_commands")


def links_have_a_short_keepalive():
    with Cluster(1, join=None) as c, c.gateway() as gateway:
        tap.ok(forwards(gateway), "the gateway forwards")

        def timers():
            """Seconds until the next probe, on each idle connection to the cluster port."""
            with open("/proc/net/tcp") as table:
                found = re.findall(r":%04X \S+ 01 \S+ 02:(\w+)" % c.cluster_ports[0], table.read())
            return [int(ticks, 16) / os.sysconf("SC_CLK_TCK") for ticks in found]

        tap.ok(wait_until(lambda: 0 < max(timers(), default=0) <= 60), "a minute", timers())


def errors_name_the_cause():
    open(path("seeds"), "w").close()
    subprocess.run([CTL, "keys", "new", path("cause")], check=True)
    keys = "--cluster-keys=" + path("cause")
    with Cluster(1, join=None, installation="production") as c:
        for args, cause in (
                (["--cluster-name=other"], "differ in cluster_name"),
                (["--installation=staging"], "differ in installation"),
                ([keys], "differ in cluster_keys"),
                (["--join=file:" + path("seeds")], "resolve to no address"),
                ([keys, "--join=127.0.0.1:%d" % c.client_ports[0]], "as a cluster port")):
            with c.gateway("--http=127.0.0.1:0", *args) as gateway:
                tap.ok(fails_with(gateway, cause), cause + ": a write", gateway.stderr())
                tap.ok(cause in web.ask(gateway, "GET", "/health")[2].get("problem", ""), "/health")
                tap.ok(cause in gateway.ctl("status")[1], "status")
                code, text = gateway.ctl("keys")
                tap.ok(code == 3 and cause in text, "keys fails", text)


if __name__ == "__main__":
    program_exists()
    certs.program_exists()
    tap.run([clients_notice_no_death, operators_commands_reach_the_cluster,
             unix_socket_serves_the_cluster, keys_certificates_and_logins_work,
             key_dumps_fail_instead_of_being_empty, own_restrictions_hold_over_http,
             links_have_a_short_keepalive, errors_name_the_cause])
