#!/usr/bin/python3
"""Tests a cluster's keyring: keys are rotated under load, and unauthenticated nodes are ignored.

Datagrams are made by t/lib/sealed.py, which knows the format for itself.
"""

import base64
import json
import os
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import sealed  # noqa: E402
import tap  # noqa: E402
from cluster import AGREE, Cluster  # noqa: E402
from core import dumped  # noqa: E402
from server import SANITIZED, Server, exits, pattern, wait_until  # noqa: E402

CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))
DONE, NO, USAGE, FAILED = range(4)
SCRATCH = tempfile.TemporaryDirectory(prefix="magpie-keys.")
FAR = 2 ** 62  # an incarnation that no node has


def path(name):
    """A file of this test."""
    return os.path.join(SCRATCH.name, str(name))


def ctl(*words, node=None):
    """Exit code and what it prints, of both kinds."""
    place = ["-s", "127.0.0.1:%d" % node.port] if node else []
    done = subprocess.run([CTL, *place, *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          timeout=4 * AGREE)
    return done.returncode, done.stdout.decode()


def ring(node):
    """The ids that a node says, the one that seals first."""
    with node.conn() as c:
        rows = c.ask(b"cluster keys list\r\n", b"END\r\n").decode().split("\r\n")
    return [row.split()[2] for row in rows if row.startswith("STAT key ")]


def new_cluster(count=3, **settings):
    """Returns a cluster in which each node has a file with the same key."""
    first = path(random.getrandbits(32))
    assert ctl("keys", "new", first) == (DONE, "")
    for index in range(count + 1):
        shutil.copy(first, path(index))
    return Cluster(count, cluster_keys=path("%d"), **settings)


def figures(c, index=0):
    """What a node has counted of packets that it refused."""
    stats = c.node(index).cluster()
    return {name: int(stats["gossip_" + name])
            for name in ("plain", "no_key", "forged", "replayed", "bad", "strangers")}


def key_files_are_generated_and_validated():
    """Keys are made by magpiectl, and a node says what is wrong with a file."""
    code, text = ctl("keys", "new", path("made"))
    tap.is_((code, text), (DONE, ""), "keys new")
    tap.is_(os.stat(path("made")).st_mode & 0o777, 0o600, "other users cannot read it")
    tap.is_(len(sealed.keys_in(path("made"))), 1, "there is one")
    tap.is_(ctl("keys", "new", path("made"))[0], FAILED, "it does not overwrite one")
    with open(path("bad"), "w") as out:
        out.write("secret\n")
    code, text = exits("--cluster=yes", "--cluster-keys=" + path("bad"))
    tap.ok(code != 0 and "line 1: this is no key" in text, "a file without keys", (code, text))
    tap.ok("secret" not in text, "what is in it is not shown", text)
    for words in ("use",), ("list", "all"), ("steal", "it"), ("remove", "a b"):
        tap.is_(ctl("keys", *words)[0], USAGE, "keys " + " ".join(words))
    with Server() as alone:
        tap.is_(alone.once(b"cluster keys list\r\n"), b"ERROR\r\n", "a node alone has no ring")


def exposed_port_without_keys_warns():
    """The warning depends on the address that the cluster port binds, not on the advertised one."""
    for listen, want in (("0.0.0.0", True), ("127.0.0.1", False)):
        with Server("-v", "-l", listen, "--host=127.0.0.1", "--cluster=yes",
                    "--cluster-port=-1") as s:
            wait_until(lambda: " serves, " in s.stderr())
            tap.is_("can read and change all data" in s.stderr(), want,
                    "without keys, at %s: the log %s" % (listen, "warns" if want else "is silent"))


def invalid_key_commands_get_a_reason():
    """What is refused is told why."""
    with new_cluster(2) as c, c.conn() as conn:
        own = ring(c.node(0))[0].encode()
        for line, want in [
                (b"", pattern(rb"CLIENT_ERROR usage: .*\r\n")),
                (b" all", pattern(rb"CLIENT_ERROR usage: .*\r\n")),
                (b" use", pattern(rb"CLIENT_ERROR usage: .*\r\n")),
                (b" remove " + own, b"CLIENT_ERROR the key is in use\r\n"),
                (b" remove 0000000000000000", b"CLIENT_ERROR no such key\r\n"),
                (b" use 0123456789abcdeg", b"CLIENT_ERROR no such key\r\n"),
                (b" use 1", b"CLIENT_ERROR no such key\r\n")]:
            tap.is_(conn.ask(b"cluster keys" + line + b"\r\n"), want, "keys" + line.decode())
        tap.is_(ctl("keys", "remove", own.decode(), node=c.node(0))[0], FAILED, "magpiectl as well")
    with Cluster(2) as c:
        tap.is_(c.node(0).once(b"cluster keys list\r\n"),
                b"CLIENT_ERROR the node has no cluster_keys\r\n", "without keys")


def rotation_under_load_keeps_the_cluster():
    """All keys are exchanged while clients read and write; files follow."""
    with new_cluster() as c:
        before = ring(c.node(0))
        with c.conn() as conn:
            conn.set(b"kept", b"value")
        work = subprocess.Popen([CTL, "-s", "127.0.0.1:%d" % c.client_ports[1], "keys", "rotate"],
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        wrong = rounds = 0
        conns = [node.conn() for node in c.running()]
        while work.poll() is None or rounds < 20:
            for conn in conns:
                wrong += conn.get(b"kept") != b"value"
            rounds += 1
        text = work.communicate(timeout=AGREE)[0].decode()
        tap.ok(work.returncode == 0, "magpiectl keys rotate", text)
        tap.is_(wrong, 0, "no client notices")
        for conn in conns:
            conn.close()
        after = {tuple(ring(node)) for node in c.running()}
        tap.ok(len(after) == 1 and len(list(after)[0]) == 1 and list(after)[0][0] not in before,
               "all nodes have one key, a new one", (before, after))
        for node in c.running():
            kept = [sealed.key_id(key) for key in sealed.keys_in(path(node.index))]
            tap.is_(["%016x" % key for key in kept], list(list(after)[0]),
                    "node %d has written its file" % node.index)
            tap.is_(os.stat(path(node.index)).st_mode & 0o777, 0o600, "which is its own")
            tap.is_(int(node.cluster()["suspected"]), 0, "node %d suspected no peer" % node.index)
        old = path(3)
        c.leave(2)
        c.restart(2)
        c.agree(3)
        tap.ok(True, "a node that is started again finds the others with its file")
        late = c.add(cluster_keys=old)
        tap.ok(wait_until(lambda: figures(c)["no_key"] > 0 or "cannot exchange" in
                          c.node(late).stderr(), AGREE), "a node with only the old key is rejected")
        tap.is_({int(c.node(i).cluster()["members"]) for i in range(3)}, {3}, "and does not join")
        c.kill(late)


def unwritable_key_file_is_reported():
    """A node with a full disk or a read-only folder is named: it could not rejoin after a
    restart."""
    with new_cluster(3) as c:
        place, old = "127.0.0.1:%d" % c.client_ports[2], ring(c.node(0))[0]
        os.makedirs(path("2.new/full"))  # where the new file is written first
        code, text = ctl("keys", "rotate", node=c.node(0))
        tap.ok(code == FAILED and place + " cannot write its key file" in text,
               "rotate names the node that cannot save the new key", text)
        tap.ok(old in ring(c.node(0)), "and removes none", ring(c.node(0)))
        text = ctl("keys", "list", node=c.node(0))[1]
        tap.is_([line.split()[0] for line in text.splitlines()
                 if "cannot write its key file" in line], [place], "so does keys list")
        tap.ok(c.node(2).logs("/2: File exists; "), "so does that node's log", c.node(2).stderr())
        tap.is_(json.loads(ctl("--json", "keys", "list", node=c.node(1))[1])["unsaved"], [place],
                "and keys list, anywhere")
        shutil.rmtree(path("2.new"))
        c.node(2).proc.send_signal(signal.SIGHUP)
        tap.ok(wait_until(lambda: "cannot write" not in ctl("keys", "list", node=c.node(0))[1],
                          AGREE), "until there is room, and a HUP")
        tap.is_(["%016x" % sealed.key_id(key) for key in sealed.keys_in(path(2))], ring(c.node(0)),
                "then its file has the key")


def node_down_during_rotation_rejoins():
    """A host is down during a key rotation, long enough to be removed from the ring."""
    with new_cluster(3, auto_forget="5s") as c:
        old = ring(c.node(0))[0]
        name = "127.0.0.1:%d" % c.client_ports[2]
        c.kill(2)
        code, text = ctl("keys", "rotate", "--wait", "60", node=c.node(0))
        tap.ok(code == FAILED and "waiting: %s has different keys\n" % name in text and
               "%s has different keys and is down" % name in text, "rotate names the node", text)
        tap.ok(old in ring(c.node(0)), "the key that it knows is kept", ring(c.node(0)))
        c.restart(2)
        c.agree(3)
        tap.is_(len(ring(c.node(2))), 2, "with it the machine finds back")


def key_added_to_one_file_spreads():
    """An operator writes a key into the file of one node, and all have it."""
    with new_cluster(3) as c:
        assert ctl("keys", "new", path("more")) == (DONE, "")
        with open(path("more")) as more, open(path(1), "a") as out:
            out.write(more.read())
        c.node(1).proc.send_signal(signal.SIGHUP)
        tap.ok(wait_until(lambda: {len(ring(node)) for node in c.running()} == {2}, AGREE),
               "SIGHUP reads it, and it spreads", [ring(node) for node in c.running()])
        with open(path(2), "w") as out:
            out.write("nonsense\n")
        c.node(2).proc.send_signal(signal.SIGHUP)
        tap.ok(wait_until(lambda: "keeping the previous keys" in c.node(2).stderr(), AGREE),
               "nonsense changes nothing", c.node(2).stderr())
        tap.is_(len(ring(c.node(2))), 2, "it has its keys")


def looks_up(node, count):
    """How many of the keys are found through a node."""
    with node.conn() as c:
        return sum(c.get(b"k%d" % i) == b"value" for i in range(count))


def locked_out_nodes_keep_their_data():
    """Each node gets a different new key by mistake, and none loses data."""
    with new_cluster(3, data_dir=path("data-%d"), gossip_profile=None) as c:
        good = path("good")
        shutil.copy(path(0), good)
        with c.conn() as conn:
            for i in range(40):
                conn.set(b"k%d" % i, b"value")
        for mistake in True, False:
            for node in c.nodes:  # together
                node.proc.send_signal(signal.SIGTERM)
            wait_until(lambda: all(node.proc.poll() is not None for node in c.nodes), AGREE)
            tap.is_([c.leave(index) for index in range(3)], [0, 0, 0], "all are stopped")
            for index in range(3):
                os.remove(path(index))
                if mistake:
                    assert ctl("keys", "new", path(index)) == (DONE, "")
                else:
                    shutil.copy(good, path(index))
                c.restart(index)
            if mistake:
                for node in c.nodes:
                    tap.ok(wait_until(lambda n=node: "none of this node's keys (cluster_keys), or "
                                      "another cluster_name; waiting without" in n.stderr(), AGREE),
                           "node %d says that it waits, and why" % node.index, node.stderr())
                    tap.ok(wait_until(lambda n=node: ctl("sync-status", node=n)[0] == NO, AGREE),
                           "... and that it is not in sync", ctl("sync-status", node=node))
                    tap.is_(node.once(b"set k1 0 0 1\r\nx\r\n")[:12], b"SERVER_ERROR",
                            "... and takes nothing")
        c.agree(3)
        tap.is_([looks_up(node, 40) for node in c.nodes], [40, 40, 40],
                "with a common key they have all that they had")
        c.leave(1)
        assert ctl("keys", "new", path("wrong")) == (DONE, "")
        c.restart(1, cluster_keys=path("wrong"))
        tap.ok(wait_until(lambda: ctl("sync-status", node=c.node(1))[0] == NO, AGREE),
               "one of them with a wrong key is not in sync", ctl("sync-status", node=c.node(1)))
        os.remove(path("wrong"))
        shutil.copy(good, path("wrong"))
        c.node(1).proc.send_signal(signal.SIGHUP)
        c.agree(3)
        tap.is_(looks_up(c.node(1), 40), 40, "it joins when its file is corrected and reloaded")


def node_with_keys_waits_among_plaintext_nodes():
    """Keys are added to a running cluster in one step. A node with keys waits for the nodes
    without, and takes no keys over from them."""
    with Cluster(2) as c:
        with c.conn() as conn:
            conn.set(b"kept", b"value")
        assert ctl("keys", "new", path("sudden")) == (DONE, "")
        c.leave(1)
        c.restart(1, cluster_keys=path("sudden"))
        tap.ok(wait_until(lambda: "waiting without serving" in c.node(1).stderr(), AGREE),
               "a node with keys waits among others without", c.node(1).stderr())
        c.leave(1)
        c.restart(1)
        c.agree(2)
        tap.is_(c.node(1).once(b"get kept\r\n"), b"VALUE kept 0 5\r\nvalue\r\nEND\r\n",
                "without them it is back")


def in_core(node, keys):
    """Where a core file of the node would have one of the keys, or most of it."""
    forms = [form for key in keys for form in (key[16:], base64.b64encode(key)[20:])]
    return [name for name, text in dumped(node.pid) if any(form in text for form in forms)]


def core_files_contain_no_keys():
    """However keys came to a node, no core file has them."""
    if os.geteuid() != 0 or SANITIZED:
        tap.skip("keys in core files", "only root can look, and a sanitizer keeps what was freed")
        return
    with new_cluster(3) as c:
        known = set(sealed.keys_in(path(0)))
        for index in range(3):
            assert ctl("keys", "new", path("more%d" % index)) == (DONE, "")
            with open(path("more%d" % index)) as more, open(path(index), "a") as out:
                out.write(more.read())
            c.node(index).proc.send_signal(signal.SIGHUP)
            assert wait_until(lambda: {len(ring(n)) for n in c.running()} == {2 + index}, AGREE)
        known |= set(sealed.keys_in(path(0)))
        for node in c.running():
            assert ctl("keys", "rotate", node=node)[0] == DONE
            known |= set(sealed.keys_in(path(0)))
        tap.is_(len(known), 7, "seven keys came and went")
        for node in c.running():  # what is being said or written just now has them
            tap.ok(wait_until(lambda: not in_core(node, known), AGREE),
                   "node %d has none where others could find it" % node.index,
                   in_core(node, known))


def forged_datagrams_are_counted_and_ignored():
    """Forged, wrong, old, cut, and long datagrams: they are counted, and nothing comes of them."""
    with new_cluster() as c:
        key = sealed.keys_in(path(0))[0]
        victim, liar = [int(c.node(i).cluster()["self"], 16) for i in (1, 2)]
        lie = sealed.dead(victim, FAR, liar)
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as s:
            s.connect(("127.0.0.1", c.cluster_ports[0]))
            wrong = sealed.Voice(bytes(32), liar)
            right = sealed.Voice(key, 77)
            other = sealed.Voice(key, liar, cluster="raven")
            stranger = sealed.Voice(key, liar, label=1)
            good = right.datagram(sealed.ping(victim))
            for packets, count, name in [
                    ([wrong.datagram(lie, flags=0)], "plain", "not encrypted"),
                    ([wrong.datagram(lie)], "no_key", "another key"),
                    ([wrong.datagram(lie, claims=sealed.key_id(key))], "forged", "a forged one"),
                    ([other.datagram(lie)], "forged", "the key of another cluster"),
                    ([stranger.datagram(lie)], "strangers", "another cluster"),
                    ([good[:n] for n in range(57, len(good))], "no_key", "cut anywhere"),
                    ([good[:n] for n in range(1, 56)], "bad", "cut too short"),
                    ([good, good, good], "replayed", "the same again"),
                    ([good + bytes(2000)], "bad", "too long"),
                    ([right.datagram(message) for message in
                      (b"\x01", b"\x01\xff\xff", b"\x85\x00\x00", sealed.message(12, b"\x00" * 8),
                       sealed.message(12, many_keys(200)))], None,
                     "garbage from a sender with a key")]:
                before = figures(c)
                for packet in packets:
                    s.send(packet)
                wanted = len(packets) - (count == "replayed")
                tap.ok(wait_until(lambda b=before, n=count, w=wanted:
                                  sum(figures(c).values()) - sum(b.values()) >= w
                                  and (n is None or figures(c)[n] - b[n] >= w), AGREE),
                       name, (before, figures(c)))
        c.agree(3)
        tap.is_({int(c.node(i).cluster()["died"]) for i in range(3)}, {0},
                "no node was declared dead")
        tap.is_(len({tuple(ring(node)) for node in c.running()}), 1, "the keys are as they were")


def many_keys(count):
    """A ring that claims more keys than there are."""
    return bytes(7) + b"\x01" + bytes(4) + bytes([count]) + bytes(64)


def encryption_is_enabled_by_restarts():
    """Restarts enable encryption in a running cluster; no node is declared dead."""
    with Cluster(3) as c:
        assert ctl("keys", "new", path("on")) == (DONE, "")
        with c.conn() as conn:
            conn.set(b"kept", b"value")
        for index in range(3):
            shutil.copy(path("on"), path(index))
        for step in "accept", "prefer", "require":
            for index in range(3):
                tap.ok(wait_until(lambda: ctl("sync-status", node=c.running()[0])[0] == DONE,
                                  AGREE), "in sync before node %d has %s" % (index, step))
                c.leave(index)
                c.restart(index, cluster_keys=path(index), cluster_encrypt=step)
                c.agree(3)
            open_still = step != "require"
            said = ctl("keys", "list", node=c.node(0))[1], c.node(0).stderr()
            tap.is_(["cluster_encrypt=" + step in text for text in said], [open_still] * 2,
                    "keys list and the log %s of %s" % ("warn" if open_still else "say nothing",
                                                        step), said)
        with c.conn() as conn:
            tap.is_(conn.get(b"kept"), b"value", "the data is there")
        tap.is_([sum(figures(c, i).values()) for i in range(3)], [0, 0, 0], "nothing was refused")


tap.run((key_files_are_generated_and_validated, exposed_port_without_keys_warns,
         invalid_key_commands_get_a_reason, rotation_under_load_keeps_the_cluster,
         unwritable_key_file_is_reported, node_down_during_rotation_rejoins,
         key_added_to_one_file_spreads, locked_out_nodes_keep_their_data,
         node_with_keys_waits_among_plaintext_nodes, core_files_contain_no_keys,
         forged_datagrams_are_counted_and_ignored, encryption_is_enabled_by_restarts))
