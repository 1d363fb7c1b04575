#!/usr/bin/python3
"""Settings of a whole cluster: config set --all, config diff --all, and what they change."""

import json
import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import AGREE, run  # noqa: E402
from server import wait_until  # noqa: E402

KEYS = [b"key-%d" % i for i in range(40)]


def values(node, *words):
    """Exit code, and the sorted (setting, value) of a config command."""
    code, said = node.ctl("--json", "config", *words)
    rows = json.loads(said.splitlines()[0])["settings"]
    return code, sorted((row["name"], row["value"]) for row in rows)


def diff_finds_what_set_all_mends(c):
    node = c.node(0)
    tap.is_(node.ctl("config", "diff", "--all"), (0, "no differences: 3 nodes\n"), "ports differ")
    c.node(1).ctl("config", "set", "slow_log=9s")
    tap.is_(values(node, "diff", "--all"), (1, [("slow_log", v) for v in ("0", "0", "9s")]),
            "one node differs")
    tap.is_(values(node, "set", "slow_log=8s", "--all"), (0, [("slow_log", "8s")] * 3), "--all")
    tap.is_(node.ctl("config", "diff", "--all")[0], 0, "they agree again")


def member_that_refuses_is_named(c):
    c.node(2).ctl("config", "set", "warm_lru_pct=60")
    code, said = c.node(0).ctl("config", "set", "hot_lru_pct=30", "--all")
    tap.ok(code == 3 and said.count("change not confirmed: hot_lru_pct + warm_lru_pct") == 1,
           "with its reason", said)
    tap.is_(c.node(2).ctl("config", "set", "hot_lru_pct=31", "--all")[0], 3, "refused here")
    tap.is_(values(c.node(0), "get", "hot_lru_pct", "--all")[1],
            [("hot_lru_pct", v) for v in ("30", "30", "auto")], "is sent nowhere")


def timeouts_follow(c):
    """The node starts with peer_timeout=1m, and replaces or removes no member."""
    node = c.node(0)
    node.ctl("config", "set", "peer_timeout=20ms", "peer_error=error", "--all")
    c.pause(2)
    with node.conn() as conn:
        answers = {conn.ask(b"mg %s\r\n" % key)[:12] for key in KEYS}
    tap.ok(b"SERVER_ERROR" in answers, "peer_timeout and peer_error", answers)
    c.kill(2)
    for one in c.running():
        one.ctl("config", "set", "peer_timeout=30s")
    c.agree()
    code, said = node.ctl("config", "set", "write_level=all", "--all")
    tap.ok(code == 3 and "change not confirmed: it is dead" in said, "a dead member is named", said)

    def places():
        return sorted(value for name, value in node.cluster().items() if name.endswith(":place"))

    before = places()
    node.ctl("config", "set", "rereplicate_after=1ms", "--all")
    tap.ok(wait_until(lambda: places() != before, AGREE), "rereplicate_after", before)
    node.ctl("config", "set", "remove_dead_after=1ms", "--all")
    tap.ok(wait_until(lambda: set(places()) <= {"up", "-"}, AGREE), "remove_dead_after", places())


def absent_members_are_named(c):
    """The last node is dead and out of the ring.  Of the other two, only the one with the lower ID
    is a majority by itself; it would drain instead of stopping."""
    c.agree()
    node, other = sorted(c.running(), key=lambda n: n.cluster()["self"])
    node.ctl("config", "set", "rereplicate_after=0", "remove_dead_after=0", "--all")
    c.leave(other.index)
    wait_until(lambda: "left" in node.cluster().values(), AGREE)
    for words in ("set", "slow_log=7s"), ("get", "slow_log"), ("diff",):
        code, said = node.ctl("config", *words, "--all")
        tap.ok(code == 3 and "it is stopped" in said and "it is dead" in said, words[0], said)


if __name__ == "__main__":
    run([diff_finds_what_set_all_mends, member_that_refuses_is_named, timeouts_follow,
         absent_members_are_named],
        peer_timeout="1m", rereplicate_after="0", remove_dead_after="0")
