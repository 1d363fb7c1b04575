#!/usr/bin/python3
"""A node that should have a cluster and has none is neither ready nor in sync."""

import itertools
import os
import pathlib
import signal
import socket
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
import web  # noqa: E402
from cluster import Cluster, free_ports, poll  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402


def site(count=0, **settings):
    return Cluster(count, "-t", "1", wait=count > 0, http="127.0.0.1:0", **settings)


def at(*ports):
    return ",".join(f"127.0.0.1:{port}" for port in ports)


def shows(node, name, **wanted):
    def seen():
        return {key: value for key, value in node.cluster().items() if key in wanted}

    poll(lambda: seen() == wanted)
    tap.is_(seen(), wanted, name)


def is_isolated(node, name, **more):
    shows(node, name, ready="yes", isolated="yes", sync_status="no", in_sync="no", **more)
    codes = [web.status(node, "GET", path) for path in ("/health", "/health/ready")]
    tap.is_(codes, [200, 503], "it serves, but is not ready")
    code, said = node.ctl("sync-status")
    tap.ok(code != 0 and "has not found its cluster" in said, "sync-status says why", said)


def is_well(node, name, **more):
    shows(node, name, isolated="no", sync_status="all", **more)
    tap.ok(poll(lambda: web.status(node, "GET", "/health/ready") == 200), "it is ready")


def set_join(node, seeds, *more):
    code, said = node.ctl("config", "set", "join=" + seeds, *more)
    tap.ok(code == 0, "join is live", said)


def useless_seeds_isolate_until_the_node_is_its_own():
    with socket.create_server(("127.0.0.1", 0)) as silent, site(1, cluster_name="other") as other:
        is_well(other.node(0), "a node without join", seeds="none")
        for name, join, seeds in (
            ("refuses", at(*free_ports(1)), "stale"),
            ("is silent", at(silent.getsockname()[1]), "stale"),
            ("has another cluster_name", other.seeds(None), "stale"),
            ("does not resolve", f"file:{other.node(0).dir}/none", "unresolved"),
        ):
            with site() as c:
                node = c.node(c.add(join=join))
                is_isolated(node, "the seed " + name, seeds=seeds)
                set_join(node, c.seeds(None))
                is_well(node, "its only seed is itself", seeds="ok")


def nodes_that_find_only_each_other_are_isolated():
    """None of them is a seed."""
    with site(3) as old, site(join=at(*free_ports(1))) as c:
        c.add()
        c.node(c.add()).ctl("join", c.seeds(1))
        c.agree()
        with c.gateway("--http=127.0.0.1:0") as gateway:
            for node in *c.running(), gateway:
                is_isolated(node, f"process {node.index}", alive="2")
            set_join(c.node(0), old.seeds(None))
            for node in *c.running(), gateway:
                is_well(node, f"process {node.index} after the correction", alive="5")


def isolated_nodes_grant_no_lock():
    def locks(node):
        return {node.once(b"set lock%d 0 0 1\r\nx\r\n" % number) for number in range(20)}

    refused = {b"SERVER_ERROR too few nodes that hold the key can be reached\r\n"}
    with site(write_levels="lock=quorum") as c:
        c.add(join=at(*free_ports(1)))
        c.add()
        c.agree()
        for node in c.running():
            shows(node, f"node {node.index}", ready="yes", epoch_pending="no", quorum="refused")
            tap.is_(locks(node), refused, "it refuses all locks")
            tap.is_(node.once(b"set page 0 0 1\r\nx\r\n"), b"STORED\r\n", "but no other key")
        set_join(c.node(0), c.seeds(None))
        tap.ok(poll(lambda: locks(c.node(0)) == {b"STORED\r\n"}), "until the seeds are right")


def first_start_needs_most_seeds():
    ports = free_ports(3)
    with site(join=at(*ports)) as c:
        is_isolated(c.node(c.add(cluster_port=ports[2])), "one of three")
        c.add(cluster_port=ports[1])
        for node in c.running():
            is_well(node, "two of three", seeds="ok", missing_seeds=at(ports[0]))


def first_listed_seed_founds_the_cluster():
    ports = sorted(free_ports(3), reverse=True)
    with site(join=f"localhost:{ports[0]},{at(*ports[1:])}") as c:
        node = c.node(c.add(cluster_port=ports[0]))
        is_well(node, "the others refuse", lacks_seeds="yes")
        tap.ok(node.logs("seeds that have never answered: 127.0.0.1:"), "it warns")
        c.add(cluster_port=ports[1])
        is_well(node, "two of three", lacks_seeds="no", alive="2")


