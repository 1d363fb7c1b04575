#!/usr/bin/python3
"""Limits, durability and logins change while the node runs, also for open connections."""

import contextlib
import os
import signal
import socket
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
import web  # noqa: E402
from cluster import free_ports  # noqa: E402
from logins import NOOP, login, plain, user_file  # noqa: E402
from server import DEADLINE, Conn, Server, pattern, wait_until  # noqa: E402

PING, PONG = b"mn\r\n", b"MN\r\n"


def change(c, text):
    tap.is_(c.ask(f"config set {text}\r\n".encode()), b"OK\r\n", text)


def refused(c, text, reason):
    reply = c.ask(f"config set {text}\r\n".encode()).decode()
    tap.ok(reply.startswith("CLIENT_ERROR") and reason in reply, f"{text} is refused", reply)


def write(path, text):
    with open(path + ".new", "w") as file:
        file.write(text + "\n")
    os.replace(path + ".new", path)
    return path


def reload(s, path, text, logged):
    write(path, text)
    s.proc.send_signal(signal.SIGHUP)
    tap.ok(wait_until(lambda: logged in s.stderr()), "log: " + logged, s.stderr())


def max_connections_grows_beyond_the_soft_limit():
    under = ("prlimit", "--nofile=128:800")
    with Server("-c", "10", under=under) as s, s.conn() as c, contextlib.ExitStack() as stack:
        refused(c, "max_connections=800", "hard limit")
        change(c, "max_connections=400")
        many = [stack.enter_context(s.conn()) for _ in range(390)]
        tap.is_({one.ask(PING) for one in many}, {PONG}, "390 clients are served")
        refused(c, "max_connections=390", "locked out")
        change(c, "max_connections=391")
        tap.is_(stack.enter_context(s.conn()).line(), pattern(b"ERROR Too many.*\r\n"), "no more")
        tap.is_({one.ask(PING) for one in many}, {PONG}, "open connections stay")


def raised_limit_admits_the_backlog():
    with Server("-o", "no_maxconns_fast") as s, s.conn() as c:
        wait_until(lambda: c.stats()["curr_connections"] == "1")  # the probe of the start has gone
        change(c, "max_connections=1")
        tap.ok(wait_until(lambda: c.stats()["accepting_conns"] == "0"), "accepting pauses")
        with s.conn() as waiting:
            change(c, "max_connections=5")
            tap.is_(waiting.ask(PING), PONG, "the waiting client is served")


def idle_timeout_closes_open_connections():
    with Server("-t", "2") as s, s.conn() as c, s.conn() as other:
        other.ask(PING)
        change(c, "idle_timeout=100ms")
        tap.ok(other.closed() and c.closed(), "both workers close their idle client")


def fsync_changes_in_both_directions():
    def syncs_of_writes(c):
        before = int(c.stats(b"persist")["journal_syncs"])
        tap.is_({c.set(b"k", b"v") for _ in range(10)}, {b"STORED\r\n"}, "writes succeed")
        return int(c.stats(b"persist")["journal_syncs"]) - before

    with user_file() as (folder, _), Server(f"--data-dir={folder}/d", "--fsync=no") as s:
        with s.conn() as c:
            refused(c, "fsync=often", "is not always")
            change(c, "fsync=always")
            tap.between(syncs_of_writes(c), 10, 20, "each reply waits for a sync")
            change(c, "fsync=no")
            tap.is_(syncs_of_writes(c), 0, "none does")
            before = c.stats(b"persist")["journal_syncs"]
            change(c, "fsync=interval=10")
            tap.ok(wait_until(lambda: c.stats(b"persist")["journal_syncs"] != before), "it syncs")
            tap.is_(c.stats(b"persist")["fsync"], "interval=10", "the statistic follows")


