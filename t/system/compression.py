#!/usr/bin/python3
"""Compression of cold items: no client notices it, and a node says why it is off."""

import os
import re
import socket
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import compressing  # noqa: E402
import packets  # noqa: E402
import resp  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from compressed_items import FLAGS, ITEMS, NUMBER, SMALL, TTL, compressed, held  # noqa: E402
from compressing import figure  # noqa: E402
from server import DEADLINE, Conn, Server, program_exists, wait_until  # noqa: E402


# -- requests: each gets a node, a key and its cas, and returns the reply -------------------------


def text(request):
    """KEY and CAS are placeholders."""
    return lambda node, key, cas: node.once(
        request.replace(b"KEY", key).replace(b"CAS", cas) + b"\r\n")


def binary(make, op, *args, with_cas=False):
    """make is a function of packets.py."""
    def run(node, key, cas):
        request = make(op, key, *args, cas=int(cas) if with_cas else 0)
        return b"".join(b"%d %s %s %s same cas: %r" % (
            a.status, a.extras.hex().encode(), a.key, a.value, a.cas == int(cas))
            for a in packets.answers(node.once(request)))
    return run


def redis(command, *args):
    """The key is the first argument."""
    def run(node, key, _):
        with Conn(socket.create_connection((node.host, node.ports["RESP INET"][0]), DEADLINE)) as c:
            return resp.ask(c, command, key, *args)
    return run


def http(method, path, body=None, **headers):
    """KEY is a placeholder in the path, CAS in the headers."""
    def run(node, key, cas):
        status, answer, data = web.ask(node, method, path.replace("KEY", key.decode()), body, {
            name.replace("_", "-"): value.replace("CAS", cas.decode())
            for name, value in headers.items()})
        if isinstance(data, dict):
            data = [data.get(name) for name in ("value", "flags", "size", "error")]
        return ("%d %r same cas: %r" % (status, data,
                                        cas.decode() in answer.getheader("ETag", ""))).encode()
    return run


# The name, the request, and how its reply begins.
TEXT = [(request.split(b"\r")[0].decode(), text(request), begins) for request, begins in [
    (b"get KEY", b"VALUE"), (b"gets KEY", b"VALUE"), (b"get KEY none KEY", b"VALUE"),
    (b"gat 5000 KEY", b"VALUE"), (b"gats 0 KEY", b"VALUE"), (b"touch KEY 5000", b"TOUCHED"),
    (b"touch KEY 0", b"TOUCHED"), (b"cas KEY 1 0 1 CAS\r\nx", b"STORED"),
    (b"cas KEY 1 0 1 1\r\nx", b"EXISTS"), (b"add KEY 0 0 1\r\nx", b"NOT_STORED"),
    (b"replace KEY 0 0 1\r\nx", b"STORED"), (b"append KEY 0 0 1\r\nx", b"STORED"),
    (b"prepend KEY 0 0 1\r\nx", b"STORED"), (b"delete KEY", b"DELETED"),
    (b"append KEY 0 0 70000\r\n" + b"x" * 70000, b"STORED"),
    (b"prepend KEY 0 0 5000\r\n" + b"x" * 5000, b"STORED"),
    (b"incr KEY 1", b"CLIENT_ERROR cannot increment"),
    (b"mg KEY v s f t c k h O7", b"VA"), (b"mg KEY s", b"HD s2"), (b"mg KEY v u", b"VA"),
    (b"mg KEY v s T5000", b"VA"), (b"mg KEY s T0", b"HD s2"), (b"mg KEY v N30", b"VA"),
    (b"mg KEY v R200000\r\nmg KEY v", b"VA"), (b"ms KEY 1 MA s\r\nx", b"HD s2"),
    (b"ms KEY 1 MP CCAS\r\nx", b"HD"), (b"ms KEY 1 ME\r\nx", b"NS"),
    (b"ms KEY 1 I C1\r\nx", b"HD"), (b"md KEY I T5000\r\nmg KEY v", b"HD\r\nVA"),
    (b"md KEY I E77\r\nmg KEY v c", b"HD\r\nVA"), (b"md KEY x", b"HD"), (b"md KEY CCAS", b"HD"),
    (b"me KEY", b"ME")]]
