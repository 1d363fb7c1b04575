"""Finds ports for "magpiectl demo", and the nodes that it has started."""

from cluster import PATIENCE, free_row, option
from host import children, has_ended
from server import wait_until

# Options for the nodes: the demo's own are too impatient for a busy machine.
PATIENT = [option(*setting) for setting in PATIENCE.items()]


def nodes_of(pid):
    """The processes that a tool has started, except a gateway."""
    return [child for child, words in children(pid).items() if b"--weight=0" not in words]


def demo_ports(count):
    """The first of so many free ports.  The one below it is free for the gateway."""
    return free_row(count + 1) + 1


def gone(pids):
    """True as soon as none of them runs."""
    return wait_until(lambda: all(map(has_ended, pids)))
