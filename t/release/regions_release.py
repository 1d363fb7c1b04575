#!/usr/bin/python3
"""A region of a release and a region of this build exchange their changes, also in an upgrade."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import machines  # noqa: E402
import releases  # noqa: E402
import tap  # noqa: E402
from changes import roll  # noqa: E402
from cluster import poll  # noqa: E402
from regions import Regions, keys_of, read, write  # noqa: E402
from server import PROGRAM, program_exists  # noqa: E402

OLD = {version: releases.magpied(commit) for version, commit in releases.since("0.5.0").items()}
DIRECTIONS = ("eu", "us"), ("us", "eu")


def in_sync(r):
    tap.ok(r.sync(), "the regions are in sync", r.describe())


def changes_travel(r, what):
    """Checks each kind of pool in both directions."""
    for here, there in DIRECTIONS:
        tag = f"{what}, {here} to {there}"
        sessions, rows, local = (keys_of(b"%s:%s:" % (pool, tag.replace(" ", "").encode()), 50)
                                 for pool in (b"session", b"row", b"local"))
        write(r[there], rows + local, b"own")
        write(r[here], sessions, b"v")
        in_sync(r)
        tap.is_(read(r[there], sessions + rows), [b"v"] * 50 + [b"own"] * 50, f"{tag}: writes")
        write(r[here], sessions[:25] + rows + local, None)
        in_sync(r)
        tap.is_(read(r[there], sessions + rows + local),
                [None] * 25 + [b"v"] * 25 + [None] * 50 + [b"own"] * 50, f"{tag}: deletes")


class Sessions(machines.Load):
    """Writes and deletes sessions through a node, and notes their last values."""

    def __init__(self, node, prefix, values):
        super().__init__(self._change)
        self.node, self.prefix, self.values = node, prefix, values

    def _change(self, number):
        # Each round has new keys, so that no later change can hide a lost one.
        keys = keys_of(b"%s%d:" % (self.prefix, number), 4)
        earlier = keys_of(b"%s%d:" % (self.prefix, number // 2), 4)
        changes = {**dict.fromkeys(keys, b"new"), earlier[number % 2]: None, earlier[2]: b"changed"}
        assert machines.write(self.node, changes) == changes, "a write was refused"
        self.values.update(changes)
        self.stop.wait(0.01)


def regions_are_upgraded_node_by_node():
    """Clients of both regions change sessions meanwhile. The nodes keep their data directories."""
    for version, program in OLD.items():
        with Regions("eu", "us", nodes=2, data_dirs=True, program=program) as r:
            values = {}
            for name, other in DIRECTIONS:
                r[name].more["program"] = PROGRAM
                for index in range(2):
                    what = f"{version} with node {index} of {name} upgraded"
                    prefix = b"session:%s%d" % (name.encode(), index)
                    with Sessions(r[name].node(1 - index), prefix + b":here:", values), \
                            Sessions(r[other].node(index), prefix + b":there:", values):
                        roll(r[name], [index])
                    in_sync(r)
                    for region in name, other:
                        found = zip(values.items(), read(r[region], list(values)))
                        tap.is_([(row, got) for row, got in found if got != row[1]][:5], [],
                                f"{what}: {region} has all {len(values)} sessions up to date")
                    changes_travel(r, what)


def mixed_regions(program):
    """Returns the regions eu, of a release, and us, of this build."""
    r = Regions("eu", "us", program=program, wait=False)
    r["us"].more["program"] = PROGRAM
    r["us"].kill(0)
    r["us"].restart(0)
    return r


def flushes_and_deletions_by_prefix_travel():
    for version, program in OLD.items():
        with mixed_regions(program) as r:
            for here, there in DIRECTIONS:
                first, second, local = (keys_of(prefix + here.encode(), 50)
                                        for prefix in (b"session:a:", b"session:b:", b"local:"))
                in_sync(r)
                write(r[there], first + second + local, b"v")
                in_sync(r)
                for words, left in (("delete", "--prefix", "session:a:"), 100), (("flush",), 50):
                    tap.is_(r[here].node(0).ctl(*words)[0], 0, f"beside {version}: {here} {words}")
                    in_sync(r)
                    tap.is_(read(r[there], first + second + local),
                            [None] * (150 - left) + [b"v"] * left, f"{there} follows")


def empty_region_regains_its_sessions():
    """A crash is a gap, so the regions compare their keys."""
    for version, program in OLD.items():
        with mixed_regions(program) as r:
            for here, there in DIRECTIONS:
                keys = keys_of(b"session:" + here.encode(), 500)
                in_sync(r)
                write(r[here], keys, b"v")
                in_sync(r)
                r[there].kill(0)
                r[there].restart(0)
                tap.ok(poll(lambda t=there: r.gaps([t]) > 0), f"beside {version}: {there} compares")
                in_sync(r)
                tap.ok(read(r[there], keys) == read(r[here], keys) == [b"v"] * len(keys),
                       "both have all sessions")


if __name__ == "__main__":
    program_exists()
    tap.run([regions_are_upgraded_node_by_node, flushes_and_deletions_by_prefix_travel,
             empty_region_regains_its_sessions])
