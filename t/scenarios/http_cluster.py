#!/usr/bin/python3
"""HTTP in a cluster without encryption. t/system/http_api.py has one with keys."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from server import REFERENCE, program_exists  # noqa: E402
from web_cluster import members  # noqa: E402


def cluster():
    """Three nodes: any of them shows all, and passes on what is another's."""
    members()


if __name__ == "__main__":
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached has no HTTP")
    tap.run([cluster])
