#!/usr/bin/python3
"""Incomplete or invalid certificates, logins and settings are not loaded."""

import os
import signal
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import tap  # noqa: E402
from secret_mount import Node  # noqa: E402
from server import OURS, REFERENCE, program_exists  # noqa: E402


def unfinished_files_wait():
    with Node() as s:
        pair = s.pair("second")
        s.crt.write_text(pair["crt"])
        s.conf.write_text("max_items = 2")
        s.users.resolve().unlink()
        with s.users.open("w") as users:
            print("probe:pw", file=users, flush=True)
            s.expect("halves that parse change nothing", "first", "first", 100, not_loaded=3)
            print("app:second", file=users)
        with s.conf.open("a") as conf:
            conf.write("00\n")
        (s.folder / "next").write_text(pair["key"])
        (s.folder / "next").replace(s.key)
        s.expect("the finished files are loaded", "second", "second", 200)
        s.expect_once("still open", "lost its final newline", "keeping the previous certificates")


def bad_files_change_nothing():
    with Node() as s:
        good = dict(s.texts)
        s.swap(conf="", **s.pair("expired", days=-1))
        s.users.resolve().unlink()
        s.expect("empty, missing and expired", "first", "first", 100, not_loaded=3)
        s.expect_once("conf is empty", "users is missing", "it has expired")
        s.swap(**{**good, "conf": ""})
        s.expect("restored files end the alert", "first", "first", 100, not_loaded=1)
        s.proc.send_signal(signal.SIGHUP)
        s.expect("SIGHUP loads an empty file", "first", "first", 0)


def early_certificate_is_loaded_once_valid():
    with Node() as s:
        s.swap(users="app\n", conf="max_items = 5\nwrong\n", **s.pair("early", age=-5 / 86400))
        s.expect("invalid files do not hold it back", "early", "first", 100, not_loaded=2)
        s.expect_once("keeping the previous users", "nothing changed")


if __name__ == "__main__":
    program_exists()
    certs.program_exists()
    if REFERENCE:
        tap.skip_all(OURS)
    os.umask(0o022)
    tap.run(
        [unfinished_files_wait, bad_files_change_nothing, early_certificate_is_loaded_once_valid]
    )