OTHERS = [
    ("binary get", binary(packets.packet, "get"), b"0 deadbeef"),
    ("binary getkq", binary(packets.packet, "getkq"), b"0 deadbeef user:"),
    ("binary gat", binary(packets.touch, "gat", 5000), b"0 deadbeef"),
    ("binary touch", binary(packets.touch, "touch", 5000), b"0"),
    ("binary append", binary(packets.packet, "append", b"x", with_cas=True), b"0"),
    ("binary set with cas", binary(packets.store, "set", b"x", with_cas=True), b"0"),
    ("GET", redis("GET"), b"$2"), ("MGET", redis("MGET", "none"), b"*2\r\n$2"),
    ("STRLEN", redis("STRLEN"), b":2"), ("APPEND", redis("APPEND", "x"), b":2"),
    ("GETSET", redis("GETSET", "x"), b"$2"), ("SET GET", redis("SET", "x", "GET"), b"$2"),
    ("SET NX GET", redis("SET", "x", "NX", "GET"), b"$2"),
    ("SET KEEPTTL", redis("SET", "x", "KEEPTTL"), b"+OK"),
    ("EXPIRE", redis("EXPIRE", 5000), b":1"), ("PERSIST", redis("PERSIST"), b":1"),
    ("HTTP JSON", http("GET", "/get/KEY"), b"200 ['{"),
    ("HTTP raw", http("GET", "/get/KEY", Accept="application/octet-stream"), b"200 b'{"),
    ("HTTP If-Match", http("POST", "/set?key=KEY", b"x", If_Match='"CAS"'), b"20")]
ON_NUMBERS = [
    ("incr", text(b"incr KEY 1"), b"42"), ("decr", text(b"decr KEY 40"), b"1\r"),
    ("ma", text(b"ma KEY v t D100 T5000"), b"VA 3"),
    ("binary incr", binary(packets.count, "incr"), b"0")]


def timeless(reply):
    """Rounds TTLs to 1000 s, and removes what tells time or place."""
    reply = re.sub(rb"( t|^ME \S+ exp=)(\d+)", lambda m: m[1] + b"%d" % round(int(m[2]), -3), reply)
    return re.sub(rb" (la|cls)=\d+", b"", reply)


def outcome(node, key, request):
    """The reply to a request, and the item after it."""
    cas = node.once(b"mg %s c u\r\n" % key)[len(b"HD c"):-2]
    return [timeless(reply.replace(cas, b"CAS")) for reply in (
        request(node, key, cas), node.once(b"mg %s v s f t\r\n" % key))]


def dumped(node, key):
    """The key's line in a metadump, without times and versions."""
    with node.conn() as c:
        c.send(b"lru_crawler metadump all\r\n")
        dump = b""
        while not dump.endswith(b"END\r\n"):
            dump += c.sock.recv(1 << 20) or b"closed END\r\n"
    line = re.search(rb"^key=%s .*" % key.replace(b":", b"(:|%3A)"), dump, re.M)[0]
    return re.sub(rb" (exp|la|cas|cls)=\d+", b"", line)


# -- one node ------------------------------------------------------------------------------------


