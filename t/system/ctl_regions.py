#!/usr/bin/python3
"""magpiectl regions shows the worst of all members, and waits for each. The members are mocks."""

import itertools
import json
import os
import socketserver
import subprocess
import sys
import threading

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402

CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))
NONE = {"region": "-", "regions": 0, "clock": 1000}


def says(clock=1000, **changes):
    """The rows of a member."""
    us = {"state": "in_sync", "reason": "-", "percent": 0, "synced_until": 900, "behind": "0.100",
          "queued": 2, "queue_full": "no", "gaps": 1, **changes}
    return {"region": "eu", "regions": 1, "clock": clock,
            **{"us:" + key: value for key, value in us.items() if value is not None}}


class Member(socketserver.StreamRequestHandler):
    def handle(self):
        for line in self.rfile:
            rows = self.server.cluster if b"cluster" in line else next(self.server.answers)
            text = "".join(f"STAT {key} {value}\r\n" for key, value in (rows or {}).items())
            self.wfile.write((text + "END\r\n" if rows else "ERROR\r\n").encode())


def ctl(members, *words, last=None):
    """members: each one's answers, of which the last repeats. last: its rows in the cluster."""
    cluster, servers = {"cluster": "yes", "self": 0}, []
    for index, answers in enumerate(members):
        server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Member)
        server.cluster, server.daemon_threads = cluster, True
        server.answers = itertools.chain(answers, itertools.repeat(answers[-1]))
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        servers.append(server)
        rows = {"client": "127.0.0.1:%d" % server.server_address[1], "name": f"n{index}",
                "state": "alive", "place": "up"}
        rows.update(last if last and index == len(members) - 1 else {})
        cluster.update({f"{index}:{key}": value for key, value in rows.items()})
    done = subprocess.run([CTL, "-s", cluster["0:client"], "regions", *words], text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    for server in servers:
        server.shutdown()
        server.server_close()
    return done.returncode, " ".join(done.stdout.splitlines()[-1].split())


def worst_member_decides():
    for reason, second, last, wanted in (
        ("largest lag, sum of queues", says(behind=0.4, gaps=3), {}, (0, "us in sync 0.4 s 4 3")),
        ("progress", says(state="comparing", percent=40), {}, (1, "us comparing 40 % 0.1 s 4 1")),
        ("full queue, unknown lag",
         says(state="unreachable", reason="no route", behind=None, queue_full="yes"), {},
         (1, "us unreachable: no route unknown full 1")),
        ("a state of a later release", says(state="new"), {}, (1, "us unknown 0.1 s 4 1")),
        ("a flush has kept values out", says(flushed_for=600), {},
         (1, "us behind: its older values miss here, because of a local flush; shown for "
             "10 m 00 s more 0.1 s 4 1")),
        ("no regions", NONE, {},
         (1, "us unknown: n1 lacks it in the setting regions unknown 2 1")),
        ("older release", None, {},
         (1, "us unknown: n1 runs a release without regions unknown 2 1")),
        ("dead", says(), {"state": "dead"}, (1, "us unknown: n1 is dead unknown 2 1")),
        ("replaced", None, {"state": "dead", "place": "-"}, (0, "us in sync 0.1 s 2 1")),
        ("witness", NONE, {"witness": "yes"}, (0, "us in sync 0.1 s 2 1")),
    ):
        tap.is_(ctl([[says()], [second]], last=last), wanted, reason)
    text = ctl([[says(state="refused", reason="\x1b[2J")]])[1]
    tap.ok("refused" in text and "\x1b" not in text, "a reason stays text", text)
    tap.is_(json.loads(ctl([[says(state="behind", behind=None)]], "--json")[1]),
            {"in_sync": False, "regions": [
                {"name": "us", "state": "behind", "reason": "", "percent": None, "behind": None,
                 "queued": 2, "queue_full": False, "gaps": 1}]}, "JSON")


def no_regions_is_no_success():
    tap.is_(ctl([[NONE], [NONE]], "--wait", "600"),
            (1, "no other regions; the setting regions names them"), "at once")
    tap.is_(ctl([[NONE], [None]])[0], 3, "a missing answer gives no verdict")


def wait_compares_with_the_first_clock_of_each_member():
    first, ahead = [says(), says(9000, synced_until=1001)], says(5000, synced_until=4000)
    for reason, members, code in (
        ("each has passed its own", [first, [ahead, says(9000, synced_until=5001)]], 0),
        ("one has only reached it", [first, [ahead, says(9000, synced_until=5000)]], 1),
        ("passed, but not in sync", [[says(), says(state="behind", synced_until=2000)]], 1),
        ("a late one has not passed the highest",
         [[ahead, says(synced_until=5001)], [None, says(synced_until=4999)]], 1),
        ("a late one has",
         [[ahead, says(synced_until=5001)], [None, says(9000, synced_until=5001)]], 0),
    ):
        tap.is_(ctl(members, "--wait", "1" if code else "60")[0], code, reason)


def only_named_regions_decide():
    def with_ap(rows):
        return {**rows, "regions": 2, "ap:state": "unreachable", "ap:reason": "no route"}

    still, passes = [with_ap(says())], [with_ap(says()), with_ap(says(synced_until=1001))]
    for reason, answers, words, code in (
        ("no name", still, "", 1), ("the healthy one", still, "us", 0),
        ("the other", still, "ap", 1), ("both", still, "us ap", 1),
        ("one twice", still, "us us", 0),
        ("earlier changes have arrived", passes, "--wait 60 us", 0),
    ):
        tap.is_(ctl([answers], *words.split())[0], code, reason)
    tap.is_(ctl([still], "--wait", "1", "us"),
            (1, "the changes from before the call are not confirmed yet"), "they have not")
    for answers, words, wanted in (
        (still, "--wait 600 us u", "u is not one of the other regions; they are: us, ap"),
        (still, "eu", "eu is not one of the other regions"),
        ([NONE], "us", "there are none"),
        (still, "--wait us", 'write "regions --wait 600 us"'),
    ):
        code, text = ctl([answers], *words.split())
        tap.ok(code == 2 and wanted in text, words + " is an error", text)


tap.run([worst_member_decides, no_regions_is_no_success, only_named_regions_decide,
         wait_compares_with_the_first_clock_of_each_member])
