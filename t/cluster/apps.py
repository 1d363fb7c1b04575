#!/usr/bin/python3
"""Every node and gateway tells what applications experience, and names the cause of delays."""

import contextlib
import json
import os
import pathlib
import re
import socket
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import flashing  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from cluster import AGREE, Cluster, free_ports  # noqa: E402
from pauses import Traffic, pause, reads, stopped  # noqa: E402
from prefix_reports import ctl  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402

LONG = 0.9  # seconds; a busy machine causes no longer delay


@contextlib.contextmanager
def site(*options, **settings):
    """Yields three nodes and a gateway, which has served no command yet."""
    with Cluster(0, *options, wait=False, http="127.0.0.1:0", **settings) as cluster:
        for i in range(3):
            cluster.add(node_id=f"cache-{i}")
        cluster.agree()
        cluster.serves()
        with cluster.gateway("--node-id=web-1", "--http=127.0.0.1:0") as gateway:
            wait_until(lambda: gateway.ctl("sync-status")[0] == 0, AGREE)
            yield cluster, gateway


def status(server):
    return json.loads(ctl(server, "status", "--json")[1])["applications"]


def top(server):
    return json.loads(ctl(server, "top", "--count", "1", "--json")[1])


def scraped(servers):
    """Returns the sums of commands, errors and unanswered commands."""
    text = "".join(web.ask(server, "GET", "/metrics")[2].decode() for server in servers)
    return [
        sum(map(int, re.findall(rf"^magpie_app_{name} (\d+)", text, re.M)))
        for name in ("duration_seconds_count", "errors_total", "unanswered_total")
    ]


def names_first(server, subject, *words):
    def line():
        return ctl(server, *(words or ["status"]))[1].partition("\n")[0]

    pattern = rf"Commands {subject} took up to \d+ ms in the last minute"
    found = wait_until(lambda: re.search(pattern, line()))
    tap.ok(found, f"the first line says {subject}", found or line())


def each_command_counts_once():
    with site(write_level="all") as (cluster, gateway):
        servers = [*cluster.running(), gateway]
        commands, errors, unanswered = scraped(servers)
        wanted = [commands + 180, errors + 60, unanswered]
        with gateway.conn() as remote, cluster.conn() as direct:
            for conn in remote, direct:
                for i in range(30):
                    conn.set(b"k%d" % i, b"text")
                    conn.get(b"k%d" % i)
                    conn.ask(b"incr k%d 1\r\n" % i)
            wait_until(lambda: scraped(servers) == wanted)
            tap.is_(scraped(servers), wanted, "the metrics of all servers add up")
            # The node comes first: the gateway's last report may count the previous magpiectl.
            asked = cluster.node(1), gateway
            tap.ok(wait_until(lambda: all(status(s)["connections"] == 2 for s in asked), AGREE),
                   "connections")
            gateway.stop()
            tap.ok(wait_until(lambda: status(servers[1])["connections"] == 1), "a gateway ends")
            tap.is_(scraped(cluster.running()), wanted, "and its counts stay")


def paused_node_is_named():
    with site() as (cluster, gateway), Traffic(gateway, reads()) as traffic:
        pause(cluster.node(2), LONG)
        traffic.go_on()
        names_first(cluster.node(0), "for cache-2")
        names_first(gateway, "for cache-2", "top", "--count", "1")
        tap.ok(cluster.node(2).logs("process: paused for about"), "its log says so")
        seen = wait_until(lambda: (one := top(cluster.node(1)))["clients"] and
                          "web-1" in str(one["slow_commands"]) and one)
        busiest = seen["clients"][0]
        tap.is_([busiest["address"], busiest["gateway"]], ["127.0.0.1", "web-1"], "the client")
        slow = [(one["name"], one["primary"], one["key"]) for one in seen["slow_commands"]]
        tap.ok(any(one[:2] == ("web-1", "cache-2") and one[2] for one in slow), "commands", slow)


def retried_command_names_the_first_node():
    """Another node answers after the failover. The nodes have -X, unlike the gateway."""
    with site("-X", gossip_profile="lan") as (cluster, gateway):
        with Traffic(gateway, reads()) as traffic, stopped(cluster.node(2)):
            wait_until(lambda: traffic.longest > 0.1, AGREE)
            names_first(gateway, "for cache-2")

        def rows():
            return b"".join(node.once(b"stats apps\r\n") for node in cluster.running())

        is_reported = wait_until(lambda: b":primary cache-2" in rows())
        tap.ok(is_reported and b"key%3A" not in rows(), "-X hides the keys", rows())


def paused_replica_is_named():
    with site(write_level="all", replicas=3, gossip_profile="lan") as (cluster, gateway):
        writes = [b"set %s 0 0 1\r\nx\r\n" % key for key in cluster.keys_of(0, 1)]
        with Traffic(gateway, writes) as traffic, stopped(cluster.node(2)):
            wait_until(lambda: traffic.longest > 0.1, AGREE)
            names_first(gateway, "for cache-2")


def paused_gateway_blames_no_node():
    with site() as (cluster, gateway), Traffic(gateway, reads()):
        wait_until(lambda: status(cluster.node(0))["connections"] > 0)
        pause(gateway, LONG)
        names_first(cluster.node(0), "through gateway web-1")
        tap.ok(gateway.logs("process: paused for about"), "its log says so")


