#!/usr/bin/python3
"""Tests a cluster's keyring: keys are rotated under load, and unauthenticated nodes are ignored.

Datagrams are made by t/lib/sealed.py, which knows the format for itself.
"""

import os
import socket
import subprocess
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import sealed  # noqa: E402
import tap  # noqa: E402
from cluster import AGREE, CTL, WAIT, Cluster  # noqa: E402
from keyrings import DONE, FAILED, USAGE, ctl, figures, new_cluster, path, ring  # noqa: E402
from server import Server, exits, pattern, wait_until  # noqa: E402

FAR = 2 ** 62  # an incarnation that no node has


def key_files_are_generated_and_validated():
    """Keys are made by magpiectl, and a node says what is wrong with a file."""
    code, text = ctl("keys", "new", path("made"))
    tap.is_((code, text), (DONE, ""), "keys new")
    tap.is_(os.stat(path("made")).st_mode & 0o777, 0o600, "other users cannot read it")
    tap.is_(len(sealed.keys_in(path("made"))), 1, "there is one")
    tap.is_(ctl("keys", "new", path("made"))[0], FAILED, "it does not overwrite one")
    with open(path("bad"), "w") as out:
        out.write("secret\n")
    code, text = exits("-l127.0.0.1", "-p-1", "--cluster=yes", "--cluster-keys=" + path("bad"))
    tap.ok(code != 0 and "line 1: this is no key" in text, "a file without keys", (code, text))
    tap.ok("secret" not in text, "what is in it is not shown", text)
    for words in ("use",), ("list", "all"), ("steal", "it"), ("remove", "a b"):
        tap.is_(ctl("keys", *words)[0], USAGE, "keys " + " ".join(words))
    with Server() as alone:
        tap.is_(alone.once(b"cluster keys list\r\n"), b"ERROR\r\n", "a node alone has no ring")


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
        work = subprocess.Popen([CTL, "-s", "127.0.0.1:%d" % c.client_ports[1], "keys", "rotate",
                                 "--wait", WAIT], stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        wrong = rounds = 0
        conns = [node.conn() for node in c.running()]
        while work.poll() is None or rounds < 20:
            for conn in conns:
                wrong += conn.get(b"kept") != b"value"
            rounds += 1
            time.sleep(0.01)  # paces the load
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
            tap.is_((node.figure("gossip_no_key"), node.figure("died")), (0, 0),
                    "node %d could read all gossip, and declared no peer dead" % node.index)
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


if __name__ == "__main__":
    tap.run([key_files_are_generated_and_validated, invalid_key_commands_get_a_reason,
             rotation_under_load_keeps_the_cluster, forged_datagrams_are_counted_and_ignored])