def nodes_without_most_seeds_serve_all_but_locks():
    ports = free_ports(5)
    lock = b"set lock 0 0 1\r\nx\r\n"
    with site(join=at(*ports), write_levels="lock=quorum") as c:
        node = c.node(c.add(cluster_port=ports[3]))
        c.add(cluster_port=ports[4])
        with c.gateway("--http=127.0.0.1:0", "--join=" + at(*ports)) as gateway:
            for process in *c.running(), gateway:
                is_well(process, f"process {process.index}", alive="2")
                tap.is_(process.once(b"flush_all\r\n"), b"OK\r\n", "it flushes")
                tap.ok(b"SERVER_ERROR" in process.once(lock), "but grants no lock")
        said = node.ctl("status")[1]
        tap.ok(all(at(port) in said for port in ports[:3]), "status names the seeds", said)
        tap.ok("[critical: too_few_seeds]" in said, "and the refusal", said)
        set_join(node, at(*ports[3:]), "--all")
        tap.ok(poll(lambda: node.once(lock) == b"STORED\r\n"), "until the seeds are right")


def founded_cluster_forgets_its_flush_when_it_meets_the_real_one():
    ports = free_ports(3)
    keys = [b"key:%d" % number for number in range(100)]
    with site(3) as old, site(join=at(*ports)) as c:
        with old.conn() as conn:
            for key in keys:
                conn.set(key, b"value")
        node = c.node(c.add(cluster_port=ports[0]))
        is_well(node, "the first seed")
        c.add()
        for node in c.running():
            is_well(node, "and another node", alive="2")
        shows(node, "they lack seeds", lacks_seeds="yes")
        tap.is_(node.once(b"flush_all\r\n"), b"OK\r\n", "they flush")
        set_join(node, old.seeds(None), "--all")
        is_well(node, "they join", alive="5")
        with old.conn() as conn:
            found = conn.ask(b"get %s\r\n" % b" ".join(keys), b"END\r\n")
        tap.is_(found.count(b"VALUE "), len(keys), "all keys are left")


def commands_wait_in_the_first_seconds_of_a_lone_node():
    with tempfile.TemporaryDirectory() as top, site() as c:
        os.chmod(top, 0o755)
        users, pools = pathlib.Path(top, "users"), pathlib.Path(top, "pools")
        users.write_text("admin:secret\nshop:secret\n")
        pools.write_text("shop prefix=shop: users=shop\n")
        code, said = c.node(c.add(join=None)).ctl("sync-status")
        tap.ok(code == 0, "sync-status waits", said)
        with Server("--cluster=yes", "--cluster-port=0", f"--auth-file={users}",
                    f"--pools-file={pools}") as node:
            for name, reply in (b"shop", b"CLIENT_ERROR access denied"), (b"admin", b"STORED"):
                with node.conn() as conn:
                    conn.set(b"auth", name + b" secret")
                    said = conn.ask(b"set page 0 0 1\r\nx\r\n")
                    tap.ok(said.startswith(reply), f"a write by {name.decode()}", said)


def drain(c, index):
    c.rest()
    c.node(index).ctl("drain")
    c.node(index).wait()
    c.kill(index)


def replace_seed(c):
    """Leaves the nodes 1 and 2. Their only seed is gone."""
    c.settings["join"] = at(c.cluster_ports[0])
    c.add()
    c.add()
    c.agree()
    drain(c, 0)
    for node in c.running():
        is_well(node, "the seed is gone", seeds="stale", members="2")


def stale_seeds_show_and_can_be_replaced():
    with site(1) as c, c.gateway() as gateway:
        shows(gateway, "a gateway", seeds="ok", isolated="no")
        replace_seed(c)
        shows(gateway, "the gateway's too", seeds="stale", isolated="no")
        c.leave(1)
        is_well(c.restart(1), "the other node calls one that has restarted", alive="2")
        set_join(gateway, c.seeds(0), "--all")
        set_join(gateway, c.seeds(0))
        for node in *c.running(), gateway:
            shows(node, "new seeds", seeds="ok")
        for join, why in ("", "restart"), ("a:b", "join: "), ("file:x", "configuration file"):
            said = gateway.once(f"config set join={join}\r\n".encode()).decode()
            tap.ok("CLIENT_ERROR" in said and why in said, f"join={join} is refused", said)


def remembered_members_serve_as_seeds():
    with tempfile.TemporaryDirectory() as top:
        os.chmod(top, 0o777)
        with site(1, data_dir=top + "/%d") as c:
            replace_seed(c)
            tap.is_(c.end(), "", "all nodes stop")
            for node in c.restart(1), c.restart(2):
                is_well(node, "and find each other", alive="2", seeds="stale")
            drain(c, 2)
            is_well(c.node(1), "the last node", members="1")
            c.leave(1)
            is_well(c.restart(1), "knows that after a restart")
            c.leave(1)
            is_isolated(c.restart(1, join=at(*free_ports(1))), "unless it has other seeds")


def node_that_only_itself_has_as_a_seed_returns():
    port = free_ports(1)[0]
    with tempfile.TemporaryDirectory() as top, site(data_dir=top + "/%d", join=at(port)) as c:
        os.chmod(top, 0o777)
        first = c.node(c.add(cluster_port=port))
        c.add()
        c.add()
        is_well(first, "the seed of all nodes", alive="3", seeds="ok")
        for index in 1, 2:
            set_join(c.node(index), c.seeds(0))
        is_well(first, "no other node would call it", seeds="stale")
        c.leave(0)
        is_well(c.restart(0, cluster_port=port), "it calls the members of its last run", alive="3")


