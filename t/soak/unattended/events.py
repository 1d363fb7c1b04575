"""What happens to machines that no operator attends, and what the promises allow for each event.

The script acts as an autoscaler or an unattended upgrade would: its only signal is /health/ready.
Its sleeps are the faults themselves, or the pace of such a tool.
"""

import contextlib
import re
import time

import tap
from judge import ABSENT_NODE_WAIT, LEVELS, SERVES_WITHIN, now
from server import wait_until

READY_WITHIN = 90  # seconds: a minute, and the time to copy
RECOPIED_WITHIN = 90  # seconds: rereplicate_after, and the time to copy
LONGEST_PAUSE = 5  # seconds


def awaited(condition, seconds):
    """As wait_until(), at the pace of a probe."""
    return wait_until(lambda: condition() or time.sleep(0.3), seconds)


class Script:
    """Has the steps that the events share."""

    def __init__(self, fleet, shop, judge, chance):
        self.fleet, self.shop, self.judge, self.chance = fleet, shop, judge, chance

    def say(self, text):
        tap.note(f"{time.strftime('%T')} {now() - self.judge.began:6.1f} s  {text}")

    def sleep(self, low, high):
        time.sleep(self.chance.uniform(low, high))

    def any_node(self):
        return self.chance.choice(self.fleet.nodes)

    def shuffled_nodes(self):
        return self.chance.sample(self.fleet.nodes, len(self.fleet.nodes))

    def boot(self, machine):
        self.say(machine.name + " boots")
        machine.boot()
        return machine

    def await_ready(self, node):
        tap.ok(awaited(lambda: node.get("/health/ready")[0] == 200, READY_WITHIN),
               node.name + " becomes ready", node.get("/findings"))

    def shut_down(self, *machines, gap=0):
        for machine in machines:
            self.say(machine.name + " shuts down")
            machine.begin_shutdown()
            self.sleep(0, gap)
        for machine in machines:
            tap.is_(machine.end_shutdown(), 0, machine.name + " stops by itself")

    def crash(self, node):
        self.say(node.name + " loses power")
        self.judge.excuse("error", *LEVELS, seconds=SERVES_WITHIN)
        self.judge.excuse("stale", "one", seconds=SERVES_WITHIN)
        node.lose_power()

    def expect_finding(self, node, name, subjects):
        """The node has to report within 10 s that all these nodes have failed."""
        def covers(text):
            more = re.search(r" and (\d+) more", text)
            named = sum(one.host + ":" in text for one in subjects)
            return named + (int(more[1]) if more else 0) >= len(subjects)

        def warns():
            return any(one["name"] == name and covers(one["text"])
                       for one in node.get("/findings")[1].get("findings", []))

        tap.ok(awaited(warns, SERVES_WITHIN), f"{node.name} reports {name}", node.get("/findings"))

    def replace(self, old):
        self.await_ready(self.boot(self.fleet.create()))
        self.sleep(0, 10)
        self.shut_down(old)
        self.fleet.destroy(old)

    def await_copies(self):
        """A stopped node stays a replica for a while.  A failure meanwhile would be the second."""
        time.sleep(RECOPIED_WITHIN)

    def boot_all(self, errors):
        """errors: the excuse of each level, which began with the first stop."""
        nodes = self.shuffled_nodes()
        self.sleep(2, 15)
        for started, node in enumerate(nodes, 1):
            self.judge.excuse("error", "all", seconds=ABSENT_NODE_WAIT)
            self.boot(node)
            tap.ok(awaited(lambda n=node: n.get("/health")[1].get("state", "recovering") !=
                           "recovering", READY_WITHIN), node.name + " loads its files")
            if started == 1:
                errors["one"].ends_in(SERVES_WITHIN)
                errors["all"].ends_in(ABSENT_NODE_WAIT)
            if started == len(nodes) - 1:  # now each key has two of its three replicas
                errors["quorum"].ends_in(SERVES_WITHIN)
            if started < len(nodes):
                self.sleep(*self.chance.choice(((0, 2), (0, 20), (40, 50))))

    @contextlib.contextmanager
    def all_nodes_down(self):
        """The with block stops all nodes.  They boot again in any order, and some of them late."""
        errors = {level: self.judge.excuse("error", level) for level in LEVELS}
        doubts = self.judge.excuse("miss", "all"), self.judge.excuse("stale", "one")
        yield
        self.boot_all(errors)
        for doubt in doubts:
            doubt.ends_in(SERVES_WITHIN)
        time.sleep(SERVES_WITHIN)
        for node in self.fleet.nodes:
            self.await_ready(node)

    def pause(self, machines, name):
        seconds = self.chance.uniform(1, LONGEST_PAUSE)
        self.say(f"the network of {name} pauses for {seconds:.1f} s")
        indexes = [machine.index for machine in machines]
        self.fleet.network.connect(indexes, False)
        time.sleep(seconds)
        self.fleet.network.connect(indexes, True)