def pause_is_listed_for_direct_clients():
    with site() as (cluster, gateway):
        with Traffic(cluster.node(2), [b"get %s\r\n" % key for key in cluster.keys_of(2, 1)]):
            pause(cluster.node(2), LONG)
            tap.ok(wait_until(lambda: "(pause)" in str(top(gateway)["slow_commands"])), "in top")


def single_node_notices_its_pause():
    with Server("--node-id=solo") as node, Traffic(node, reads()):
        pause(node)
        names_first(node, "for solo")
        tap.is_(ctl(node, "status")[0], 0, "a delay is no failure of status")
        tap.ok(node.logs("process: paused for about"), "its log says so")


def check_waits(node, what, count, run):
    """run() sends count commands that wait.  Waits over 100 us are listed."""

    def is_listed():
        before = status(node)["commands"]
        run()
        assert wait_until(lambda: status(node)["commands"] == before + count), "each counts once"
        return what in node.once(b"stats apps\r\n")

    tap.ok(wait_until(is_listed), f"{what.decode()} is among the slow commands")


def waits_for_fsync_count():
    with (
        tempfile.TemporaryDirectory(prefix="magpie-t-") as folder,
        Server(f"--data-dir={folder}", "--fsync=always", "--slow-log=100us") as node,
        node.conn() as conn,
    ):
        wait_until(lambda: conn.ask(b"set k 0 0 1\r\nx\r\n") == b"STORED\r\n")
        writes = b"set k 0 0 1\r\nx\r\n" * 20 + b"mn\r\n"
        check_waits(node, b"(fsync)", 20, lambda: conn.ask(writes, b"MN\r\n"))


def waits_for_flash_count():
    with flashing.node() as node, node.conn() as conn:
        keys = flashing.fill(conn, 100)
        ctl(node, "config", "set", "slow_log", "100us")
        gets = b"get %s\r\n" % b" ".join(keys[:50])
        check_waits(node, b"(flash)", 50, lambda: conn.ask(gets, b"END\r\n"))
        appends = (b"append %s 0 0 1\r\nx\r\n" % key for key in keys[50:])
        before = conn.stats(b"apps")["count"]
        for line in appends:
            conn.ask(line)
        tap.is_(int(conn.stats(b"apps")["count"]) - int(before), 50, "blocked commands count once")


def slow_upload_has_its_key():
    with Server("--slow-log=1us", "-t", "1") as node, node.conn() as conn:

        def is_listed():
            conn.send(b"set video 0 0 900000\r\n")
            node.once(b"version\r\n")
            conn.ask(bytes(900000) + b"\r\n")
            return b":key video" in conn.ask(b"stats apps\r\n", b"END\r\n")

        tap.ok(wait_until(is_listed), "a value that arrives after its line")


def redis_errors_count():
    port = free_ports(1)[0]
    with Server(f"--resp-port={port}") as node, socket.create_connection(("127.0.0.1", port)) as s:
        for line in b"SET k text", b"INCR k", b"NOSUCH", b"PING":
            s.sendall(line + b"\r\n")
            s.recv(1000)
        tap.is_(status(node)["errors"], 2, "an unknown command is an error too")


def gateway_without_clients_rests():
    with site() as (_, gateway):
        tasks = pathlib.Path(f"/proc/{gateway.pid}/task").iterdir()
        (task,) = (one for one in tasks if (one / "comm").read_text() == "mp-pause\n")

        def rests():
            before = (task / "schedstat").read_text()
            return not wait_until(lambda: (task / "schedstat").read_text() != before, 1.5)

        tap.ok(wait_until(rests), "the thread that notices pauses does not wake up")


def monitoring_is_no_client():
    with Server("--http=127.0.0.1:0") as node:
        for _ in range(300):
            clients = web.ask(node, "GET", "/stats?of=clients")[2]["stats"]
        tap.is_(clients, {}, "requests for statistics are not listed")
        seen = status(node)
        tap.is_([seen["commands"], seen["delay"]], [0, None], "nor timed")


def successor_is_not_blamed_for_the_lease_of_a_dead_primary():
    with site(replicas=3, write_level="quorum") as (cluster, gateway), gateway.conn() as conn:
        key = cluster.keys_of(1, 1)[0]
        wait_until(lambda: conn.get(key) is not None)
        ring = gateway.cluster()["ring_digest"]
        cluster.kill(1)
        wait_until(lambda: gateway.cluster()["ring_digest"] != ring)
        tap.ok(conn.get(key) is not None, "the successor answers")
        named = {row["primary"] for row in top(gateway)["slow_commands"]
                 if row["key"] == key.decode() and row["us"] > 400000}
        tap.is_(named & {"cache-0", "cache-2"}, set(), "no healthy node is blamed")


if __name__ == "__main__":
    program_exists()
    tap.run(
        [
            each_command_counts_once,
            paused_node_is_named,
            retried_command_names_the_first_node,
            paused_replica_is_named,
            paused_gateway_blames_no_node,
            pause_is_listed_for_direct_clients,
            single_node_notices_its_pause,
            successor_is_not_blamed_for_the_lease_of_a_dead_primary,
            waits_for_fsync_count,
            waits_for_flash_count,
            slow_upload_has_its_key,
            redis_errors_count,
            gateway_without_clients_rests,
            monitoring_is_no_client,
        ]
    )
