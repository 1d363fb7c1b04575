#!/usr/bin/python3
"""Checks what containers, proxies and scripts expect of a server that replaces memcached."""

import os
import select
import socket
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import packets  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from server import (DEADLINE, REFERENCE, Conn, Server, exits, program_exists,  # noqa: E402
                    wait_until)

LOOPBACK = ("-l", "127.0.0.1", "-p", "-1")
LARGE = b"x" * 1200000


def blanks_around_option_values_are_skipped():
    """Container manifests pass an option and its value as one argument."""
    with Server("-m +32", "-o modern,idle_timeout= 60", "-c\t50 ", "--threads= 2", "-B ascii") as s, \
            s.conn() as conn:
        rows = conn.stats(b"settings")
        tap.is_([rows[name] for name in ("maxbytes", "idle_timeout", "maxconns", "num_threads")],
                [str(32 << 20), "60", "50", "2"], "values with blanks take effect")
    tap.is_(exits(*LOOPBACK, "-m 32 -c 50")[0], 64, "two options in one argument are refused")


def variables_of_other_services_are_ignored():
    """Kubernetes sets them for every service with a name that starts with "magpie-"."""
    links = {"SERVICE_HOST": "127.0.0.1", "SERVICE_PORT": "80", "SERVICE_PORT_WEB": "80",
             "PORT": "sctp://127.0.0.1:80", "PORT_80_TCP_PROTO": "tcp", "PORT_80_UDP_PORT": "80",
             "PORT_80_SCTP_ADDR": "127.0.0.1"}
    env = {"MAGPIE_%s_%s" % (service, name): value for name, value in links.items()
           for service in ("HTTP", "CLUSTER", "A_0", "LONG" * 14)}
    with Server(env=dict(env, MAGPIE_THREADS="2")) as s, s.conn() as conn:
        tap.is_(conn.stats()["threads"], "2", "settings beside them take effect")
    for typed, meant in (("MEMORY_LIMT", "memory_limit"), ("CLUSTR_PORT", "cluster_port")):
        code, said = exits(*LOOPBACK, env={"MAGPIE_" + typed: "1"})
        tap.ok(code == 64 and "did you mean '%s'" % meant in said, typed + " is refused", said)


def listeners_of_memcacheds_help_are_accepted():
    """Tags have a form without brackets, for shells."""
    with Server("-l", "proto[ascii]:tag_tools_:127.0.0.1:0,tag[services]:127.0.0.1:0") as s:
        tap.is_([len(s.ports["TCP INET"]), s.once(b"mn\r\n")], [2, b"MN\r\n"], "both listen")


def metadata_file_of_memcached_is_reported():
    """memcached leaves FILE.meta beside the file of -e."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
        path = os.path.join(folder, "items")

        def write(suffix, content):
            with open(path + suffix, "wb") as file:
                file.write(content)

        for content, word in ((b"", "empty"), (b"\0junk", "corrupt")):
            write(".meta", content)
            with Server("-e", path) as s:
                tap.ok(s.logs("items.meta: it is %s; ignored" % word), "ignored if " + word)
        write(".meta", b"Tmain\nKmaxbytes 67108864\n")
        write("", LARGE)
        with Server("-e", path) as s:
            tap.ok(wait_until(lambda: "starts empty" in s.stderr()), "a valid one: cold start")
            tap.ok(not os.path.exists(path + ".meta"), "a rollback does not find it")


def check_late_reply(server, name, request, expected, port=None):
    """Sends all but the last byte, waits until the server has read that, and expects silence."""
    sock = socket.create_connection(("127.0.0.1", port or server.port), DEADLINE)
    with Conn(sock) as conn, server.conn() as other:
        due = int(other.stats()["bytes_read"]) + len(request) - 1

        def has_read():
            nonlocal due
            due += len(b"stats\r\n")
            return int(other.stats()["bytes_read"]) >= due

        conn.send(request[:-1])
        is_silent = wait_until(has_read) and not select.select([sock], [], [], 0.02)[0]
        conn.send(request[-1:])
        reply = conn.finish()
        tap.ok(is_silent and reply.count(expected) == 1, name, (is_silent, reply))


def check_large_values(server, key, where):
    """A value that is too large, in each protocol."""
    sized = (key, len(LARGE), LARGE)
    for name, request in (("set", b"set %s 0 0 %d\r\n%s\r\n" % sized),
                          ("ms", b"ms %s %d\r\n%s\r\n" % sized),
                          ("binary set", packets.store("set", key, LARGE))):
        with server.conn() as conn:
            conn.set(key, b"old")
            check_late_reply(server, "%s: %s" % (where, name), request, b"oo large")
            tap.is_(conn.get(key), None, "%s: %s removes the old value" % (where, name))


def refusal_follows_the_data():
    """twemproxy closes the connection that its clients share if a reply comes earlier."""
    with Server("-t", "1", "-m", "2", "-M", "--resp-port=-1") as s, s.conn() as conn:
        check_large_values(s, b"k", "one node")
        for name, request, expected in (
                ("a long key", b"set %s 0 0 1\r\nx\r\n" % (b"k" * 300), b"CLIENT_ERROR"),
                ("a long opaque", b"ms k 1 O%s\r\nx\r\n" % (b"o" * 99), b"CLIENT_ERROR"),
                ("a bad mode", b"ms k 5000 MZ\r\n%s\r\n" % LARGE[:5000], b"CLIENT_ERROR"),
                ("an unknown opcode", packets.packet(0x55, b"", b"body"), b"Unknown command")):
            check_late_reply(s, name, request, expected)
        check_late_reply(s, "RESP", b"*4\r\n$3\r\nSET\r\n$1\r\nk\r\n$%d\r\n%s\r\n$2\r\nNX\r\n"
                         % (len(LARGE), LARGE), b"-ERR", s.ports["RESP INET"][0])
        for key in range(3):
            conn.set(b"%d" % key, LARGE[:800000])
        check_late_reply(s, "no memory", b"set k 0 0 800000\r\n%s\r\n" % LARGE[:800000],
                         b"of memory")
    with Cluster(2) as c:
        check_large_values(c.node(0), c.keys_of(1, 1)[0], "forwarded")


def emptied_item_gets_client_flags():
    """Clients mark tombstones by them."""
    with Server() as s:
        tap.is_(s.once(b"ms k 1 F3\r\nx\r\nmd k x F7\r\nmg k f s\r\nmd k x\r\nmg k f\r\n"),
                b"HD\r\nHD\r\nHD f7 s0\r\nHD\r\nHD f0\r\n", "md x with and without F")


if __name__ == "__main__":
    program_exists()
    if REFERENCE:
        tap.skip_all("the messages are Magpie's")
    tap.run([blanks_around_option_values_are_skipped, variables_of_other_services_are_ignored,
             listeners_of_memcacheds_help_are_accepted, metadata_file_of_memcached_is_reported,
             refusal_follows_the_data, emptied_item_gets_client_flags])
