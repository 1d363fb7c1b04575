"""Uses the cluster that contrib/run has announced, and kills one of its nodes.

usage: first_client.py OUTPUT-OF-CONTRIB-RUN PID-OF-MEMCACHED
"""

import os
import pathlib
import re
import signal
import sys
import time

from pymemcache.client.base import Client


def connect(port):
    return Client(("127.0.0.1", int(port)), default_noreply=False, timeout=60)


said = pathlib.Path(sys.argv[1]).read_text()
first, last, pid = map(int, re.search(r"ports (\d+) to (\d+) \(processes (\d+)", said).groups())
nodes = [connect(port) for port in range(first, last + 1)]
cache = connect(re.search(r"to the gateway.*:(\d+)", said)[1])
values = {f"key:{n}": b"value %d" % n for n in range(1000)}

assert cache.set_many(values) == []
deadline = time.monotonic() + 60
while sum(node.stats()[b"curr_items"] for node in nodes) < 2 * len(values):
    assert time.monotonic() < deadline, "the replicas did not get their copies"
    time.sleep(0.05)
os.kill(pid, signal.SIGKILL)
assert {key: cache.get(key) for key in values} == values
values = dict.fromkeys(values, b"later")
assert cache.set_many(values) == []
assert cache.get_many(values) == values

theirs = connect(11211).stats()
assert theirs[b"pid"] == int(sys.argv[2]), theirs
assert theirs[b"cmd_set"] == theirs[b"cmd_flush"] == 0, theirs
