#!/usr/bin/python3
"""Runs gateways with a tenant's key, and plays one that ignores the rules.

The frames, purposes and opcodes come from src/, so a new one fails until it has a decision here.
"""

import contextlib
import os
import re
import shutil
import signal
import struct
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import keyrings  # noqa: E402
import rights  # noqa: E402
import sealed  # noqa: E402
import tap  # noqa: E402
from cluster import AGREE  # noqa: E402
from gateway_checks import listed  # noqa: E402
from keyrings import ctl, path  # noqa: E402
from machines import read, write  # noqa: E402
from peer_link import FRAMES, PURPOSES, Link, command, hash_of, source, text  # noqa: E402
from server import exits, wait_until  # noqa: E402
from tenant_gateways import (FOREIGN, OTHERS, OWN, SHARED, as_cluster, as_shop,  # noqa: E402
                             cluster, derive, stores)
from tenants import User  # noqa: E402

OPEN_FRAMES = {"COMMANDS", "PART", "PING", "PULL", "AWAIT"}
CLOSED_FRAMES = {"ANSWERS", "PONG", "RECORDS", "MERGED", "RESYNC", "LATER", "HOT", "OFFER",
                 "VERDICTS", "FLOORS", "REMOVALS", "LOOKUP", "FOUND", "VIEW", "EVENTS"}
OPEN_PURPOSES, CLOSED_PURPOSES = {"DATA", "SYNC", "TEXT", "RELAY", "ECHO"}, {"PROBE"}
READS = {"GET", "GETS", "LOOK", "INSPECT", "META_GET", "META_DEBUG"}
WRITES = {"GAT", "GATS", "SET", "ADD", "REPLACE", "APPEND", "PREPEND", "CAS", "DELETE", "INCR",
          "DECR", "TOUCH", "COUNT", "EXPIRE", "TRANSACT", "META_SET", "META_DELETE", "META_ARITH"}
OF_REGIONS = {"REGION", "REGION_STORE"}
OPS = {name: (int(wire), kind, flags) for name, kind, wire, flags in re.findall(
    r"^COMMAND\((\w+), +\S+ +(\w+), +\w+, +([1-9]\d*), +\w+, +([^,]+)",
    source("types/commands.def"), re.M)}
LIST, COUNT, STAMP, APPLY, SWEEP, EXPLAIN = range(6)
VERSIONS_PER_MS = 1 << 20
REQUEST = struct.pack("<BBBBHHQQQ", 0xb6, 1, 0, 1, sealed.LABEL, 0, 77, 1, 0)


def is_denied(reply):
    """True for the refusal of a tenant, in any protocol."""
    return reply is not None and b"access denied" in reply


def tables_are_covered():
    """Each row has a decision."""
    tap.is_(set(FRAMES), OPEN_FRAMES | CLOSED_FRAMES, "frames")
    tap.is_(set(PURPOSES), OPEN_PURPOSES | CLOSED_PURPOSES, "purposes")
    tap.is_(set(OPS), READS | WRITES | OF_REGIONS | {"FLUSH_ALL", "WALK_STEP"}, "opcodes")


def handshakes(node):
    """The name in the handshake must be that of the key."""
    key = sealed.keys_in(path("shop"))[0]
    for name in b"", b"bank", b"shop\0", b"s" * 251:
        with Link(node, key, name) as link:
            tap.is_(link.verdict, None, f"the key of shop is not that of {name[:8]!r}")
    with Link(node, sealed.keys_in(derive("gone"))[0], b"gone", "SYNC") as link:
        tap.is_(link.verdict, "TENANT", "a name without a pool is refused")
    with as_shop(node) as known:
        assert known.ping()
        for purpose in PURPOSES:
            with as_shop(node, purpose, sender=77 + (purpose == "DATA")) as link:
                tap.is_(link.verdict == "WELCOME", purpose in OPEN_PURPOSES, "hello: " + purpose)
        with as_shop(node, sender=known.node_id) as link:
            tap.ok(link.verdict == "BUSY" and "same ID" not in node.stderr() and
                   node.figure("conflicts") == 0, "it cannot pose as a duplicate of the node")
    with as_cluster(node) as victim, as_shop(node) as link:
        tap.ok(link.ping() and victim.ping(), "its hello resets no link of another")


