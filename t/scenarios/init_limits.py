#!/usr/bin/python3
"""Takes `magpiectl init` to the limits of pools and logins in doc/limits.md."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from server import program_exists  # noqa: E402
from setups import NET, Site  # noqa: E402


def folder_is_full_and_runs():
    """Each row: the options that reach a limit, the reserves, one more option, and the error."""
    for options, reserves, more, error in (
        ([f"--team t{n} --sessions t{n}=s:" for n in range(128)], {0.255, 0.17}, "--team x",
         "more than 256 pools"),
        ([f"--team t{n}" for n in range(255)], {0.21}, "--team x", "more than 256 users"),
        ([f"--team t{n % 4}=p{n}:" for n in range(1024)], {13.95}, "--team t0=x",
         "more than 1024 prefixes"),
    ):
        with Site() as site:
            tap.is_((site.init("N1 " + " ".join(options))[0], set(site.reserves().values())),
                    (0, reserves), f"{len(options)} times {options[0]}")
            code, said = site.init(more)
            tap.ok(code == 2 and error in said, error, said)
            assert site.install("node", "m", NET + "1")[0] == 0
            assert site.ctl("install", "cache/operator")[0] == 0
            site.start("m", NET + "1")
            tap.is_(site.ctl("sync-status", "--wait", 60)[0], 0, "a node runs with these files")


if __name__ == "__main__":
    program_exists()
    tap.run([folder_is_full_and_runs])
