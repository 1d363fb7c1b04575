"""Runs magpie-bench compare on small loads."""

import os
import shutil
import subprocess

from server import PROGRAM

BENCH = os.path.abspath(os.environ.get("MAGPIEBENCH", "./magpie-bench"))
USER = ["-u", "root"] if os.geteuid() == 0 else []
SERVER = " ".join([PROGRAM, "-t", "1", "-r"] + USER)  # -r lets its user read its memory figures
THEIRS = " ".join(["memcached", "-t", "1"] + USER) if shutil.which("memcached") else SERVER
QUICK = ["--rounds", "2", "--requests", "500", "--connections", "3", "--keys", "300"]


def servers(*commands):
    """The end of a command line."""
    return [word for command in commands for word in ("--", command)]


def compare(*words, how="compare"):
    """Exit code, standard output, standard error."""
    done = subprocess.run([BENCH, how, *words], stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=120, check=False)
    return done.returncode, done.stdout.decode(), done.stderr.decode()
