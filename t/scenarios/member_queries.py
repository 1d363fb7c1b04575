#!/usr/bin/python3
"""A node or a gateway asks all members at once, for the HTTP routes and for magpiectl."""

import concurrent.futures
import contextlib
import json
import os
import pathlib
import re
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import keyrings  # noqa: E402
import tap  # noqa: E402
import tenants  # noqa: E402
import web  # noqa: E402
from cluster import WAIT, Cluster, poll  # noqa: E402
from logins import login  # noqa: E402
from server import program_exists  # noqa: E402

SMALL = {"http": "127.0.0.1:0", "threads": 1, "node_id": "n%d"}
END = b"END\r\n"


def failing(node):
    """Returns the names of the members that do not answer the node."""
    rows = web.ask(node, "GET", "/stats?node=all")[2]["nodes"]
    return [row["name"] for row in rows if "stats" not in row]


def sockets(node):
    """Returns the open sockets of a process."""
    found = set()
    for entry in os.scandir(f"/proc/{node.pid}/fd"):
        with contextlib.suppress(OSError):
            found.add(os.readlink(entry.path))
    return {name for name in found if name.startswith("socket:")}


def connections(node, ports):
    """Returns the node's sockets that are connected to one of these ports."""
    with open("/proc/net/tcp") as table:
        rows = [line.split() for line in table][1:]
    return sockets(node) & {f"socket:[{row[9]}]" for row in rows if int(row[2][-4:], 16) in ports}


def member_line(node, commands):
    """Returns the command that asks for the statistics of this node."""
    return f"stats member {node.cluster()['self']} {commands}\r\n".encode()


def connections_are_kept_renewed_and_closed():
    with keyrings.new_cluster(3, **SMALL) as c:
        node = c.node(0)
        before = connections(node, c.cluster_ports)
        tap.is_(failing(node), [], "all members answer")
        kept = connections(node, c.cluster_ports) - before
        with concurrent.futures.ThreadPoolExecutor(6) as pool:
            paths = ["/stats?node=all", "/prefixes", "/pools"] * 10
            statuses = set(pool.map(lambda path: web.status(node, "GET", path), paths))
        tap.is_(statuses, {200}, "also six requests at once")
        tap.ok(
            poll(
                lambda: len(now := connections(node, c.cluster_ports) - before) == 2 and now <= kept
            ),
            "over the first connection to each",
        )
        tap.is_(node.ctl("keys", "rotate", "--wait", WAIT)[0], 0, "the key is rotated")
        tap.is_(failing(node), [], "all answer afterwards")
        tap.is_(kept & sockets(node), set(), "and the connections with the old key are closed")
        tap.is_(c.leave(2), 0, "a kept connection does not hinder a stop")
        c.restart(2)
        c.agree()
        before = connections(node, c.cluster_ports[2:])
        tap.is_(failing(node), [], "a restarted member answers the first request")
        kept = connections(node, c.cluster_ports[2:]) - before
        tap.ok(kept and poll(lambda: not kept & sockets(node)), "an idle connection closes")


def frozen_members_are_named_and_delay_no_other():
    with Cluster(6, **SMALL) as c, concurrent.futures.ThreadPoolExecutor(1) as pool:
        node = c.node(0)
        line = member_line(c.node(1), "stats")
        before = connections(node, c.cluster_ports[5:])
        for index in range(1, 5):
            c.pause(index)
        names = pool.submit(failing, node)
        tap.ok(poll(lambda: connections(node, c.cluster_ports[5:]) - before), "the last is asked")
        with node.conn() as gone:
            gone.send(line)
        tap.is_(web.status(node, "GET", "/health/live"), 200, "the node answers meanwhile")
        tap.is_(names.result(), ["n1", "n2", "n3", "n4"], "the route names the frozen members")
        code, out = node.ctl("sync-status", "--timeout", "1")
        tap.ok(code == 1 and all(f"n{i} " in out for i in range(1, 5)), "so does sync-status", out)
        for index in range(1, 5):
            c.resume(index)
        tap.ok(poll(lambda: not failing(node)), "they answer after the freeze")
        with c.gateway() as gateway, gateway.conn() as conn:
            poll(lambda: gateway.once(line).endswith(END))
            c.pause(1)
            conn.ask(b"version\r\n" + line)
            tap.is_(gateway.stop(), 0, "a process stops while a request waits")
            c.resume(1)


def gateways_give_the_verdict_of_nodes_that_require_logins():
    with tenants.files() as files:
        settings = dict(files.settings, require_login="yes", **SMALL)
        with Cluster(3, login=login(b"pw", b"admin"), **settings) as c:
            for options in ((), ("--tenant=shop",), ("--tenant=unnamed",)):
                with c.gateway(*options) as gateway:
                    code, out = gateway.ctl("sync-status", "--wait", WAIT)
                    tap.ok(code == 0 and "in sync: 3 nodes" in out, f"in sync with {options}", out)
                    status = json.loads(gateway.ctl("status", "--json")[1])
                    tap.is_(status["distinct_keys"], 0, "status has the figures of all nodes")
            with c.gateway("--tenant=shop") as gateway:
                gateway.ctl("sync-status", "--wait", WAIT)
                c.kill(2)
                code, out = gateway.ctl("sync-status")
                tap.ok(code == 1 and "n2 " in out, "a dead node fails the check at once", out)


