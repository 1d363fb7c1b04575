"""Changes the settings of a cluster as an operator does, and checks what is in force."""

import collections
import json
from urllib.parse import unquote_to_bytes

import tap
from cluster import WAIT, poll


def succeed(node, *words):
    """Returns the output of a magpiectl command. Raises an error if it fails."""
    code, said = node.ctl(*words)
    if code != 0:
        raise RuntimeError(f"magpiectl {' '.join(words)} ended with {code}: {said}")
    return said


def sync(c):
    """Waits for sync-status, and for nothing else."""
    succeed(c.running()[0], "sync-status", "--wait", WAIT)


def set_all(c, *changes):
    """Changes settings by command, and waits for sync-status."""
    succeed(c.running()[0], "config", "set", "--all", *changes)
    sync(c)


def roll(c, indices, **settings):
    """Restarts these nodes one by one, with other options."""
    for index in indices:
        c.leave(index)
        c.restart(index, **settings)
        c.agree()
        sync(c)


def in_force(node, *names):
    """Returns {setting: value}, as config get shows it."""
    rows = json.loads(succeed(node, "--json", "config", "get", *names))["settings"]
    return {row["name"]: row["value"] for row in rows}


def have(nodes, name, **values):
    """Checks that these values are in force on each node right now."""
    tap.is_([in_force(node, *values) for node in nodes], [values] * len(nodes), name)


def copies(c, keys):
    """Returns the set of the numbers of nodes that hold a key."""
    count = collections.Counter(unquote_to_bytes(key) for n in c.running() for key in n.held())
    return {count[key] for key in keys}


def says(node, text, *words):
    """Checks that a command, by default status, comes to print the text."""
    words = words or ("status",)
    found = poll(lambda: text in node.ctl(*words)[1])
    tap.ok(found, f"{' '.join(words)}: {text}", found or node.ctl(*words)[1])
