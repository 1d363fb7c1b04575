"""Builds released versions from the git history, for the tests of what they promise.

Each is installed once below releases/ of the build folder. doc/dev/releasing.md says when to
add one.
"""

import fcntl
import os
import shutil
import subprocess
import tempfile

import tap

# Oldest first.
RELEASES = {"0.1.0": "7fc4999", "0.2.0": "5a675a3", "0.3.0": "0e0ffd85", "0.4.0": "c109f8ee",
            "0.5.0": "c506e77f"}
LAST = list(RELEASES.values())[-1]
SOURCE = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))


def since(version):
    """Returns {version: commit} of this release and the later ones."""
    return dict(list(RELEASES.items())[list(RELEASES).index(version):])


def run(command, folder):
    """Runs a step of a build. The variables of the make that runs the tests must not reach it."""
    env = {name: value for name, value in os.environ.items()
           if name not in ("MAKEFLAGS", "MFLAGS", "MAKELEVEL", "TESTS")}
    done = subprocess.run(command, cwd=folder, env=env, stdin=subprocess.DEVNULL, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    if done.returncode != 0:
        raise RuntimeError("%s failed: %s" % (command, done.stdout[-3000:].decode("latin-1")))


def _has(commit):
    return shutil.which("git") and subprocess.run(
        ["git", "-C", SOURCE, "cat-file", "-e", commit + ":configure.ac"], check=False,
        stderr=subprocess.DEVNULL).returncode == 0


def source_file(commit, path):
    """The text of a file at a commit; empty if there was none."""
    return subprocess.run(["git", "-C", SOURCE, "show", "%s:%s" % (commit, path)], check=False,
                          capture_output=True, text=True).stdout


def _install(commit, root):
    with tempfile.TemporaryDirectory(prefix="magpie-release-") as work:
        run(["git", "archive", "--output", work + "/source.tar", commit], SOURCE)
        run(["tar", "-xf", "source.tar"], work)
        run(["./bootstrap"], work)
        run(["./configure", "--disable-dependency-tracking", "CFLAGS=-O0"], work)
        shutil.rmtree(root + ".new", ignore_errors=True)
        run(["make", "-j2", "install", "DESTDIR=" + root + ".new"], work)
        os.rename(root + ".new", root)


def root_of(commit):
    """The folder into which a commit is installed. Skips the script if git lacks the commit."""
    root = os.path.abspath(os.path.join("releases", commit))
    if not os.path.isdir(root):
        if not _has(commit):
            tap.skip_all("commit %s is not in a git history here; use a full clone" % commit)
        os.makedirs("releases", exist_ok=True)
        with open(root + ".lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)  # another test may be building it
            if not os.path.isdir(root):
                _install(commit, root)
    return root


def magpied(commit):
    """The path of a commit's server. Its other programs are in the same folder."""
    return os.path.join(root_of(commit), "usr/local/bin/magpied")


def magpiectl(commit):
    """The path of a commit's tool."""
    return os.path.join(os.path.dirname(magpied(commit)), "magpiectl")
