#!/usr/bin/python3
"""Compression of cold items: no client notices it, restarts and clusters keep the items."""

import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import compressing  # noqa: E402
import datadirs  # noqa: E402
import packets  # noqa: E402
import resp  # noqa: E402
import tap  # noqa: E402
import values  # noqa: E402
import web  # noqa: E402
from cluster import CTL, Cluster  # noqa: E402
from compressing import figure  # noqa: E402
from server import DEADLINE, Conn, Server, program_exists, wait_until  # noqa: E402

SMALL = ("-m", 16, "-t", 2)
FLAGS, TTL = 0xdeadbeef, 100000
NUMBER = b"41".ljust(230)
# 21 MiB without compression; every 100th is a number.
ITEMS = [(b"user:%d" % i, NUMBER if i % 100 == 0 else value)
         for i, value in enumerate(values.kind("json").many(0, 85000))]
NEARLY_ALL = 0.95 * len(ITEMS)  # 16 MiB hold 0.7 of them without compression


def held(node, items=ITEMS):
    """Returns the items that the node has. Fails if a value or its flags have changed."""
    found = []
    with node.conn() as c:
        for at in range(0, len(items), 500):
            some = items[at:at + 500]
            c.send(b"get %s\r\n" % b" ".join(key for key, _ in some))
            reply, seen = b"", 0
            while not reply.endswith(b"END\r\n"):
                reply += c.sock.recv(1 << 20) or b"closed END\r\n"
            for key, value in some:
                item = b"VALUE %s %d %d\r\n%s\r\n" % (key, FLAGS, len(value), value)
                if reply.startswith(item, seen):
                    seen += len(item)
                    found.append((key, value))
            if reply[seen:] != b"END\r\n":
                raise AssertionError("not what was stored: %r" % reply[seen:seen + 400])
    return found


def compressed(node, items):
    """Yields the items that the node holds in a chunk smaller than their value."""
    with node.conn() as c:
        slabs = c.stats(b"slabs")
        for key, value in items:
            found = re.search(r" cls=(\d+)", c.ask(b"me %s\r\n" % key).decode())
            if found and int(slabs.get(found[1] + ":chunk_size", len(value))) < len(value):
                yield key, value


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


def statistics_agree(node):
    """No item is being compressed meanwhile."""
    with node.conn() as c:
        rows, general = c.stats(b"compression"), c.stats()
    stored, saved = int(rows["bytes"]), int(rows["saved_bytes"])
    for name in ("compressed_items", "saved_bytes"):
        tap.is_(sum(int(value) for key, value in rows.items() if key.endswith(":" + name)),
                int(rows[name]), "the classes' %s add up" % name)
    tap.is_(rows["bytes"], general["bytes"], "bytes are those of stats")
    tap.is_(rows["ratio"], "%.2f" % (1 + saved / stored), "the ratio follows from the bytes")
    tap.between((stored + saved) / int(general["curr_items"]), 245, 270,
                "stored and saved bytes together are those of plain items")
    metrics = web.ask(node, "GET", "/metrics")[2].decode()
    for key, metric in (("compressed_items", "compressed_items"), ("ratio", "compression_ratio"),
                        ("saved_bytes", "compression_saved_bytes")):
        tap.is_(re.findall(r'^magpie_slab_%s\{class="(\d+)"\} (\S+)' % metric, metrics, re.M),
                [(name.split(":")[0], value) for name, value in rows.items()
                 if name.endswith(":" + key)], "/metrics has %s by class" % key)
    tap.is_(web.ask(node, "GET", "/stats?of=compression")[2]["stats"]["saved_bytes"], saved,
            "/stats has the group")
    status = subprocess.run([CTL, "-s", "127.0.0.1:%d" % node.port, "status"], check=False,
                            stdout=subprocess.PIPE, text=True).stdout
    tap.ok("compression  %s items; without it, all items would take %.1f MiB\n" % (
        rows["compressed_items"], (stored + saved) / (1 << 20)) in status,
        "magpiectl status shows the size without compression", status)


def switched_off(node):
    """Turns compression off. Returns the items that the node holds."""
    before = figure(node, "decompressions")
    tap.is_(node.once(b"config set compression=no\r\n"), b"OK\r\n", "compression=no is live")
    tap.ok(node.once(b"stats compression\r\n").startswith(
        b"STAT state off\r\nSTAT reason compression=no\r\n"), "stats compression says so")
    found = held(node)
    tap.between(len(found), NEARLY_ALL, len(ITEMS), "the items stay readable")
    tap.between(figure(node, "decompressions") - before, 20000, len(ITEMS), "many are compressed")
    return found


def memory_file_keeps_compressed_items():
    """A node with compression=no reads them too."""
    folder = tempfile.mkdtemp(prefix="magpie-t-")
    options = (*SMALL, "--http=127.0.0.1:0", "-e", os.path.join(folder, "items"))
    try:
        with Server(*options) as node:
            compressing.fill(node, ITEMS, FLAGS, TTL)
            found = switched_off(node)
            tap.guarded(statistics_agree, node)
            count = figure(node, "compressed_items")
        with Server(*options, "--compression=no") as node:
            tap.is_(figure(node, "compressed_items"), count, "a warm restart counts them again")
            tap.is_(len(held(node, found)), len(found), "and keeps every item")
    finally:
        shutil.rmtree(folder)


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


