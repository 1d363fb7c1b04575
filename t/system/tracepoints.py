#!/usr/bin/python3
"""The static tracepoints of a build with sys/sdt.h (Debian: systemtap-sdt-dev)."""

import os
import re
import shutil
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from server import PROGRAM, program_exists  # noqa: E402


def all_tracepoints_are_in_the_program():
    """Each row of tracepoints.def is in the program."""
    if not shutil.which("readelf"):
        tap.skip("probes", "there is no readelf")
        return
    notes = subprocess.run(["readelf", "-n", PROGRAM], stdout=subprocess.PIPE, text=True,
                           check=True).stdout
    found = set(re.findall(r"Provider: magpied\s+Name: (\w+)", notes))
    if not found:
        tap.skip("probes", "they are not built in")
        return
    source = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "src", "types",
                          "tracepoints.def")
    with open(source) as table:
        names = set(re.findall(r"^TRACEPOINT\((\w+)", table.read(), re.M))
    tap.is_(found, names, "all of them")


if __name__ == "__main__":
    program_exists()
    tap.run([all_tracepoints_are_in_the_program])
