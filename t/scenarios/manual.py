#!/usr/bin/python3
"""Runs the console blocks of the manual's pages, and compares their output.

Only the ports and the ages in seconds differ from the pages.  A command that only reads is repeated
until its output matches, because a script types faster than gossip spreads.
"""

import contextlib
import glob
import os
import re
import signal
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
TOP = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
sys.path.insert(0, os.path.join(TOP, "t", "lib"))

import pages  # noqa: E402
import tap  # noqa: E402
from cluster import AGREE, CTL, PATIENCE, free_row  # noqa: E402
from server import PROGRAM, program_exists, wait_until  # noqa: E402

DEFINITION = re.compile(r"\w+(=|\(\))")
READ_ONLY = re.compile(r"magpiectl .*\b(status|get|where)\b")
AGE = re.compile(r"\b\d+ s\b")


def steps(page, port, title):
    """Returns the (command, output) pairs of a page or section, with port in place of 11211."""
    text = "".join(pages.blocks("doc/" + page, "console", title))
    text = re.sub(r"(?m)^\$ .*", lambda line: re.sub(
        r"magpiectl (?!-s )", "magpiectl -s 127.0.0.1:11211 ", line[0]), text)
    text = re.sub(r"\b[12]121[1-5]\b", lambda found: str(int(found[0]) - 11211 + port), text)
    return re.findall(r"^\$ (.*)\n((?:[^$].*\n)*)", text, re.M)


def shell(folder, script):
    """Returns the output of the script, without the server's notices."""
    path = [os.path.dirname(PROGRAM), os.path.dirname(CTL), os.environ["PATH"]]
    env = dict(os.environ, PATH=":".join(path), MAGPIE_HTTP="no", MAGPIE_CONFIG=os.devnull,
               **{"MAGPIE_" + name.upper(): value for name, value in PATIENCE.items()})
    if os.geteuid() == 0:
        env["MAGPIE_USER"] = "root"
    done = subprocess.run(["sh", "-c", script], cwd=folder, env=env, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=2 * AGREE,
                          check=False)
    return re.sub(r"(?m)^\S+ notice .*\n", "", done.stdout.decode()).strip()


def check(folder, definitions, command, want):
    """Runs one command.  Returns true if it prints what the page shows."""
    outputs = []
    want = AGE.sub("N s", want)

    def matches():
        outputs.append(AGE.sub("N s", shell(folder, definitions + command)))
        return outputs[-1] == want

    matched = wait_until(matches, AGREE) if READ_ONLY.match(command) else matches()
    tap.is_(outputs[-1], want, command)
    return matched


def follow(page, title=None):
    """Runs a page up to its first failure, then kills the nodes that are left."""
    commands = steps(page, free_row(5), title)
    tap.ok(commands, page + " has commands")
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
        pid_files = os.path.join(folder, "*.pid")
        definitions = ""
        try:
            for command, want in commands:
                if DEFINITION.match(command):
                    definitions += command + "\n"
                elif not check(folder, definitions, command, want.strip()):
                    return
            tap.ok(wait_until(lambda: not glob.glob(pid_files), AGREE), "all nodes exit")
        finally:
            for name in glob.glob(pid_files):
                with contextlib.suppress(OSError), open(name) as pid:
                    os.kill(int(pid.read()), signal.SIGKILL)


def tutorial_prints_what_is_shown():
    """Start, store, kill the primary, read the status, recover."""
    follow("tutorial.md")


def cluster_recipes_print_what_is_shown():
    """Start, add, restart, drain, replace, stop."""
    follow("operations.md")


def value_survives_kill_as_shown():
    """One node with a data directory."""
    follow("storage.md", "Data directory")


def value_survives_stop_as_shown():
    """One node with a flash file. tasks.py runs the steps for a cluster."""
    follow("storage.md", "Turn flash on")


if __name__ == "__main__":
    program_exists()
    tap.run([tutorial_prints_what_is_shown, cluster_recipes_print_what_is_shown,
             value_survives_kill_as_shown, value_survives_stop_as_shown])
