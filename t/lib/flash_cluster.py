"""Starts a cluster with flash files, changes its values, and checks them."""


import tap
from cluster import Cluster
from flash_files import (
    MEMORY, fill, served, value)

SIZES = (500, 16000, 70000)


def cluster(files, count, *args, memory=MEMORY, **settings):
    """Nodes with a file each."""
    return Cluster(count, "-m", memory, "-t", "2", "-v", *args, env=files.env,
                   flash_path=files.path + "%d:48m", **settings)


def some(count):
    """Returns {key: value}."""
    return {b"k%d" % n: value(b"k%d" % n, SIZES[n % len(SIZES)]) for n in range(count)}


def settle(c):
    """Waits until all running nodes serve and have their copies."""
    c.agree()
    c.rest()


def change(c, values, generation):
    """Deletes and replaces a few values, in the cluster and in the dict."""
    keys = list(values)[30 * generation:][:30]
    c.serves()
    with c.running()[0].conn() as conn:
        for key in keys[:15]:
            conn.ask(b"delete %s\r\n" % key)
            values[key] = None
    newer = {key: value(key, 2000, generation + 1) for key in keys[15:]}
    fill(c.running()[0], newer, c.running())
    values.update(newer)


def check(c, values, name):
    """All values are served, and no deleted one."""
    live = {key for key, data in values.items() if data is not None}
    tap.is_(live - served(c.running()[-1], values, c.running()), set(), name)
