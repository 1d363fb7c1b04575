#!/usr/bin/python3
"""A node that reads its disk, or waits for the others afterwards, answers and tells how far it is."""

import json
import os
import re
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from machines import Machines, read, records, run, store  # noqa: E402
from web import ask  # noqa: E402


def health(node):
    """The status of /health, and its members."""
    status, _, body = ask(node, "GET", "/health")
    return dict(body, status=status)


def answers_without_data(node, key, why):
    """Checks the answers of a node that does not serve yet."""
    tap.is_(read(node, [key]), {key: None}, "a read misses")
    with node.conn() as conn:
        for command in (b"set %s 0 0 1\r\nx\r\n" % key, b"delete %s\r\n" % key, b"flush_all\r\n"):
            tap.is_(conn.ask(command), re.compile(rb"SERVER_ERROR .*%s\r\n" % why),
                    "%s is refused" % command.split()[0].decode())
    code, text = node.ctl("sync-status")
    tap.ok(code == 1 and "not ready" in text, "sync-status says that it is not ready", text)
    for words in ("set", "slow_log=7s"), ("get", "slow_log"), ("diff",):
        code, text = node.ctl("config", *words, "--all")
        tap.ok(code == 3 and "has not joined" in text, "config %s --all fails" % words[0], text)
    tap.ok("7s" not in node.ctl("config", "get", "slow_log")[1], "and changes nothing")
    text = node.ctl("status")[1]
    tap.ok("not joined yet" in text and "alive" not in text, "status counts no nodes", text)
    tap.is_(json.loads(node.ctl("status", "--json")[1])["members"], None, "nor does its JSON")


def node_answers_until_it_serves():
    """The other node is down at first, so the node cannot serve after its recovery either."""
    with Machines(2, disks=True, http="127.0.0.1:0", write_level="all", fsync="always") as c:
        c.synced()
        values = store(c.node(0), records(b"key", 2000, b"x" * 8000))
        c.power_off()
        c.set_disk(0, "stalls")
        node = c.restart(0)
        answers_without_data(node, b"key-1", b"from the disk")
        tap.is_((health(node)["status"], health(node)["state"]), (503, "recovering"), "/health")
        time.sleep(2)  # the interval of the log lines
        c.until(lambda: health(node).get("progress", 100) > 0 or c.set_disk(0, "reads once"),
                "the second pass has begun")
        tap.between(health(node).get("progress", 100), 1, 99, "/health has the progress")
        tap.is_(node.ctl("status")[1], re.compile(r".*\nrecovery +\d+ % of \d+ MiB.*", re.S), "status")
        tap.between(json.loads(node.ctl("status", "--json")[1])["recovery_progress"], 1, 99, "JSON")
        c.until(lambda: re.search(r"notice.* recovery: \d+ (% of|MB scanned)", node.stderr()),
                "the log has the progress")
        c.set_disk(0, "runs")
        c.until(lambda: health(node)["state"] == "joining", "it has read its disk")
        c.until(lambda: "the node waits for" in node.ctl("status")[1], "status says why")
        answers_without_data(node, b"key-1", b"waiting to join its cluster")
        c.restart(1)
        c.synced()
        c.expect(values, "all values are back", [0])


if __name__ == "__main__":
    run([node_answers_until_it_serves], sys.argv[1:])