def frames(node):
    """A closed frame ends the link, though the cluster's key may send the same bytes."""
    page = struct.pack("<q32x", 1)
    bodies = {"COMMANDS": command(OPS["GET"][0], OWN), "RECORDS": page[:16],
              "RESYNC": struct.pack("<QQ16x", 0, 77), "OFFER": page + struct.pack("<QQ", 77, 1),
              "AWAIT": OWN}

    def survives(link, name):
        with link:
            if name != "PING":
                link.put(name, bodies.get(name, b""), count=name == "COMMANDS")
            return link.ping()

    tap.is_({name for name in FRAMES if survives(as_shop(node), name)}, OPEN_FRAMES, "frames")
    served = re.findall(r"^FRAME\((\w+),.*, +serve_", source("proto/peer_frames.def"), re.M)
    tap.is_({name for name in FRAMES if survives(as_cluster(node), name)}, set(served),
            "these frames are well-formed")
    with as_shop(node) as link:
        link.put("PING")
        tap.is_(link.take("PONG"), None, "it cannot ping as a member")


def commands(node):
    """Each opcode, on a key that the tenant may write, may read, and may not touch."""
    wrong = []
    with as_shop(node) as link:
        for name in sorted(READS | WRITES | OF_REGIONS):
            wire, kind, flags = OPS[name]
            protocol = "resp" if "RESP_ONLY" in flags else "meta" if kind == "META" else "text"
            for key in OWN, *OTHERS:
                got = link.ask(command(wire, key, b"8" if "CMD_VALUE" in flags else None, protocol))
                is_open = key == OWN or (key == SHARED and name in READS)
                if not got or is_denied(got) == (is_open and name not in OF_REGIONS):
                    wrong.append((name, key, got))
        tap.is_(wrong, [], "commands on keys")
        tap.ok(is_denied(link.ask(command(OPS["FLUSH_ALL"][0]))), "flush_all")
        tap.ok(is_denied(link.ask(command(OPS["SET"][0], FOREIGN, bytes(60000), parts=True))),
               "a value in parts")
        link.put("PART", bytes(60000), flags=1, number=link.number)
        mg = OPS["META_GET"][0]
        tap.ok(is_denied(link.ask(command(mg, SHARED, protocol="meta", flags="T"))), "mg with T")
        node.once(b"md news:1 I\r\n")
        tap.is_([b"W" in link.ask(command(mg, SHARED, protocol="meta", mode=mode))
                 for mode in (0, ord("B"))], [False, False], "a reader does not win a refill")
        write(node, {SHARED: b"7"})
        step = struct.pack("<BBIQQQ", STAMP, 0, 0, 0, 0, 0) + b"secret:"
        tap.ok(link.ask(command(OPS["WALK_STEP"][0], value=step)).startswith(b"CLIENT_ERROR"),
               "a step of a walk without its claim")


def entry(prefix, includes=True):
    """key_scope_entry()."""
    bits = hash_of(prefix) >> 17 << 17 | prefix[0] << 9 | len(prefix) << 1 if prefix else 0
    return struct.pack("<Q", bits | includes)


def scope(*entries, flush=True, ident=None):
    """The text of a step with a scope."""
    ident = sum(map(hash_of, ident or entries)) & 0xffffffff
    return struct.pack("<IBBQ", ident, flush, True, 0) + b"".join(entries)


