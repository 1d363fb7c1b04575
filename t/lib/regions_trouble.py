"""What the scenarios of trouble in one region share."""

import json

import tap
from regions import keys_of, read, write

SESSIONS, ROWS = keys_of(b"session:", 1000), keys_of(b"row:", 1000)


def count(region, keys):
    return sum(value is not None for value in read(region, keys))


def is_in_sync(r, what):
    tap.ok(r.sync(), "in sync " + what, r.describe())


def states(r):
    return r.states("eu", "us") | r.states("us", "eu")


def findings(region):
    report = json.loads(region.running()[0].ctl("status", "--json")[1])
    return {one["name"] for one in report["findings"]}


def configure(region, line):
    for node in region.running():
        tap.is_(node.once(b"config set %s\r\n" % line.encode()), b"OK\r\n", line)


def fill_both(r):
    for name in r.names:
        write(r[name], ROWS, b"row")


def restart_all(region):
    region.power_off()
    for index in range(len(region.nodes)):
        region.restart(index)
    region.agree()