def only_the_file_lifts_a_configured_protection():
    with user_file() as (folder, _):
        path = write(folder + "/conf", "flush_enabled = no")
        with Server("--config=" + path) as s, s.conn() as c:
            change(c, "flush_enabled=no")
            refused(c, "flush_enabled=yes", "configured protection")
            reload(s, path, "flush_enabled = yes", "flush_enabled changed from no to yes")
            change(c, "flush_enabled=no")
            tap.is_(c.ask(b"flush_all\r\n"), pattern(b"CLIENT_ERROR.*\r\n"), "no flush")
            change(c, "flush_enabled=yes")
            tap.is_(c.ask(b"flush_all\r\n"), b"OK\r\n", "a live change can be undone")
            refused(c, "cluster_encrypt=require", "cluster_keys")


def reload_turns_logins_on():
    with user_file() as (folder, users):
        path = write(folder + "/conf", "")
        with Server("--config=" + path) as s, s.conn() as old:
            refused(old, "auth_file=" + users, "only the configuration file")
            refused(old, "require_login=yes", "set auth_file")
            reload(s, path, f"auth_file = {users}.missing", "nothing changed")
            tap.is_(old.ask(PING), PONG, "a missing file locks no client out")
            reload(s, path, f"auth_file = {users}", "auth_file changed")
            tap.ok(old.closed(), "a client without a login is disconnected")
            reload(s, path, "# lost", "removing it")
            with s.conn() as c:
                tap.is_(c.ask(PING), b"CLIENT_ERROR unauthenticated\r\n", "logins stay on")
                tap.is_(c.ask(login()), b"STORED\r\n", "a login works")
                refused(c, "require_login=no", "configured protection")
            write(users, "bob:new")
            tap.ok(wait_until(lambda: s.once(login(b"new")) == b"STORED\r\n"), "it is watched")


def binary_status(c, request):
    c.send(request)
    head = c.exact(24)
    c.exact(int.from_bytes(head[8:12], "big"))
    return head[7]


def optional_logins_become_required():
    resp, http = free_ports(2)
    with user_file() as (_, users), contextlib.ExitStack() as stack:
        options = ("--require-login=no", f"--resp-port={resp}", f"--http={http}")
        s = stack.enter_context(Server("-Y", users, *options))

        def clients():
            redis = Conn(socket.create_connection((s.host, resp), DEADLINE))
            return [stack.enter_context(c) for c in (s.conn(), s.conn(), redis)]

        def served(text, binary, redis):
            replies = text.set(b"k", b"a b"), binary_status(binary, NOOP), redis.ask(b"PING\r\n")
            return replies == (b"STORED\r\n", 0, b"+PONG\r\n")

        known, anonymous = clients(), clients()
        tap.is_(known[0].ask(login(b"wrong")), pattern(b"CLIENT_ERROR.*\r\n"), "logins are checked")
        known[0].ask(login())
        binary_status(known[1], plain(b"\0bob\0s3cret"))
        known[2].ask(b"AUTH bob s3cret\r\n")
        tap.ok(served(*known) and served(*anonymous), "all clients are served")
        tap.is_(anonymous[0].get(b"x"), None, "the password is not stored")
        tap.is_(s.once(b"get" + b" none" * 9000 + b"\r\n"), b"END\r\n", "a long first line")
        tap.is_(web.status(s, "GET", "/metrics"), 200, "HTTP is open")
        events = stack.enter_context(Conn(socket.create_connection((s.host, http), DEADLINE)))
        tap.ok(b" 200 " in events.ask(b"GET /events HTTP/1.0\r\nHost: localhost\r\n\r\n"), "events")
        refused(anonymous[0], "require_login=yes", "log in first")
        change(known[0], "require_login=yes")
        tap.ok(all(c.closed() for c in anonymous), "clients without a login are disconnected")
        tap.ok(served(*known), "the others stay")
        tap.is_(web.status(s, "GET", "/metrics"), 401, "HTTP needs a login")
        tap.ok(wait_until(lambda: events.line() == b""), "the stream of events ends")


if __name__ == "__main__":
    tap.run(
        [
            max_connections_grows_beyond_the_soft_limit,
            raised_limit_admits_the_backlog,
            idle_timeout_closes_open_connections,
            fsync_changes_in_both_directions,
            only_the_file_lifts_a_configured_protection,
            reload_turns_logins_on,
            optional_logins_become_required,
        ]
    )