def walks(node):
    """Steps reach only the tenant's keys."""
    with as_shop(node) as link:
        link.put("COMMANDS", command(OPS["GET"][0], OWN), count=1)
        ring = struct.unpack("<Q", (head := link.read(40))[16:24])[0]
        link.read(struct.unpack("<I", head[4:8])[0])

        def step(action, words, version=0, claim=b"shop", prefix=b"", cursor=0):
            head = struct.pack("<BBIQQQ", action, 0, 1000, ring, cursor, version)
            claim = b"act_as %s \r\n" % claim + text(prefix)
            return link.ask(command(OPS["WALK_STEP"][0], value=claim + head + words))

        def whole(action, words):
            got = [step(action, words)]
            while got[-1][0] == 0:
                got.append(step(action, words, cursor=struct.unpack("<Q", got[-1][6:14])[0]))
            return sum(struct.unpack("<I", g[2:6])[0] for g in got), b"".join(g[22:] for g in got)

        write(node, {OWN: b"1"})
        tap.is_(sorted(whole(LIST, b"*")[1].split(b"\6")[1:]), [SHARED, OWN], "a listing")
        tap.is_(whole(COUNT, b"s")[0], 1, "a count")
        tap.is_([is_denied(step(EXPLAIN, key)) for key in (OWN, FOREIGN)], [False, True], "explain")
        now = struct.unpack("<Q", step(STAMP, OWN)[14:22])[0]
        own = entry(b"shop:"), entry(b"shop:secret:", False), entry(b"shop:secret:open:")
        bank = entry(b"news:"), entry(b"secret:"), entry(b"shop:secret:")
        for name, got in {
            "another's prefix": step(APPLY, b"secret:", now),
            "a prefix that it only reads": step(APPLY, b"news:", now),
            "its prefix, without the exception": step(APPLY, b"shop:", now),
            "a sweep": step(SWEEP, b"secret:", now),
            "a scope of all keys": step(APPLY + 128, scope(entry(b"")), now),
            "another's scope": step(APPLY + 128, scope(*bank), now),
            "another's scope and name": step(APPLY + 128, scope(*bank), now, b"bank"),
            "other entries under its id": step(APPLY + 128, scope(entry(b""), ident=own), now),
            "its entries under another id": step(APPLY + 128, scope(*own, ident=bank), now),
            "a scope of its choice": step(APPLY + 128, scope(entry(OWN), flush=False), now,
                                          prefix=OWN),
            "a flush of its choice": step(APPLY + 128, scope(entry(OWN)), now, prefix=OWN),
        }.items():
            tap.ok(is_denied(got), "a deletion is refused: " + name, got)
        ahead = struct.unpack("<Q", step(STAMP, OWN)[14:22])[0] + 9000 * VERSIONS_PER_MS
        tap.is_(step(APPLY, OWN, ahead)[0], 2, "a version ahead of the clock has to wait")
        tap.is_(step(APPLY + 128, scope(*own), now)[0], 1, "its own flush is applied")
        tap.is_(read(node, [OWN])[OWN], None, "and takes effect")


def states(node):
    """A push/pull merges nothing, and has only the tenant's keys."""
    def exchange(request):
        with as_shop(node, "SYNC") as link:
            link.send(struct.pack("<I", len(request)) + request)
            return link.read(1 << 20)

    state, cluster_key = exchange(REQUEST), sealed.keys_in(path(0))[0]
    tap.ok(sealed.keys_in(path("shop"))[0] in state and cluster_key[8:] not in state, "a state")
    tap.is_(exchange(REQUEST + sealed.keys(2 ** 52, bytes(32))), b"", "it cannot push one")
    with contextlib.ExitStack() as stack:
        for _ in range(70):
            stack.enter_context(as_shop(node, "SYNC"))
        with as_cluster(node) as link:
            tap.is_(link.verdict, "WELCOME", "its idle exchanges keep no node out")


def texts(node):
    """A text connection has the tenant's rights, with or without act_as."""
    with as_shop(node) as known:
        assert known.ping()
        with as_shop(node, "TEXT") as link:
            tap.is_([line for line in (b"get secret:1", b"config set verbosity=1", b"act_as bank",
                                       b"cluster keys list", b"act_as  admin", b"shutdown")
                     if not is_denied(link.say(line))], [], "text commands")
            tap.is_(link.say(b"act_as shop admin"), b"OK\r\n", "act_as with its own name")
            tap.ok(is_denied(link.say(b"get secret:1")) and is_denied(link.say(b"act_as bank")),
                   "gains nothing")
        with as_shop(node, "TEXT") as link:
            tap.ok(b"ERROR" in link.say(b"\x80\x0a" + bytes(22)), "no binary protocol to log in")


