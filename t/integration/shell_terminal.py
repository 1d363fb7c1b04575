#!/usr/bin/python3
"""magpiectl on a terminal: the shell's prompt, what is drawn anew, and the demo with its nodes."""

import os
import re
import signal
import socket
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import AGREE, CTL, free_ports  # noqa: E402
from demos import PATIENT, demo_ports, gone, nodes_of  # noqa: E402
from regions import Regions  # noqa: E402
from screen import Screen, needs_tmux  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402

SETTLED = r"^settled after .*; [1-9]\d* keys"


def prompt():
    """Lines are edited, completed and remembered."""
    with Server() as s, Screen(CTL, "-s", "127.0.0.1:%d" % s.port, "shell") as screen:
        screen.wait(r"^magpie>$", "there is a prompt")
        screen.line("put greeting 'hello there'")
        screen.keys("ver", "Tab", "Enter")
        screen.wait(r"^magpie> version\n\d", "Tab completes a verb")
        screen.keys("s", "Tab")
        screen.wait(r"^set shadow status stats ", "or says what there is")
        screen.keys("C-u")
        screen.line("get greeting")
        screen.wait(r"^hello there$", "a value")
        screen.line("get none")
        screen.wait(r"no such key: none", "a complaint")
        screen.keys("Up", "Up", "Enter")
        tap.ok(wait_until(lambda: screen.text().count("\nhello there") == 2), "a line of before",
               screen.text())
        tap.ok("\033[32m" in wait_colour(screen), "a terminal gets colours")
        for typed in "put greeting", "frob":
            screen.clear()
            screen.keys(typed)
            screen.wait(r"^magpie> %s$" % typed, "a line that is typed")
            screen.keys("C-c")
            screen.wait(r"^magpie> %s.*\n+magpie>$" % typed, "is dropped by Ctrl-C")
        screen.line("get greeting")
        screen.wait(r"^magpie> get greeting\nhello there$", "and nothing of it is left")
        screen.line("exit")
        tap.is_(screen.status(), 0, "exit ends it with 0, whatever has failed")
        history = os.path.join(screen.home, ".magpiectl_history")
        with open(history) as file:
            tap.ok("get" in file.read() and os.stat(history).st_mode & 0o77 == 0,
                   "the history is kept, for its owner alone")


def tab_completes_a_region():
    with Regions("eu", "us-east") as r, \
            Screen(CTL, "-s", "127.0.0.1:%d" % r["eu"].node(0).port, "shell") as screen:
        screen.wait(r"^magpie>$", "there is a prompt")
        screen.keys("regions --wait 60 u", "Tab", "Enter")
        screen.wait(r"^magpie> regions --wait 60 us-east\nREGION", "the name is completed", AGREE)


def wait_colour(screen):
    """The screen with its colours after "nodes"."""
    screen.line("nodes")
    screen.wait(r"^NODE .*\n.* serving", "a table")
    return screen.text(colours=True)


def plain():
    """Colours can be turned off."""
    with Server() as s:
        for env, want in ({}, True), ({"NO_COLOR": "1"}, False):
            with Screen(CTL, "-s", "127.0.0.1:%d" % s.port, "nodes", env=env) as screen:
                screen.wait(r"serving", "nodes with %r" % env)
                tap.is_("\033[32m" in screen.text(colours=True), want, "colours")


def drawn():
    """top draws in place until q, and leaves the terminal as it was."""
    with Server() as s, Screen(CTL, "-s", "127.0.0.1:%d" % s.port, "shell") as screen:
        screen.line("top")
        screen.wait(r"serving +\d+ ", "a rate, after a second")
        tap.is_(screen.text().count("OPS/S"), 1, "there is one table")
        screen.keys("q")
        screen.wait(r"^magpie>$", "q ends it")
        screen.line("watch connevents")
        tap.ok(wait_until(lambda: s.once(b"version\r\n") and "type=conn_new" in screen.text()),
               "watch tells what happens", screen.text())
        screen.keys("C-c")
        screen.wait(r"magpie>\n\Z", "the prompt returns")
        screen.line("version")
        screen.wait(r"^magpie> version\n\d.*\nmagpie>$", "Ctrl-C ends it, and not the shell")
        screen.keys("C-d")
        tap.is_(screen.status(), 0, "the end of the input ends the shell")