# -- events that take a node away; keys at "one" may then miss, because the cache is full ----------


def reboot_one(s):
    node = s.any_node()
    s.shut_down(node)
    s.sleep(2, 100)
    s.await_ready(s.boot(node))


def reboot_in_turn(s):
    for node in s.shuffled_nodes():
        s.shut_down(node)
        s.sleep(2, 10)
        s.await_ready(s.boot(node))


def crash_one(s):
    node, other = s.shuffled_nodes()[:2]
    s.crash(node)
    s.expect_finding(other, "dead", [node])
    s.sleep(0, 90)
    s.await_ready(s.boot(node))


def reboot_all(s):
    with s.all_nodes_down():
        s.shut_down(*s.shuffled_nodes(), gap=s.chance.choice((0, 8)))


def crash_all(s):
    with s.all_nodes_down():
        s.say("all nodes lose power")
        s.fleet.network.connect([node.index for node in s.fleet.nodes], False)
        s.judge.all_nodes_crash()
        for node in s.fleet.nodes:
            node.lose_power()


def replace_one(s):
    s.replace(s.any_node())
    s.await_copies()


def replace_all(s):
    for node in s.shuffled_nodes():
        s.replace(node)
        s.sleep(5, 15)
    s.await_copies()


def replace_dead(s):
    node = s.any_node()
    s.crash(node)
    s.fleet.destroy(node)
    s.sleep(2, 90)
    s.await_ready(s.boot(s.fleet.create()))


def scale(s):
    """Adds or removes a machine, between three and five."""
    if len(s.fleet.nodes) < s.chance.choice((4, 5)):
        s.await_ready(s.boot(s.fleet.create()))
        return
    node = s.any_node()
    s.shut_down(node)
    s.fleet.destroy(node)
    s.await_copies()


# -- events that cost no key ----------------------------------------------------------------------


def pause_gateway(s):
    server = s.chance.choice(s.fleet.servers)
    s.pause([server], server.name)


def pause_switch(s):
    s.pause(s.fleet.nodes, "all nodes")


def stall_disks(s):
    nodes = s.shuffled_nodes()[:s.chance.choice((1, len(s.fleet.nodes)))]
    s.say("the disk hangs at " + ", ".join(node.name for node in nodes))
    s.judge.excuse("error", *LEVELS, seconds=SERVES_WITHIN)
    with contextlib.ExitStack() as stack:
        for node in nodes:
            stack.enter_context(node.disk.hangs())
        s.expect_finding(nodes[0], "disk_failed", nodes)
        s.sleep(0, 45)
    s.say("the disks work again")


def reboot_application(s):
    server = s.chance.choice(s.fleet.servers)
    with s.shop.stopped_on(server):
        s.shut_down(server)
        s.sleep(2, 10)
        tap.ok(s.fleet.gateway_listens(s.boot(server)), server.name + " listens")


NODE_EVENTS = (reboot_one, reboot_in_turn, crash_one, reboot_all, crash_all, replace_one,
               replace_all, replace_dead, scale, scale, scale)
OTHER_EVENTS = (pause_gateway, pause_switch, stall_disks, reboot_application)