def clients_gain_no_right():
    with tenants.files() as files, Cluster(2, **files.settings, **SMALL) as c:
        node, other = c.node(0), c.node(1)
        c.serves()
        with other.conn() as conn:
            for i in range(200):
                conn.set(b"secret:%d" % i, b"v")
        line = member_line(other, "stats pools,stats prefixes,stats settings all")
        users = [tenants.User(node, name) for name in ("admin", "shop", "bank")] * 20
        with concurrent.futures.ThreadPoolExecutor(len(users)) as pool:
            said = list(pool.map(lambda user: user.say(line), users))
        tap.is_(
            [(b"STAT bank:" in text, text.endswith(END)) for text in said],
            [(True, True), (False, True), (True, True)] * 20,
            "each of many clients at once sees only its own pools",
        )
        tap.is_(
            ["secret" in str(user.http("GET", "/stats?node=n1&of=prefixes")) for user in users[:6]],
            [True, False, True] * 2,
            "the same holds for HTTP",
        )
        rows = node.once(member_line(other, "stats prefixes") + b"mn\r\n")
        tap.ok(b"largest" not in rows and rows.endswith(END + b"MN\r\n"), "keys are left out", rows)
        refused = "", "stats reset", "stats cachedump 1 0", "stats detail dump", "stats hotkeys"
        refused += "stats,flush_all", "stats,stats", "stats,,stats ring", "stats\rflush_all"
        for commands in refused:
            reply = node.once(member_line(other, commands))
            tap.ok(reply.startswith(b"CLIENT_ERROR"), f"{commands!r} is refused", reply)
        for line in (b"stats member\r\n", b"stats member 1 stats\r\n", member_line(node, "stats")):
            tap.ok(node.once(line).startswith(b"CLIENT_ERROR"), "so is an ID of no other member")
        replies = node.once(member_line(other, "stats node") * 2000)
        tap.is_(replies.count(END) + replies.count(b"_ERROR"), 2000, "a flood gets all its replies")


def plant(gateway, node):
    """Puts the word "planted" into hot keys, slow commands, prefixes, refusals and the log."""
    for server in (gateway, node):
        with server.conn() as conn:
            for i in range(200):
                conn.set(b"planted:%d" % i, b"planted" * 3000)
                conn.get(b"planted:0")
    with node.conn() as conn:
        conn.ask(login(b"planted", b"shop"))
        conn.ask(b"get planted-refused:1\r\n")
    lists = b"apps", b"hotkeys", b"slow", b"prefixes", b"pools", b"findings"
    return all(b"planted" in node.once(b"stats %s\r\n" % name) for name in lists)


def report_has_all_members_and_no_key_or_secret():
    with tenants.files("shop prefix=planted: users=shop\n") as files:
        files.users.write_text("shop:planted\n")
        private = {"http_token": "planted", "write_levels": "planted-level:=all", "slow_log": "1us"}
        with (
            keyrings.new_cluster(4, **files.settings, **private, **SMALL) as c,
            c.gateway("--cluster-keys=" + keyrings.path(4), "--slow-log=1us") as gateway,
            c.gateway("--cluster-keys=" + keyrings.path(4), "--key-prefix=planted:") as prefixed,
        ):
            prefixed.ctl("sync-status", "--wait", WAIT)
            code, text = prefixed.ctl("report", "-")
            leaks = [line for line in text.splitlines() if "planted" in line]
            tap.is_((code, leaks), (0, []), "a gateway's report lacks its key_prefix")
            gateway.ctl("sync-status", "--wait", WAIT)
            tap.ok(poll(lambda: plant(gateway, c.node(0))), "the statistics have the keys")
            key = pathlib.Path(keyrings.path(0)).read_text().split()[-1]
            c.kill(3)
            poll(
                lambda: re.search(rb"events:.*,died,.*,n3\r", c.node(0).once(b"stats history\r\n"))
            )
            c.pause(2)
            for name, server, count in (("node", c.node(0), 2), ("gateway", gateway, 3)):
                path = files.folder / name
                said = server.ctl("report", str(path))
                tap.is_(said, (0, f"wrote {path}: 2 of 4 nodes answered\n"), f"through a {name}")
                text = path.read_text()
                leaks = [line for line in text.splitlines() if "planted" in line or key in line]
                tap.is_(leaks, [], "the report has no key, value or secret")
                parts = "magpie_version ", "memory_limit ", "## stats ring", "## stats history"
                tap.is_({text.count("\n" + part) for part in parts}, {count}, "it has each part")
                tap.ok(re.search(r"^events:.*,died,.*,n3$", text, re.M), "and events")
                missing = re.findall(r"# node (\w+)\nmissing: ", text)
                tap.is_(missing, ["n2", "n3"], "it names the frozen and the dead member")
            tap.is_(gateway.ctl("report", str(path))[0], 3, "no file is overwritten")
            c.resume(2)


program_exists()
tap.run(
    [
        connections_are_kept_renewed_and_closed,
        frozen_members_are_named_and_delay_no_other,
        gateways_give_the_verdict_of_nodes_that_require_logins,
        clients_gain_no_right,
        report_has_all_members_and_no_key_or_secret,
    ]
)
