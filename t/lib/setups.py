"""Runs `magpiectl init` and `install`, and starts servers from the installed files.

Each machine is a folder that stands for its root, with a loopback address of its own.
"""

import contextlib
import os
import pathlib
import re
import shutil
import subprocess
import tempfile

from cluster import PATIENT, free_row
from pages import CTL
from server import DEADLINE, PROGRAM, Server

NET = f"127.{os.getpid() >> 8 & 127}.{os.getpid() & 255}."  # in place of 10.0.0.
FIRST = ("N1@east N2@east N3@west --witness N9@third --team shop --team blog "
         "--sessions shop=s: --locks shop=lock:")
PLAIN = "N1@east N2@east N3@west --witness N9@third --plain --sessions s: --locks lock:"


def edit(path, old, new):
    """Replaces the first occurrence of a text in a file."""
    assert old in path.read_text(), (path, old)
    path.write_text(path.read_text().replace(old, new, 1))


def files(folder):
    """Returns the content of each file below a folder, by its relative path."""
    return {str(p.relative_to(folder)): p.read_text() for p in folder.rglob("*") if p.is_file()}


class Site(contextlib.ExitStack):
    """A scratch folder with the operator's home, the folder "cache" of init, and the machines."""

    def __init__(self):
        super().__init__()
        self.top = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="magpie-t-")))
        self.cache = self.top / "cache"
        self.port = free_row(1, "0.0.0.0")
        self.magpiectl, self.magpied = CTL, PROGRAM  # a test may put those of a release here

    def ctl(self, *words, data=b"", **variables):
        """Returns the exit code and all output of magpiectl on the operator's machine."""
        done = subprocess.run([self.magpiectl, *map(str, words)], cwd=self.top, input=data,
                              env={"HOME": str(self.top), **variables}, timeout=2 * DEADLINE,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        return done.returncode, done.stdout.decode()

    def init(self, line, folder="cache"):
        """Runs init with a line in which "N" stands for the network."""
        return self.ctl("init", folder, *line.replace("N", NET).split(), "--port", self.port)

    def install(self, role, machine, *words, **more):
        """Installs a role's folder on a machine."""
        return self.ctl("install", "-" if role == "-" else self.cache / role, *words,
                        DESTDIR=str(self.top / machine), **more)

    def reserves(self):
        """Returns the reserve of each pool, in percent."""
        found = re.findall(r"^(\S+) .*reserve=(\S+)%", files(self.cache)["node/pools"], re.M)
        return {name: float(share) for name, share in found}

    def localize(self, machine, name):
        """Writes the copy of an installed configuration that has the paths of that machine."""
        root = self.top / machine
        text = (root / "etc/magpie" / name).read_text()
        (root / name).write_text(text.replace("= /", f"= {root}/"))

    def start(self, machine, host=None, *more, **options):
        """Starts a machine's node at its address, or else its gateway, as the unit would."""
        root = self.top / machine
        name = "magpie.conf" if host else "magpied-gateway.conf"
        self.localize(machine, name)
        (root / "var/lib/magpie").mkdir(parents=True, exist_ok=True)
        own = ["-p", self.port, "-m", 64, *PATIENT] if host else ["--weight=0", "--require-join"]
        state = root / ("var/lib/magpie" if host else "var/lib/magpied-gateway")
        server = Server("--config", root / name, "-t", 1, *own, *more, host=host or "127.0.0.1",
                        program=self.magpied, env={"STATE_DIRECTORY": str(state)}, **options)
        self.callback(shutil.rmtree, server.dir, ignore_errors=True)
        self.callback(server.kill)  # the last nodes of an orderly stop would wait for a drain
        return server
