#!/usr/bin/python3
"""magpiectl asks the members of a cluster at the same time.  The members are mocks."""

import contextlib
import os
import socketserver
import subprocess
import sys
import threading

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from server import DEADLINE  # noqa: E402

CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))


class Member(socketserver.StreamRequestHandler):
    """Answers like a node.  All but the first wait at the cluster's barrier beforehand."""

    def handle(self):
        cluster, index = self.server.cluster, self.server.index
        try:
            if index > 0:
                cluster.barrier.wait(DEADLINE)
        except threading.BrokenBarrierError:
            return
        for line in self.rfile:
            self.wfile.write(cluster.reply(index, line.decode().strip()).encode())


class Mocks(contextlib.ExitStack):
    """count members, which answer in groups of together."""

    def __init__(self, count, together):
        super().__init__()
        self.barrier = threading.Barrier(together)
        self.addresses = []
        for index in range(count):
            server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Member)
            server.cluster, server.index, server.daemon_threads = self, index, True
            self.enter_context(server)
            threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
            self.callback(server.shutdown)
            self.addresses.append("127.0.0.1:%d" % server.server_address[1])

    def reply(self, index, line):
        """The reply of a member."""
        if line.startswith("lru_crawler mgdump"):
            return "mg k%d\r\nEN\r\n" % index
        rows = ["memory_limit %d" % index, "curr_items %d" % index]
        if line == "stats cluster":
            rows = ["cluster yes", "self %x" % index, "in_sync all", "ready yes", "replicas 1"]
            for other, address in enumerate(self.addresses):
                rows += ["%x:%s" % (other, row) for row in (
                    "client " + address, "name n%d" % other, "state alive", "acts yes")]
        return "".join("STAT %s\r\n" % row for row in rows) + "END\r\n"

    def ctl(self, *words):
        """Exit code and standard output."""
        done = subprocess.run([CTL, "-s", self.addresses[0], "--timeout", "60", *words],
                              stdout=subprocess.PIPE, text=True, check=False)
        return done.returncode, done.stdout


def members_that_wait_for_each_other_all_answer():
    """A tool that asked one after the other would never pass the barrier."""
    for words, wanted in ((["stats", "--all", "--json"], '"name":"n3","stats":{"memory_limit":3'),
                          (["config", "get", "memory_limit", "--all"], "n3"),
                          (["sync-status"], "in sync: 4 nodes"),
                          (["keys"], "k0\nk1\nk2\nk3\n"),
                          (["top", "--count", "1"], "4 of 4 nodes answer")):
        with Mocks(4, 3) as cluster:
            code, out = cluster.ctl(*words)
            tap.ok(code == 0 and wanted in out, " ".join(words), out)


def more_members_than_threads_are_listed_in_order():
    with Mocks(70, 1) as cluster:
        code, out = cluster.ctl("config", "get", "memory_limit", "--all")
        tap.is_((code, [line.split()[1:3] for line in out.splitlines()[1:]]),
                (0, [["n%d" % i, str(i)] for i in range(70)]), "each has its own value")


class Asking(Mocks):
    """The first member answers "stats member" with an error."""

    error = ""

    def reply(self, index, line):
        if line.startswith("stats member"):
            return self.error + "\r\n"
        return "STAT asks_members yes\r\n" + super().reply(index, line)


def only_a_refusal_leads_to_the_client_port():
    with Asking(2, 1) as cluster:
        cluster.error = "SERVER_ERROR no answer in time"
        tap.is_(cluster.ctl("sync-status"),
                (1, "n1 cannot be queried: no answer in time\nnot in sync\n"), "a member fails")
        cluster.error = "CLIENT_ERROR the node knows no tenants"
        tap.is_(cluster.ctl("sync-status")[0], 0, "a member that refuses the server is asked")
        cluster.barrier.abort()
        tap.is_(cluster.ctl("sync-status"), (3, ""), "if that fails too, there is no verdict")


class Unready(Mocks):
    """The second member is not ready, and has these values."""

    phase = place = ""

    def reply(self, index, line):
        text = super().reply(index, line)
        if index == 0:
            return text
        text = text.replace("in_sync all", "in_sync no")
        text = text.replace("ready yes", "ready no\r\nSTAT phase " + self.phase)
        return text.replace("1:acts yes", "1:acts no\r\nSTAT 1:phase %s\r\nSTAT 1:place %s"
                            % (self.phase, self.place))


def node_that_is_not_ready_has_the_state_of_the_other_commands():
    with Unready(2, 1) as cluster:
        for phase, place, state in (("joining", "-", "joining"), ("syncing", "up", "catching up"),
                                    ("draining", "up", "stopping"),
                                    ("draining", "leaving", "leaving")):
            cluster.phase, cluster.place = phase, place
            tap.is_(cluster.ctl("sync-status"), (1, f"n1 is not ready ({state})\nnot in sync\n"),
                    state)


tap.run([node_that_is_not_ready_has_the_state_of_the_other_commands,
         only_a_refusal_leads_to_the_client_port,
         members_that_wait_for_each_other_all_answer,
         more_members_than_threads_are_listed_in_order])
