#!/usr/bin/python3
"""Changed certificates, logins and settings are loaded without a signal."""

import os
import re
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import tap  # noqa: E402
from secret_mount import Node  # noqa: E402
from server import OURS, REFERENCE, program_exists  # noqa: E402


def swapped_secret_loads_only_what_changed():
    with Node() as s:
        s.once(b"config set max_items=7\r\n")
        s.swap(**s.pair("second"))
        s.expect("a new certificate keeps a live setting", "second", "first", 7)
        tap.ok(not re.search("users loaded|overridden", s.stderr()), "and other files", s.stderr())
        s.swap(users="probe:pw\napp:second", conf="max_items = 200")
        s.expect("replaced files need no final newline", "second", "second", 200)
        s.expect_once("certificates reloaded")
        s.expect_once("a password was removed")


if __name__ == "__main__":
    program_exists()
    certs.program_exists()
    if REFERENCE:
        tap.skip_all(OURS)
    os.umask(0o022)
    tap.run([swapped_secret_loads_only_what_changed])
