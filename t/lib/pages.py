"""Extracts fenced examples from the manual, runs them and compares what they print."""

import contextlib
import os
import re
import signal
import subprocess
import tempfile

import tap
from server import PROGRAM

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", ".."))
CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))
PATIENCE = 200  # seconds for a script
# A copy prints such a line every few seconds, so a slow machine adds some to any example.
PROGRESS = re.compile(r"^\d+ .*keys.*, [\d.]+ MiB in \d+ s, 0 failed\n", re.M)


def section(text, title):
    """Returns the text below the heading with that title, including its subsections."""
    # A comment in a fenced block is no heading.
    prose = re.sub(r"(?ms)^```.*?^```$", lambda block: " " * len(block[0]), text)
    start = re.search(r"(?m)^(#+) %s$" % re.escape(title), prose)
    assert start, "no heading %r" % title
    end = re.compile(r"(?m)^#{1,%d} " % len(start[1])).search(prose, start.end())
    return text[start.end():end.start() if end else None]


def blocks(page, language, title=None):
    """Returns the fenced blocks of that language, from the page or from its section with that
    title.  There must be at least one."""
    with open(os.path.join(TOP, page)) as file:
        text = section(file.read(), title) if title else file.read()
    found = re.findall(r"^```%s\n(.*?)^```$" % language, text, re.M | re.S)
    assert found, "%s has no %s block" % (page, language)
    return found


def localized(text, own):
    """Replaces the page's addresses and paths by the test's own. Each of them must occur."""
    assert all(old in text for old in own), "not all of %s are in %r" % (list(own), text)
    return re.sub("|".join(map(re.escape, own)), lambda match: str(own[match[0]]), text)


def shell(folder, script):
    """Runs bash with the programs under test and returns its output.  Ends its background jobs."""
    path = [os.path.dirname(CTL), os.path.dirname(os.path.abspath(PROGRAM)), os.environ["PATH"]]
    environment = dict(os.environ, PATH=":".join(path), MAGPIE_HTTP="no", no_proxy="*")
    with tempfile.TemporaryFile("w+") as out, \
            subprocess.Popen(["bash", "-c", "shopt -s expand_aliases\n" + script], cwd=folder,
                             env=environment, stdin=subprocess.DEVNULL, stdout=out, stderr=out,
                             start_new_session=True) as bash:
        try:
            bash.wait(PATIENCE)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(bash.pid, signal.SIGKILL)
        out.seek(0)
        return out.read()


def check(folder, session, setup=""):
    """Runs the "$ " lines in one shell.  In the output, "..." matches any part of a line."""
    steps = re.findall(r"^\$ (.*)\n((?:(?!\$ ).*\n)*)", session, re.M)
    script = "".join("\nprintf '\\036'\n" + command for command, _ in steps)
    before, *outputs = shell(folder, setup + script).split("\036")
    tap.is_((before, len(outputs)), ("", len(steps)), "the session runs to its end")
    for (command, want), got in zip(steps, outputs):
        pattern = ".+".join(map(re.escape, want.rstrip("\n").split("...")))
        tap.ok(re.fullmatch(pattern, PROGRESS.sub("", got).rstrip("\n")), command, got)