def commands_reply_as_without_compression(node, plain):
    """Each request gets an item of its own, which is compressed until then."""
    texts = compressed(node, (item for item in ITEMS[::7] if item[1] != NUMBER))
    for rows, items in ((TEXT + OTHERS, texts), (ON_NUMBERS, compressed(node, ITEMS[::100]))):
        for (name, request, begins), item in zip(rows, items):
            with plain.conn() as c:
                compressing.store(c, [item], FLAGS, TTL)
            got, want = outcome(node, item[0], request), outcome(plain, item[0], request)
            tap.ok(got == want and got[0].startswith(begins), name + ": as on a plain item",
                   "got:  %.900r\nwant: %.900r" % (got, want))
        tap.ok(next(items, None), "every request had a compressed item")
    key, value = next(texts)
    with plain.conn() as c:
        compressing.store(c, [(key, value)], FLAGS, TTL)
    tap.is_(dumped(node, key), dumped(plain, key), "metadump: as for a plain item")
    with node.conn() as c:
        c.send(b"lru_crawler mgdump all\r\n")
        tap.ok(b"mg %s\r\n" % key in iter(lambda: c.line() or b"EN\r\n", b"EN\r\n"),
               "mgdump lists a compressed item")


def clients_notice_nothing():
    """Beside a node without compression."""
    ports = ("--http=127.0.0.1:0", "--resp-port=-1")
    with Server(*SMALL, *ports) as node, Server(*SMALL, *ports, "--compression=no") as plain:
        compressing.fill(node, ITEMS[:70000], FLAGS, TTL)
        commands_reply_as_without_compression(node, plain)
        key, value = next(compressed(node, ITEMS[1::700]))
        tap.ok(wait_until(lambda: held(node, [(key, value)] * 200) and
                          not any(compressed(node, [(key, value)]))),
               "an item that is read often becomes plain again")
        tap.is_(len(held(node, [(key, value)])), 1, "and keeps its value")
        tap.is_(figure(node, "corrupt_items"), 0, "no item was corrupt")


# -- when it cannot work -------------------------------------------------------------------------


def obstacles_are_reported():
    """A setting that turns compression off is reported once; a build without it, on request."""
    warning = "compression=auto has no effect: "
    for options, reason in (
            [(("-m", 8), "memory_limit is below 16m"),
             (("-f", 1.5), "an option such as -f or -n selects memcached's slab classes"),
             (("-o", "slab_automove=0"), "slab_automove or slab_reassign is off")]
            if BUILT_IN else [((), "built without libzstd")]):
        with Server(*options) as node, node.conn() as c:
            rows = c.stats(b"compression")
            tap.is_((rows["state"], rows["reason"]), ("off", reason), "stats: " + reason)
            tap.is_(node.logs(warning + reason) if BUILT_IN else warning in node.stderr(), BUILT_IN,
                    "the log at the start")
            c.ask(b"config set compression=auto\r\n")
            tap.ok(node.logs(warning + reason), "the log after config set")
        with Server(*options, "--compression=auto") as node:
            tap.ok(wait_until(lambda: warning + reason in node.stderr()), "the log with the option")
    with Server("-m", 16) as node, node.conn() as c:
        tap.is_((c.stats(b"compression")["state"] != "off", warning in node.stderr()),
                (BUILT_IN, False), "16m is enough")
        c.ask(b"config set memory_limit=15m\r\n")
        tap.ok(node.logs(warning + "memory_limit is below 16m"), "a live change is reported")


program_exists()
def helpers_compress_and_expire():
    """With many workers, other threads do that work, and the statistics still add up."""
    with Server("-m", 16, "-t", 8) as node, node.conn() as c:
        compressing.fill(node, ITEMS, FLAGS, TTL)
        tap.ok(held(node) == ITEMS, "more items than fit uncompressed are there")
        tap.ok(figure(node, "compressed_items") > 10000, "the helpers' work is counted")
        c.ask(b"flush_all\r\n")
        tap.ok(wait_until(lambda: c.stats()["curr_items"] == c.stats()["bytes"] == "0" and
                          figure(node, "compressed_items") == 0), "a flush frees them all")


with Server() as probe:
    BUILT_IN = compressing.is_built_in(probe)
if not BUILT_IN:
    tap.skip("compressed items", "built without libzstd")
tap.run([obstacles_are_reported] + BUILT_IN * [clients_notice_nothing, helpers_compress_and_expire])
