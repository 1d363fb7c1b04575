"""A program on a terminal: tmux draws it, keys go in, and what stands on the screen comes out.

Every wait is for a text, with a deadline: nothing sleeps and hopes.
"""

import contextlib
import os
import re
import shlex
import shutil
import signal
import subprocess
import tempfile

import tap
from server import DEADLINE, wait_until


def needs_tmux():
    """True if there is tmux; otherwise the check is skipped."""
    if shutil.which("tmux"):
        return True
    tap.skip("on a terminal", "there is no tmux")
    return False


class Screen:
    """One program on a terminal of its own; HOME is a new directory.  Use it in a with statement.
    """

    def __init__(self, *words, width=120, height=40, env=None):
        self.home = tempfile.mkdtemp(prefix="magpie-t-")
        self.socket = os.path.join(self.home, "tmux")
        self.ended = os.path.join(self.home, "ended")
        more = dict({"HOME": self.home, "TERM": "screen-256color", "LC_ALL": "C.UTF-8"},
                    **(env or {}))
        # The shell outlives Ctrl-C, to tell how its program took it.
        program = " ".join(["env -u NO_COLOR -u XDG_STATE_HOME"] +
                           ["%s=%s" % (name, shlex.quote(value)) for name, value in more.items()] +
                           [shlex.quote(word) for word in words])
        line = "trap : INT; %s; echo $? > %s.new; mv %s.new %s; cat" % (
            program, self.ended, self.ended, self.ended)
        self._tmux("-f", "/dev/null", "new-session", "-d", "-x", str(width), "-y", str(height),
                   "/bin/sh", "-c", line)

    def _tmux(self, *words):
        return subprocess.run(["tmux", "-S", self.socket, *words], stdout=subprocess.PIPE,
                              timeout=DEADLINE, check=True).stdout.decode("utf-8", "replace")

    def text(self, colours=False):
        """What stands there now."""
        return self._tmux("capture-pane", "-p", *(["-e"] if colours else [])).rstrip("\n") + "\n"

    def keys(self, *keys):
        """Presses keys: texts, or names such as Enter, Tab and C-c."""
        self._tmux("send-keys", *keys)

    def line(self, text):
        """Types a line."""
        self._tmux("send-keys", "-l", text)
        self.keys("Enter")

    def clear(self):
        """Empties a shell's screen, so that the next wait cannot match what stood there."""
        self.keys("C-l")
        self.wait(r"\A\w+>\n\Z", "an empty screen")

    def wait(self, pattern, name, seconds=DEADLINE):
        """One check: a text that matches appears."""
        found = wait_until(lambda: re.search(pattern, self.text(), re.M), seconds)
        return tap.ok(found, name, self.text())

    def status(self, seconds=DEADLINE):
        """Waits for the program's end; its exit code."""
        if not wait_until(lambda: os.path.exists(self.ended), seconds):
            return "still running: " + self.text()
        with open(self.ended) as file:
            return int(file.read())

    def pid(self, name):
        """The process of that name that runs here."""
        shell = int(self._tmux("display-message", "-p", "#{pane_pid}"))
        rows = subprocess.run(["ps", "-o", "pid=,comm=", "--ppid", str(shell)],
                              stdout=subprocess.PIPE, check=True).stdout.decode().split("\n")
        return next(int(row.split()[0]) for row in rows if row.endswith(name))

    def __enter__(self):
        return self

    def __exit__(self, kind, error, trace):
        if kind is not None:
            tap.note(self.text())
        # A hangup brings SIGCONT, which can make the leak check of an exiting program spin for ever.
        with contextlib.suppress(ProcessLookupError, subprocess.CalledProcessError):
            os.killpg(int(self._tmux("display-message", "-p", "#{pane_pid}")), signal.SIGKILL)
        subprocess.run(["tmux", "-S", self.socket, "kill-server"], check=False,
                       stderr=subprocess.DEVNULL)
        shutil.rmtree(self.home, ignore_errors=True)