def moves(text, total):
    """The pairs (to, from) that a demo names, if their shares add up to total."""
    found = re.findall(r"^(\S+) took +([\d.]+) % of the keys from (\S+)$", text, re.M)
    adds_up = abs(sum(float(share) for _, share, _ in found) - total) < 0.3
    return [(to, source) for to, _, source in found] if adds_up else (found, total)


def demo():
    """Nodes are added, killed and started again, and one sees the keys move."""
    port = demo_ports(4)
    with Screen(CTL, "demo", "--port", str(port), "--keys", "3000", "--", "--http=no", *PATIENT,
                width=80, height=24) as screen:
        screen.wait(r"^demo>$", "three nodes start", AGREE)
        pid = screen.pid("magpiectl")
        nodes = nodes_of(pid)
        tap.is_(len(nodes), 3, "they are processes")
        shares = [float(share) for share in re.findall(r"([\d.]+) % #", screen.text())]
        tap.ok(len(shares) == 3 and 99 < sum(shares) < 101, "of which each has a share", shares)
        screen.line("fail-node node-2")
        screen.wait(SETTLED, "the others copy what the dead one had", AGREE)
        tap.ok(gone([nodes[1]]) and re.search(r"^node-2 .* dead ", screen.text(), re.M),
               "node 2 is dead", screen.text())
        tap.is_(moves(screen.text(), shares[1]), [("node-1", "node-2"), ("node-3", "node-2")],
                "the two others took its share")
        screen.clear()
        screen.line("heal-node 2")
        screen.wait(SETTLED, "it comes back and copies its share", AGREE)
        screen.clear()
        screen.line("add-node")
        screen.wait(SETTLED, "a fourth one takes over some", AGREE)
        screen.wait(r"^node-4 127.0.0.1:%d .* serving +2\d" % (port + 3), "a quarter or so")
        nodes = nodes_of(pid)
        tap.is_(len(nodes), 4, "four processes")
        screen.clear()
        screen.line("remove-node 1")
        screen.wait(r"^node-4 took .* from node-1\nsettled.*\ndemo>$", "one hands over", AGREE)
        nodes = nodes_of(pid)
        tap.ok(len(nodes) == 3 and not re.search(r"^node-1 ", screen.text(), re.M), "and is gone",
               screen.text())
        with socket.create_server(("127.0.0.1", *free_ports(1))) as peer:
            peer.settimeout(AGREE)
            screen.line("sync-status --wait 1000 -s 127.0.0.1:%d" % peer.getsockname()[1])
            peer.accept()[0].close()  # the verb runs; an earlier Ctrl-C would drop the line
        screen.keys("C-c")
        screen.wait(r"magpiectl: 127.0.0.1:\d+: ", "Ctrl-C ends what waits")
        screen.wait(r"^demo>$", "and not the shell")
        screen.clear()
        screen.keys("frob")
        screen.wait(r"\Ademo> frob$", "a line that is typed")
        screen.keys("C-c")
        screen.wait(r"^demo> frob.*\n+demo>$", "is dropped by Ctrl-C")
        tap.is_(nodes_of(pid), nodes, "and the nodes stay")
        screen.line("quit")
        tap.is_(screen.status(), 0, "quit does")
        tap.ok(gone(nodes), "and all of its nodes")


def killed():
    """Nodes do not outlive a tool that had no time to end them."""
    with Screen(CTL, "demo", "--nodes", "2", "--port", str(demo_ports(4)), "--keys", "0",
                "--", "--http=no") as screen:
        screen.wait(r"^demo>$", "a demo", AGREE)
        pid = screen.pid("magpiectl")
        nodes = nodes_of(pid)
        os.kill(pid, signal.SIGKILL)
        tap.ok(len(nodes) == 2 and gone(nodes), "killed, it takes its nodes along", nodes)


if __name__ == "__main__":
    program_exists()
    if not needs_tmux():
        tap.done()
    tap.run((prompt, tab_completes_a_region, plain, drawn, demo, killed))