def random_values_are_left_alone():
    """Twice the memory."""
    noise = values.kind("random")
    with Server(*SMALL) as node, node.conn() as c:
        for at in range(0, 100000, 1000):
            compressing.store(c, ((b"%d" % (at + i), value)
                                  for i, value in enumerate(noise.many(at, 1000))))
        rows = c.stats(b"compression")
        tap.ok(c.stats()["evictions"] != "0", "random values fill the memory")
        tap.is_([rows[name] for name in ("state", "compressions", "compressions_no_gain",
                                         "dictionary_trainings")], ["on", "0", "0", "0"],
                "none is tried, and no dictionary is trained")


# -- disk and cluster ----------------------------------------------------------------------------


def inspect(folder, *options):
    """The output of magpiectl inspect."""
    return subprocess.run([CTL, "inspect", folder.path, *options], check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.DEVNULL).stdout


def formats(folder):
    """The formats of all files."""
    return {json.loads(line)["format"] for line in inspect(folder, "--json").splitlines()}


def gets_format(node, folder, number):
    """True once all files have that format.  Waits for as long as the snapshot grows: its thread
    has a low priority, and gets little time on a busy machine."""
    def is_done():
        return not datadirs.figure(node, "snapshot_running") and formats(folder) == {number}

    most = 0
    while not wait_until(is_done):
        size = folder.unfinished_bytes()
        if size <= most:
            return wait_until(is_done)  # it may just be removing the older files
        most = size
    return True


def data_directory_restores_more_than_fits_plainly():
    """The files are compressed as long as the items are."""
    with datadirs.Folder() as folder:
        node = datadirs.start(folder, *SMALL)
        try:
            compressing.fill(node, ITEMS, FLAGS, TTL)
            node.once(b"set last 0 0 1\r\nx\r\n")
            wait_until(lambda: b"record key=last " in inspect(folder, "--dump"))
        finally:
            datadirs.crash(node)
        for end in ("a crash", "a clean stop"):
            with datadirs.start(folder, *SMALL) as node:
                tap.between(len(held(node)), NEARLY_ALL, len(ITEMS),
                            "nearly all are back after " + end)
        tap.is_(formats(folder), {2}, "the files are compressed")
        tap.between(os.path.getsize(folder.files("snapshot.")[-1]), 1, 8 << 20,
                    "the snapshot takes less than half of the memory")
        with datadirs.start(folder, *SMALL) as node:
            node.once(b"config set compression=no\r\n")
            tap.ok(gets_format(node, folder, 1),
                   "compression=no replaces them by files that every release reads")
        with datadirs.start(folder, *SMALL) as node:
            tap.between(len(held(node)), NEARLY_ALL, len(ITEMS), "those have the items too")
            tap.ok(gets_format(node, folder, 2), "and are compressed again")


def nodes_with_and_without_compression_share_items():
    """The items pass from a node with compression to one without, and on to one with."""
    with Cluster(1, "-t", 1, memory_limit="16m") as cluster:
        compressing.fill(cluster.node(0), ITEMS, FLAGS, TTL)
        changed = list(zip(range(20), compressed(cluster.node(0), ITEMS[1::100])))
        cluster.add(memory_limit="64m", compression="no")
        cluster.agree()
        with cluster.conn(1) as c:
            replies = {c.ask(b"touch %s 5000\r\nappend %s 0 0 1\r\nx\r\n" % (key, key)) + c.line()
                       for _, (key, _) in changed}
        tap.is_(replies, {b"TOUCHED\r\nSTORED\r\n"}, "either primary changes compressed items")
        now = list({**dict(ITEMS), **{key: value + b"x" for _, (key, value) in changed}}.items())
        tap.is_(cluster.leave(0), 0, "the first node leaves")
        cluster.agree()
        tap.between(len(held(cluster.node(1), now)), NEARLY_ALL, len(ITEMS),
                    "the node without compression has got nearly all")
        tap.is_(figure(cluster.node(1), "compressed_items"), 0, "and stores them plainly")
        cluster.add()
        cluster.agree()
        tap.is_(cluster.leave(1), 0, "a small node joins, and the second leaves")
        cluster.agree()
        tap.between(len(held(cluster.node(2), now)), NEARLY_ALL, len(ITEMS),
                    "the small node has compressed them as they came")


# -- when it cannot work -------------------------------------------------------------------------


def obstacles_are_reported():
    """A setting that turns compression off is reported once; a build without it, on request."""
    warning = "warning: compression=auto has no effect: "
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
with Server() as probe:
    BUILT_IN = compressing.is_built_in(probe)
if not BUILT_IN:
    tap.skip("compressed items", "built without libzstd")
tap.run([obstacles_are_reported] + BUILT_IN * [
    clients_notice_nothing, memory_file_keeps_compressed_items, random_values_are_left_alone,
    data_directory_restores_more_than_fits_plainly, nodes_with_and_without_compression_share_items])
