#!/usr/bin/python3
"""Exceeds the resource limits in the table "Limits" of doc/security.md."""

import contextlib
import http.client
import os
import resource
import shutil
import socket
import struct
import sys
import tempfile
import threading
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import resp  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster  # noqa: E402
from netns import private_address  # noqa: E402
from packets import packet  # noqa: E402
from server import (REFERENCE, SANITIZED, Conn, Server, program_exists,  # noqa: E402
                    wait_until)

MIB = 1 << 20
CROWD = 200 if SANITIZED else 2000  # concurrent hostile connections


def crowd(s, count, first=b"", window=None):
    """So many connections, each of which says first and then nothing.  window: bytes that may be
    on their way to it."""
    held = []
    for _ in range(count):
        sock = s.socket()
        if window:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, window)
        sock.sendall(first)
        held.append(sock)
    return held


def disperse(held):
    """They leave."""
    for sock in held:
        sock.close()


def resident(s):
    """Bytes of memory in use."""
    return s.status("VmRSS") * 1024


def peaks(s, before, most, name):
    """The node has never had more than so many bytes beyond those."""
    grows(s, before - (s.status("VmHWM") * 1024 - resident(s)), most, name)


def grows(s, before, most, name):
    """The node took at most so many bytes since then."""
    if SANITIZED:
        tap.skip(name, "built with a sanitizer")
        return
    tap.ok(resident(s) - before <= most, name,
           "%d KiB more" % ((resident(s) - before) // 1024))


def idle_partial_commands_cost_little():
    """Thousands of connections that stall in the middle of a command cost little and block no
    client."""
    with Server("-c", CROWD + 100) as s, s.conn() as c:
        before = resident(s)
        silent = crowd(s, CROWD // 2)
        slow = crowd(s, CROWD // 2, b"get ")
        tap.ok(wait_until(lambda: int(c.stats()["curr_connections"]) > CROWD),
               "%d connections that never end a command" % CROWD)
        for _ in range(3):  # a byte now and then
            for sock in slow:
                sock.sendall(b"x")
        tap.is_(c.set(b"a", b"1"), b"STORED\r\n", "others are served")
        grows(s, before, CROWD * 4096, "4 KiB for each at most")
        disperse(silent + slow)
    with Server("-o", "idle_timeout=1") as s, s.conn() as c:
        held = crowd(s, 20, b"get ")
        tap.ok(wait_until(lambda: c.stats()["idle_kicks"] == "20"),
               "idle_timeout closes them, idle_kicks counts")
        disperse(held)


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
    with Server() as s, s.conn() as c:
        before, line = resident(s), b"get " + b"kkkkkkk " * (10 * MIB // 8)
        held = [s.socket() for _ in range(40)]
        senders = [threading.Thread(target=send_until_closed, args=(sock, line)) for sock in held]
        for thread in senders:
            thread.start()
        tap.ok(wait_until(lambda: "out of buffer memory; closed" in s.stderr()),
               "without one, lines that never end are closed when others wait")
        peaks(s, before, 44 * MIB, "and the total is kept, apart from holes in the heap")
        tap.is_(c.set(b"a", b"1"), b"STORED\r\n", "others are served")
        for sock, thread in zip(held, senders):
            with contextlib.suppress(OSError):
                sock.shutdown(socket.SHUT_RDWR)
            thread.join()
        disperse(held)


def send_until_closed(sock, data):
    """The node may close the connection first."""
    with contextlib.suppress(OSError):
        sock.sendall(data)


def long_requests_wait_for_buffers():
    """The Redis protocol buffers whole values.  Four times the total arrive at the same time."""
    request = resp.encode(b"SET", b"k", b"v" * 1000000)
    with Server("--resp-port=-1") as s:
        before = resident(s)
        place = ("127.0.0.1", s.ports["RESP INET"][0])
        conns = [Conn(socket.create_connection(place, 30)) for _ in range(128)]
        half = threading.Barrier(len(conns))
        answers = []

        def upload(conn):
            conn.send(request[:100000])
            half.wait()
            for at in range(100000, len(request), 100000):
                conn.send(request[at:at + 100000])
            answers.append(conn.line())
            conn.close()
        threads = [threading.Thread(target=upload, args=(conn,)) for conn in conns]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        tap.is_(answers, [b"+OK\r\n"] * len(conns), "all values are stored")
        peaks(s, before, 44 * MIB, "within the total")
        tap.ok(SANITIZED or wait_until(lambda: resident(s) < before + 16 * MIB),
               "which returns to the system", resident(s) - before)


def unsent(s):
    """Bytes that the kernel has to send for a server."""
    with open("/proc/net/tcp") as lines:
        rows = [line.split() for line in lines][1:]
    return sum(int(row[4].partition(":")[0], 16) for row in rows
               if int(row[1].partition(":")[2], 16) == s.port)


def unread_replies_are_limited():
    """Small values are copied for a client that does not read, up to a limit."""
    asks, answer = 500, 3023
    with Server("-c", 3000) as s, s.conn() as c:
        c.set(b"a", b"v" * 3000)
        before = resident(s)
        held = crowd(s, 600, b"get a\r\n" * asks, window=4096)
        tap.ok(wait_until(lambda: int(c.stats()["response_obj_count"]) >= 600), "600 do not read")
        grows(s, before, 34 * MIB, "the total for buffers is kept")
        tap.ok(wait_until(lambda: unsent(s) < 600 * 320 * 1024), "and as much in the kernel",
               unsent(s))
        tap.is_(c.get(b"a"), b"v" * 3000, "others are served")
        got = 0
        while got < asks * answer:
            got += len(held[-1].recv(1 << 20))
        tap.is_(got, asks * answer, "a client that reads after all gets everything")
        disperse(held)


def clients_that_pin_all_memory_are_closed():
    """Partial values and unread replies pin items. A client is closed if it does that for long
    while no other client can store anything."""
    def recovers(name, held, s, c):
        """Whatever they keep, others can store again soon."""
        def stored():
            return all(c.set(b"z%d-%d" % (size, i), b"z" * size) == b"STORED\r\n"
                       for size in (100, 3000, 90000, 700000) for i in range(3 * MIB // size))
        tap.ok(wait_until(stored), name, c.stats()["store_no_memory"])
        disperse(held)

    with Server("-c", 3000) as s, s.conn() as c:
        held = [crowd(s, 1, b"set a%d 0 0 60000\r\nx" % i)[0] for i in range(2000)]
        recovers("2000 half values of 60 kB", held, s, c)
    # A Unix socket, because the kernel buffers some MB for a TCP client that does not read.
    path = os.path.join(tempfile.mkdtemp(prefix="magpie-t-"), "socket")
    with Server("-s", path, tcp=False, unix=path) as s, s.conn() as c:
        for i in range(1000):
            c.set(b"k%d" % i, b"v" * 60000)
        held = []
        for i in range(100):
            keys = b" ".join(b"k%d" % ((i * 10 + j) % 1000) for j in range(30))
            held += crowd(s, 1, b"get " + keys + b"\r\n")
        tap.ok(wait_until(lambda: int(c.stats()["response_obj_count"]) >= 100) and
               int(c.stats()["response_obj_bytes"]) < 2 * MIB,
               "unread values are sent from where they are stored", c.stats())
        recovers("100 clients that do not read their 2 MB", held, s, c)
    shutil.rmtree(os.path.dirname(path))


def watchers_and_prefixes_are_limited():
    """The memory for watchers and for prefix statistics is limited."""
    with Server() as s, s.conn() as c:
        watching = [s.conn() for _ in range(25)]
        said = [w.ask(b"watch evictions\r\n") for w in watching]
        full = b"WATCHER_TOO_MANY log watcher limit reached\r\n"
        tap.is_((said.count(b"OK\r\n"), said.count(full)), (20, 5), "20 may watch")
        for w in watching:
            w.close()
        tap.ok(wait_until(lambda: s.once(b"watch evictions\r\n").startswith(b"OK")),
               "others when they have gone")
        c.ask(b"stats detail on\r\n")
        before = resident(s)
        for i in range(0, 200000, 1000):
            gets = b"".join(b"get p%d:x\r\n" % j for j in range(i, i + 1000))
            c.ask(gets + b"mn\r\n", b"MN\r\n")
        c.ask(b"stats detail off\r\n")
        rows = c.ask(b"stats detail dump\r\n", b"END\r\n").count(b"PREFIX ")
        tap.between(rows, 60000, 65536, "prefixes of 200,000 are counted")
        grows(s, before, 32 * MIB, "in some MiB")


def unauthenticated_clients_are_closed():
    """If logins are required, a client that does not log in is closed."""
    with tempfile.NamedTemporaryFile("w") as users:
        users.write("me:secret\n")
        users.flush()
        with Server("-Y", users.name, "--login-timeout=1s") as s:
            held = crowd(s, 100)
            with s.conn() as c:
                tap.is_(c.set(b"-", b"me secret"), b"STORED\r\n", "a client logs in")
                tap.ok(wait_until(lambda: int(c.stats()["curr_connections"]) < 5),
                       "stays, and 100 others are closed", c.stats()["curr_connections"])
            disperse(held)


def descriptor_exhaustion_spares_open_clients():
    """When the system has no more of them, clients that are there are served, and others wait."""
    with Server("-c", 1000) as s, s.conn() as c:
        c.set(b"a", b"1")
        used = len(os.listdir("/proc/%d/fd" % s.pid))
        resource.prlimit(s.pid, resource.RLIMIT_NOFILE, (used + 50, used + 50))
        held = crowd(s, 100, b"get a\r\n")
        tap.ok(wait_until(lambda: c.stats()["accepting_conns"] == "0"), "no descriptor is left")
        tap.is_(c.get(b"a"), b"1", "an open connection is served")
        before, start = time.process_time(), s.switches()
        time.sleep(0.5)
        tap.ok(s.switches() - start < 200, "the node does not try without end",
               (s.switches() - start, time.process_time() - before))
        disperse(held[:60])
        answers = [sock.recv(100) for sock in held[60:]]
        tap.is_(set(answers), {b"VALUE a 0 1\r\n1\r\nEND\r\n"}, "waiting clients are served then")
        disperse(held[60:])


def idle_cluster_connections_block_no_join():
    """Idle connections and stalled handshakes at the cluster port do not keep nodes apart."""
    with Cluster(3) as c:
        c.kill(2)
        c.agree()
        goes_on, came = [True], [0]

        def besiege():
            held = []
            while goes_on[0]:
                for node in (c.node(0), c.node(1)):
                    held.append(socket.create_connection(("127.0.0.1", node.cluster_port), 10))
                    held[-1].sendall(b"\x16" if len(held) % 4 < 2 else b"M")
                    came[0] += 1
                if len(held) > 300:
                    held.pop(0).close()
                    held.pop(0).close()
                time.sleep(0.002)
            disperse(held)
        thread = threading.Thread(target=besiege)
        thread.start()
        try:
            tap.ok(wait_until(lambda: came[0] > 300), "hundreds hold the cluster port")
            c.start(2)
            c.agree()
            with c.node(2).conn() as k:
                tap.is_(k.set(b"a", b"1"), b"STORED\r\n", "a node joins all the same")
        finally:
            goes_on[0] = False
            thread.join()
        tap.note("%d connections" % came[0])


def http_get(port, path, headers=None, source="127.0.0.1"):
    """The status of one request, from that address of this machine."""
    conn = http.client.HTTPConnection("127.0.0.1", port, timeout=10, source_address=(source, 0))
    conn.request("GET", path, headers=headers or {})
    status = conn.getresponse().status
    conn.close()
    return status


def idle_http_connections_block_no_request():
    """Idle HTTP connections and stalled requests block no other client."""
    with Server("--http=127.0.0.1:0") as s:
        port = s.ports["HTTP"][0]
        stream = http.client.HTTPConnection("127.0.0.1", port, timeout=10)
        stream.request("GET", "/events")
        tap.is_(stream.getresponse().status, 200, "a client opens an event stream")
        held = [socket.create_connection(("127.0.0.1", port), 10) for _ in range(64)]
        start = time.monotonic()
        tap.is_(http_get(port, "/health"), 200, "64 say nothing: /health is answered")
        for number in range(300):
            held.append(socket.create_connection(("127.0.0.1", port), 10))
            held[-1].sendall((b"GET /hea", b"PUT /put HTTP/1.1\r\nHost: localhost\r\n"
                                           b"Content-Length: 9\r\n\r\n{")[number % 2])
        tap.is_([http_get(port, "/health", source=source) for source in ("127.0.0.1", "127.0.0.2")],
                [200, 200], "300 more stop within a request: so it is")
        tap.ok(time.monotonic() - start < 5, "at once", time.monotonic() - start)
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
    with Server("--http=127.0.0.1:0", "--http-token=s3cret", "--failed-logins=20") as s:
        port = s.ports["HTTP"][0]
        said = [http_get(port, "/stats", {"Authorization": "Bearer %d" % i}) for i in range(25)]
        tap.is_(said, [401] * 20 + [429] * 5, "20 wrong ones, and no more are looked at")
        right = {"Authorization": "Bearer s3cret"}
        tap.is_(http_get(port, "/stats", right), 429, "nor is the right one")
        tap.is_(http_get(port, "/health", right), 200, "/health wants none")
        tap.is_(http_get(port, "/stats", right, "127.0.0.2"), 200, "others are served")


def forged(source, target, data):
    """Sends a datagram with another local port as its source. Returns None without the
    privilege."""
    try:
        raw = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_UDP)
    except PermissionError:
        return None
    with raw:
        raw.sendto(struct.pack(">4H", source, target, 8 + len(data), 0) + data, ("127.0.0.1", 0))
    return True


def udp_reply_loop_ends():
    """One datagram in the name of another server must not have the two talk for ever."""
    with Server("-U", "-1") as a, Server("-U", "-1") as b, a.conn() as c, b.conn() as d:
        ports = [s.ports["UDP INET"][0] for s in (a, b)]
        for conn in (c, d):  # an answer in which there are requests
            conn.set(b"a", b"\r\nget a\r\nget a\r\n")
        for request in (b"what?\r\n", b"get a\r\n"):
            before = int(c.stats()["bytes_read"])
            if not forged(ports[1], ports[0], struct.pack(">4H", 1, 0, 1, 0) + request):
                tap.skip("two servers, one datagram", "not root")
                return
            tap.ok(wait_until(lambda: int(c.stats()["bytes_read"]) >= before + 15),
                   "one datagram: %r" % request)
            time.sleep(0.2)
            read = int(c.stats()["bytes_read"]) - before
            tap.ok(read < 600, "two servers do not answer each other for ever", read)


def udp_amplification_is_rate_limited():
    """Short requests must not send unlimited large replies to the source address that they
    claim."""
    with private_address() as here:
        if not here:
            tap.skip("a limit on what one address is sent by UDP", "no network namespace")
            return
        with Server("-U", "-1", "--udp-rate=1m", host=here) as s, s.conn() as c:
            c.set(b"a", b"v" * 50000)
            with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 * MIB)
                sock.connect((here, s.ports["UDP INET"][0]))
                before = int(c.stats()["bytes_written"])
                start = time.monotonic()
                while time.monotonic() < start + 0.5:
                    for _ in range(10):
                        sock.send(struct.pack(">4H", 1, 0, 1, 0) + b"get a\r\n")
                    time.sleep(0.005)
                sent = int(c.stats()["bytes_written"]) - before
                most = (2 + time.monotonic() - start) * MIB
            tap.ok(MIB < sent < most,
                   "an address is sent what udp_rate allows, a second in advance",
                   "%d of %d bytes" % (sent, most))


def main():
    """All of it."""
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached has other limits")
    tap.run((idle_partial_commands_cost_little, unauthenticated_clients_are_closed,
             announced_sizes_reserve_no_memory, endless_commands_are_limited,
             long_requests_wait_for_buffers,
             unread_replies_are_limited, clients_that_pin_all_memory_are_closed,
             watchers_and_prefixes_are_limited, descriptor_exhaustion_spares_open_clients,
             idle_cluster_connections_block_no_join, idle_http_connections_block_no_request,
             token_guessing_is_throttled, udp_reply_loop_ends, udp_amplification_is_rate_limited))


if __name__ == "__main__":
    main()