def reports(node):
    """A report counts only as far as it is about the tenant."""
    def finding(number, name, subject):
        return b"".join(b"STAT %d:%s\r\n" % (number, row) for row in (
            b"name " + name, b"level critical", b"subject " + subject, b"cause said-" + subject))

    rows = (finding(0, b"tenant_refused", b"shop") + finding(1, b"tenant_refused", b"bank") +
            finding(2, b"unheard_of", b"all"))
    slow = [struct.pack("<III", 0, 9000000 + len(key), 1) + text(b"get") + text(b"") + text(key)
            for key in (OWN, FOREIGN)]
    apps = (bytes(19 * 6 + 1) + b"\1" + struct.pack("<IIB", 0, 9000000, 0) + text(b"blamed") +
            b"\2" + b"".join(slow) + struct.pack("<HQ", 1, hash_of(b"bank")) +
            (424242).to_bytes(6, "little") + bytes(12) + struct.pack("<H", len(rows)) + rows)
    with as_cluster(node) as other, as_shop(node, nonce=2) as link:
        assert other.ping(name=b"honest") and link.ping(flags=32, apps=apps)
        said = node.once(b"stats apps\r\nstats findings\r\nstats pools\r\nstats gateways\r\n")
        tap.ok(b"shop%3A1" in said and b"said-shop" in said, "what is about itself counts", said)
        lies = rb"blamed|key secret|said-bank|said-all|critical|424242|unrestricted yes"
        tap.is_(re.findall(lies, said), [], "the rest does not")
        tap.is_({name: row["tenant"] for name, row in listed(node).items()},
                {"honest": None, "liar": "shop"}, "it hides no gateway with the same id")


def evictions(node):
    """Only events about its own keys are relayed."""
    with as_shop(node) as link:
        assert link.ping(flags=16)
        write(node, {b"%s:%d" % (pool, n): bytes(10000) for n in range(1000)
                     for pool in (b"secret", b"shop")})
        events = link.ping(flags=16) and link.take("EVENTS")
        tap.ok(b"key=shop" in events and b"secret" not in events, "evictions", events[:300])


def uploads(node):
    """Unfinished values do not keep the memory from others."""
    with as_shop(node) as link:
        for number in range(1000, 1040):
            link.put("COMMANDS", command(OPS["SET"][0], OWN, bytes(300000), parts=True), count=1,
                     number=number)
            for _ in range(9):
                link.put("PART", bytes(32768), number=number)
        assert link.ping()
        with node.conn() as conn:
            conn.wait_seconds(3)
            tap.ok(wait_until(lambda: conn.set(FOREIGN, bytes(1000000)) == b"STORED\r\n") and
                   not link.ping(), "a link that hoards memory is closed")


def node_enforces_the_rights():
    """The test plays the gateway."""
    with cluster(1, memory_limit="8m") as (_, c):
        derive("shop")
        for part in handshakes, frames, commands, walks, states, texts, reports:
            part(c.node(0))
        tap.is_(read(c.node(0), OTHERS), OTHERS, "the keys of others are unchanged")
        evictions(c.node(0))
        uploads(c.node(0))


def gateway_serves_as_with_the_cluster_key():
    """The checks of rights.py, and what needs the nodes' help."""
    with cluster(2) as (f, c), \
            c.gateway("--cluster-keys=" + derive("shop"), "--node-id=web", f.options[1],
                      "--require-login=no", *rights.PORTS) as gateway:
        tap.is_(os.stat(path("shop")).st_mode & 0o777, 0o600, "the file is private")
        assert stores(gateway)
        rights.everything(User(gateway), User(c.node(1)))
        rights.tools(f, c.node(0), gateway)
        large = {b"shop:large:%d" % n: bytes([n]) * 900000 for n in range(4)}
        tap.ok(write(gateway, large) == large == read(gateway, large), "large values")
        code, said = gateway.ctl("sync-status", "--wait", str(int(AGREE)))
        tap.ok(code == 0 and "not checked" not in gateway.ctl("status")[1], "status", said)
        tap.is_(listed(c.node(0))["web"]["tenant"], "shop", "the list of gateways")
        tap.ok(b"shop" not in User(c.node(0), "bank").say(b"stats gateways\r\n"), "is no leak")


