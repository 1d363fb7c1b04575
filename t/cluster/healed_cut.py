#!/usr/bin/python3
"""A network partition heals: only the majority has served quorum keys, and later writes win."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import Node  # noqa: E402
from levels import LEVELS, A, B, C, answers, at, each_level, holds, put, ready  # noqa: E402
from machines import Machines, run, write  # noqa: E402


def is_primary(node: Node, key: bytes) -> bool:
    rows = node.once(b"cluster where %s\r\n" % key).splitlines()
    return any(row.startswith(b"STAT acting") and b":%d" % node.port in row for row in rows)


def cut_heals_with_the_later_writes() -> None:
    """C is the minority. It is asked only for its own keys, because it takes long until a lone node
    serves those of the others."""
    with Machines(3, replicas=3, **LEVELS) as c:
        ready(c)
        values = put(c, A, each_level(b"key", count=120))
        own = [key for key in at(values, b"one:", b"quorum:") if is_primary(c.node(C), key)]
        strict = [key for key in own if key.startswith(b"quorum:")]
        loose = [key for key in own if key.startswith(b"one:")]
        early, late, gone = loose[::3], loose[1::3], loose[2::3]
        tap.ok(strict and gone, "C is the primary of some keys")
        c.synced()
        c.cut([A, B], [C])
        c.apart([A, B])

        put(c, C, dict.fromkeys(early, b"blue"))
        values.update(put(c, A, dict.fromkeys(early + late + strict, b"green")))
        values.update(put(c, C, {**dict.fromkeys(late, b"blue"), **dict.fromkeys(gone)}))
        c.expect(dict.fromkeys(early + late, b"blue"), "C returns its own values", [C])
        c.expect(dict.fromkeys(early + late, b"green"), "and A and B theirs", [A, B])
        tap.is_(set(answers(c.node(C), b"get %s\r\n", strict[:2]).values()), {b"END\r\n"},
                "at quorum, C answers a get with a miss")
        tap.is_(write(c.node(C), dict.fromkeys(strict[:2], b"blue")), {}, "and refuses writes")

        c.heal()
        c.synced()
        holds(c, values, "the later write wins, a deletion too, and the other keys stay")


if __name__ == "__main__":
    run([cut_heals_with_the_later_writes], sys.argv[1:])
