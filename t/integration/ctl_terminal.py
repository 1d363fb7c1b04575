#!/usr/bin/python3
"""The tables of magpiectl fit a terminal of 80 by 24."""

import os
import re
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import CTL, Cluster  # noqa: E402
from screen import Screen, needs_tmux  # noqa: E402
from server import program_exists  # noqa: E402

LONG = "sessions-cache-europe-west-%d"


def tables_fit_the_terminal():
    """With long names, less important columns give way."""
    with Cluster(3, node_id=LONG, write_level="all") as c, \
            Screen(CTL, "--timeout", "60", "shell", width=80, height=24,
                   env={"MAGPIE_SERVER": "127.0.0.1:%d" % c.node(0).port}) as screen:
        def shown(line):
            screen.clear()
            screen.line(line)
            screen.wait(r"\n(.|\n)*^magpie>$", line)
            return screen.text().splitlines()[1:-1]

        screen.wait(r"^magpie>$", "there is a prompt")
        for line in "SET a 1", "touch a 5", "del a", "flush":
            tap.is_(shown(line), ["OK"], "is confirmed")
        for line, count in ("nodes", 4), ("ring", 6), ("top --count 1", 7):
            lines = shown(line)
            if line.startswith("top"):  # its table of nodes, without the lists that may follow
                text = "\n".join(lines).partition("nodes answer")[2]
                lines = re.split(r"\n\n|\nq ends", text)[0].split("\n")[1:]
            tap.ok(len(lines) == count, "has no wrapped line", lines)
        tap.is_(shown("ring")[5], "  %s, %s" % (LONG % 1, LONG % 2), "voters wrap between names")
        tap.is_([line.split()[1:] for line in shown("stats regions --all") if line[:4] == "NAME"],
                [[LONG % 0, LONG % 1], [LONG % 2]], "stats --all goes on in a second table")


if __name__ == "__main__":
    program_exists()
    if not needs_tmux():
        tap.done()
    tap.run([tables_fit_the_terminal])