def await_readiness(node):
    """Asks more often than members call a seed."""
    return wait_until(lambda: web.status(node, "GET", "/health/ready") == 200)


def rolling_restart_by_readiness_keeps_the_keys_of_one_seed():
    keys = [b"key:%d" % number for number in range(300)]
    for own_seed, end in itertools.product((False, True), ("stop", "kill", "drain")):
        port = free_ports(1)[0]
        first = {"cluster_port": port, "join": at(port) if own_seed else None}
        with site(join=at(port), gossip_profile="lan") as c:
            c.add(**first)
            c.add()
            c.add()
            c.agree()
            is_well(c.node(0), f"{end}, with join={first['join']}")
            with c.conn() as conn:
                for key in keys:
                    conn.set(key, b"value")
            for index in range(3):
                c.rest()
                {"stop": c.leave, "kill": c.kill, "drain": lambda i: drain(c, i)}[end](index)
                poll(lambda: all(node.cluster()["alive"] == "2" for node in c.running()))
                node = c.restart(index, **({} if index else first))
                await_readiness(node)
                tap.is_(node.cluster()["alive"], "3", f"node {index} is not ready alone")
            with c.conn() as conn:
                found = conn.ask(b"get %s\r\n" % b" ".join(keys), b"END\r\n")
            tap.is_(found.count(b"VALUE "), len(keys), "all keys are left")


def restarted_seed_waits_for_members_that_call_late():
    """Members before 0.5.0 can take 15 s. A first start beside it shows when three have passed."""
    port = free_ports(1)[0]
    with site(join=at(port)) as c:
        c.add(cluster_port=port)
        c.add()
        c.agree()
        c.node(1).proc.send_signal(signal.SIGSTOP)
        try:
            c.kill(0)
            seed = c.restart(0, cluster_port=port)
            for _ in range(2):
                with site() as other:
                    is_well(other.node(other.add(join=None)), "a first start is ready")
            tap.is_(web.status(seed, "GET", "/health/ready"), 503, "the seed still waits")
            code, said = seed.ctl("sync-status")
            tap.ok(code != 0 and "members of an earlier run" in said, "sync-status says why", said)
        finally:
            c.node(1).proc.send_signal(signal.SIGCONT)
        is_well(seed, "until the member calls", alive="2")


def first_node_serves_while_it_waits_for_calls():
    with site() as c:
        node = c.node(c.add(join=None))
        tap.ok(poll(lambda: web.status(node, "GET", "/health") == 200), "it serves")
        said = [node.once(b"stats findings\r\n")]
        poll(lambda: said.append(node.once(b"stats findings\r\n")) or b"health ok" in said[-1])
        tap.ok(b":name isolated" not in b"".join(said), "the wait raises no alarm", said[0])
        is_well(node, "it ends by itself")


def reload_changes_seeds_but_no_role():
    with tempfile.TemporaryDirectory() as top, site(1) as c:
        os.chmod(top, 0o755)
        path = pathlib.Path(top, "conf")
        path.write_text("slow_log = 1s\n")
        node = c.node(c.add(join=None, config=path))
        with Server(f"--config={path}") as alone:
            path.write_text(f"slow_log = 2s\njoin = {c.seeds(1)}\n")
            alone.proc.send_signal(signal.SIGHUP)
            is_well(node, "a node gets seeds", alive="2", seeds="ok")
            tap.ok(alone.logs("join changed in the file and needs a restart"), "a standalone node")
            tap.ok(alone.logs("slow_log changed"), "but it takes the other lines")


def seeds_of_the_join_command_are_unsaved():
    with site(1) as c, c.conn(c.add(join=None)) as conn:
        c.node(1).ctl("join", c.seeds(1))
        tap.ok(poll(lambda: conn.stats(b"node").get("unsaved_settings") == "join"), "stats node")


if __name__ == "__main__":
    program_exists()
    tap.run(
        [
            useless_seeds_isolate_until_the_node_is_its_own,
            nodes_that_find_only_each_other_are_isolated,
            isolated_nodes_grant_no_lock,
            first_start_needs_most_seeds,
            first_listed_seed_founds_the_cluster,
            nodes_without_most_seeds_serve_all_but_locks,
            founded_cluster_forgets_its_flush_when_it_meets_the_real_one,
            commands_wait_in_the_first_seconds_of_a_lone_node,
            stale_seeds_show_and_can_be_replaced,
            remembered_members_serve_as_seeds,
            node_that_only_itself_has_as_a_seed_returns,
            rolling_restart_by_readiness_keeps_the_keys_of_one_seed,
            restarted_seed_waits_for_members_that_call_late,
            first_node_serves_while_it_waits_for_calls,
            reload_changes_seeds_but_no_role,
            seeds_of_the_join_command_are_unsaved,
        ]
    )
