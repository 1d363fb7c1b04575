#!/usr/bin/python3
"""Exceeds the resource limits in "Resource limits for clients" of doc/limits.md."""

import http.client
import os
import re
import resource
import socket
import sys
import tempfile
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
import web  # noqa: E402
from crowds import MIB, crowd, disperse, grows, resident  # noqa: E402
from packets import packet  # noqa: E402
from server import DEADLINE, REFERENCE, Server, program_exists, wait_until  # noqa: E402


def announced_sizes_reserve_no_memory():
    """Sizes are only words: nothing is reserved for them."""
    huge = (b"set a 0 0 2000000000\r\n", b"ms a 2000000000\r\n", b"x" * 4096)
    with Server() as s, s.conn() as c:
        before = resident(s)
        tap.is_([s.once(line + b"x") for line in huge[:2]] + [c.stats()["store_too_large"]],
                [b"", b"", "2"], "set and ms: refused at once, answered only behind the data")
        with s.conn() as k:
            k.send(huge[2])
            tap.is_(k.line(), b"", "an endless line: refused at once")
        head = packet("set", b"a", b"", b"\0" * 8, bodylen=0xffffffff)
        with s.conn() as k:
            k.send(head)
            tap.ok(k.exact(8)[6:8] in (b"\0\3", b"\0\4", b""), "a binary packet of 4 GiB, too")
        held = [crowd(s, 50, line + b"x") for line in huge]
        held.append(crowd(s, 50, head))
        grows(s, before, 4 * MIB, "and nothing is kept for them")
        tap.is_(c.set(b"a", b"1"), b"STORED\r\n", "others are served")
        disperse(sum(held, []))


def endless_commands_are_limited():
    """Half a get of many keys is kept, as far as read_buf_mem_limit allows."""
    half = b"get " + b"k" * 200 + (b" " + b"k" * 200) * 400  # 80 kB
    with Server("-c", 1000, "-o", "read_buf_mem_limit=16") as s, s.conn() as c:
        before = resident(s)
        held = crowd(s, 300, half)
        tap.ok(wait_until(lambda: int(c.stats()["read_buf_oom"]) >= 50),
               "300 times half a line of 80 kB: some have to go", c.stats()["read_buf_oom"])
        grows(s, before, 24 * MIB, "read_buf_mem_limit is kept")
        tap.is_(c.set(b"a", b"1"), b"STORED\r\n", "others are served")
        disperse(held)


def unauthenticated_clients_are_closed():
    """If logins are required, a client that does not log in is closed."""
    with tempfile.NamedTemporaryFile("w") as users:
        users.write("me:secret\n")
        users.flush()
        with Server("-Y", users.name, "--login-timeout=0") as s:
            held = crowd(s, 100)
            with s.conn() as c:
                tap.is_(c.set(b"-", b"me secret"), b"STORED\r\n", "a client logs in")
                c.ask(b"config set login_timeout=100ms\r\n")
                tap.ok(wait_until(lambda: int(c.stats()["curr_connections"]) < 5),
                       "stays, and 100 others are closed", c.stats()["curr_connections"])
            disperse(held)


def descriptor_exhaustion_spares_open_clients():
    """When the system has no more of them, clients that are there are served, and others wait."""
    with Server("-c", 1000, "-r") as s, s.conn() as c:  # -r lets its user read /proc/PID/fd
        c.set(b"a", b"1")
        used = len(os.listdir("/proc/%d/fd" % s.pid))
        resource.prlimit(s.pid, resource.RLIMIT_NOFILE, (used + 50, used + 50))
        held = crowd(s, 100, b"get a\r\n")
        tap.ok(wait_until(lambda: c.stats()["accepting_conns"] == "0"), "no descriptor is left")
        tap.is_(c.get(b"a"), b"1", "an open connection is served")
        began, before = time.monotonic(), s.switches()
        time.sleep(0.2)
        wakeups = s.switches() - before
        tap.ok(wakeups < 400 * (time.monotonic() - began), "the node does not try without end",
               wakeups)
        disperse(held[:60])
        answers = [sock.recv(100) for sock in held[60:]]
        tap.is_(set(answers), {b"VALUE a 0 1\r\n1\r\nEND\r\n"}, "waiting clients are served then")
        disperse(held[60:])


def http_get(port, path, headers=None, source="127.0.0.1"):
    """The status of one request, from that address of this machine."""
    conn = http.client.HTTPConnection("127.0.0.1", port, timeout=DEADLINE,
                                      source_address=(source, 0))
    conn.request("GET", path, headers=headers or {})
    status = conn.getresponse().status
    conn.close()
    return status


def idle_http_connections_block_no_request():
    """Idle HTTP connections and stalled requests block no other client."""
    with Server("--http=127.0.0.1:0") as s:
        port = s.ports["HTTP"][0]
        stream = http.client.HTTPConnection("127.0.0.1", port, timeout=DEADLINE)
        stream.request("GET", "/events")
        tap.is_(stream.getresponse().status, 200, "a client opens an event stream")
        held = [socket.create_connection(("127.0.0.1", port), DEADLINE) for _ in range(64)]
        tap.is_(http_get(port, "/health"), 200, "64 say nothing: /health is answered")
        for number in range(300):
            held.append(socket.create_connection(("127.0.0.1", port), DEADLINE))
            held[-1].sendall((b"GET /hea", b"PUT /put HTTP/1.1\r\nHost: localhost\r\n"
                                           b"Content-Length: 9\r\n\r\n{")[number % 2])
        tap.is_([http_get(port, "/health", source=source) for source in ("127.0.0.1", "127.0.0.2")],
                [200, 200], "300 more stop within a request: so it is")
        metrics = web.ask(s, "GET", "/metrics")[2]
        tap.ok(re.search(rb"^magpie_http_crowded_total [1-9]", metrics, re.M),
               "idle ones were closed to make room, before their timeout")
        with s.conn() as c:
            c.set(b"k", b"v")
        tap.ok(http_get(port, "/metrics") == 200 and s.status("Threads") < 200,
               "there are no more threads than connections may be", s.status("Threads"))
        stream.sock.settimeout(0.1)
        try:
            tap.ok(stream.sock.recv(4096) != b"", "the event stream stays open")
        except TimeoutError:
            tap.ok(True, "the event stream stays open")
        stream.close()
        disperse(held)


def token_guessing_is_throttled():
    """A client that sends many wrong tokens is refused for a while; others are not."""
    with Server("--http=127.0.0.1:0", "--http-token=s3cret", "--failed-logins=2") as s:
        port = s.ports["HTTP"][0]
        said = [http_get(port, "/stats", {"Authorization": "Bearer %d" % i}) for i in range(5)]
        tap.is_(said, [401] * 2 + [429] * 3, "two wrong ones, and no more are looked at")
        right = {"Authorization": "Bearer s3cret"}
        tap.is_(http_get(port, "/stats", right), 429, "nor is the right one")
        tap.is_(http_get(port, "/health", right), 200, "/health wants none")
        tap.is_(http_get(port, "/stats", right, "127.0.0.2"), 200, "others are served")


def main():
    """All of it."""
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached has other limits")
    tap.run([unauthenticated_clients_are_closed, announced_sizes_reserve_no_memory,
             endless_commands_are_limited, descriptor_exhaustion_spares_open_clients,
             idle_http_connections_block_no_request, token_guessing_is_throttled])


if __name__ == "__main__":
    main()
