#!/usr/bin/python3
"""Other programs use the HTTP port: curl and wget log in, and promtool checks the metrics."""

import os
import shutil
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from server import DEADLINE, REFERENCE, Server, program_exists  # noqa: E402
from web import ask, port_of, status  # noqa: E402


def programs_log_in_after_a_challenge():
    """They send a name and a password only when they are asked for them."""
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as users:
        users.write("app:pass w\xf6rd\n")
        users.flush()
        with Server("--http=127.0.0.1:0", "-Y", users.name, "--failed-logins=0") as s:
            url = "http://127.0.0.1:%d/stats" % port_of(s)
            for command in (["curl", "-sS", "--anyauth", "-u", "app:pass w\xf6rd", url],
                            ["wget", "-q", "-O", "-", "--user=app", "--password=pass w\xf6rd",
                             url]):
                if not shutil.which(command[0]):
                    tap.skip(command[0], "it is not installed")
                    continue
                done = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                      timeout=DEADLINE, check=False)
                tap.ok(b'"curr_items"' in done.stdout, command[0] + " logs in", done.stdout[-500:])


def promtool_accepts_the_metrics():
    """Also by its rules for names."""
    with Server("--http=127.0.0.1:0") as s:
        status(s, "POST", "/set?key=k&value=v")
        status(s, "GET", "/get/k")
        text = ask(s, "GET", "/metrics")[2].decode()
    if shutil.which("promtool"):
        done = subprocess.run(["promtool", "check", "metrics"], input=text, text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        tap.is_((done.returncode, done.stdout), (0, ""), "promtool has no complaint")
    else:
        tap.skip("promtool has no complaint", "it is not installed")


if __name__ == "__main__":
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached has no HTTP")
    tap.run([programs_log_in_after_a_challenge, promtool_accepts_the_metrics])