def login_narrows_a_flush():
    """The node computes the same scope as the gateway."""
    keys = {OWN: b"1", FOREIGN: b"1", b"other": b"1"}
    with cluster(2) as (f, c), c.gateway("--cluster-keys=" + derive("both"), f.options[1],
                                         "--require-login=no") as gateway:
        assert stores(gateway) and write(c.node(0), keys) == keys
        tap.is_(User(gateway, "shop").say(b"flush_all\r\n"), b"OK\r\n", "the flush of a login")
        tap.is_(read(c.node(0), keys), {**keys, OWN: None}, "reaches only its keys")


def flush_stays_within_key_prefix():
    """A delay needs a scope, and the nodes take none with a prefix of the gateway's choice."""
    with cluster(1) as (_, c):
        for tenant, prefix, delayed in (("shop", b"shop:", b"OK"), ("bank", b"secret:", b"OK"),
                                        ("shop", b"shop:a:", b"CLIENT_ERROR with a tenant's key")):
            keys = {prefix + b"k": b"1", b"shop:secret:k": b"1"}
            with c.gateway("--cluster-keys=" + derive(tenant),
                           "--key-prefix=" + prefix.decode()) as gateway:
                assert stores(gateway, b"k") and write(c.node(0), keys) == keys
                tap.ok(gateway.once(b"flush_all 1000\r\n").startswith(delayed), f"{prefix}: delay")
                tap.is_((gateway.once(b"flush_all\r\n"), read(c.node(0), keys)),
                        (b"OK\r\n", {**keys, prefix + b"k": None}), f"{prefix}: flush")


def relay_gives_no_right():
    """The target verifies the key itself."""
    with cluster(2) as (_, c):
        derive("shop")
        with as_shop(c.node(0)) as known, as_shop(c.node(1)) as target:
            assert known.ping()
            with as_shop(c.node(0), "RELAY", features=target.node_id) as relay, \
                    as_shop(relay) as link:
                tap.ok(link.node_id == target.node_id and link.ping() and
                       is_denied(link.ask(command(OPS["GET"][0], FOREIGN))), "a relayed link")


def wrong_uses_are_refused():
    """Each has a message."""
    keyrings.new_key("whole")
    shutil.copy(path("whole"), path(0))
    keys = "--cluster-keys=" + derive("shop")
    for words, want in ((["--cluster=yes"], "only for a gateway"),
                        (["--witness=yes", "--join=127.0.0.1:1"], "only for a gateway"),
                        (["--weight=0", "--join=127.0.0.1:1", "--tenant=bank"], "keys of shop")):
        got = exits("-l", "127.0.0.1", "-p", "-1", keys, *words)
        tap.ok(want in str(got), " ".join(words), got)
    tap.ok("tenant's keys" in ctl("keys", "tenant", "bank", path("shop"))[1], "no key from a key")
    tap.ok("1 to 250" in ctl("keys", "tenant", "", path(0))[1], "an empty name")
    with keyrings.new_cluster(1) as c:
        shutil.copy(derive("shop"), path(0))
        c.node(0).proc.send_signal(signal.SIGHUP)
        tap.ok(c.node(0).logs("a tenant's keys needs a restart"), "a running node keeps its keys")


if __name__ == "__main__":
    tap.run([tables_are_covered, node_enforces_the_rights, gateway_serves_as_with_the_cluster_key,
             login_narrows_a_flush, flush_stays_within_key_prefix, relay_gives_no_right,
             wrong_uses_are_refused])
