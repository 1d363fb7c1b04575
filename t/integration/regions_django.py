#!/usr/bin/python3
"""Lets an unchanged Django log in at one region and out at another, with the manual's pools."""

import contextlib
import os
import re
import subprocess
import sys

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))

import frameworks  # noqa: E402
import tap  # noqa: E402
from cluster import poll  # noqa: E402
from frameworks import Framework  # noqa: E402
from regions import Regions, rows_of  # noqa: E402
from server import program_exists  # noqa: E402

DJANGO = Framework("Django", "login_django.py", "python3-django python3-pymemcache")


def manual_pools():
    with open(os.path.join(HERE, "..", "..", "doc", "regions.md")) as manual:
        return re.search(r"^sessions .*regions=writes\n", manual.read(), re.M).group()


@contextlib.contextmanager
def site(region):
    """Yields a function that requests a page."""
    def request(*words):
        print(*words, file=process.stdin, flush=True)
        return process.stdout.readline().strip()

    with region.gateway() as gateway, subprocess.Popen(
            [frameworks.INTERPRETERS[".py"], os.path.join(frameworks.CLIENTS, DJANGO.script),
             str(gateway.port)], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            text=True) as process:
        try:
            yield request
        finally:
            process.kill()


def senders(region):
    return [node.index for node in region.running() if rows_of(node)["eu:queued"] != "0"]


def logins_and_logouts_travel():
    with Regions("eu", "us", nodes=3, delay=0.05, pools=manual_pools()) as r, \
            site(r["eu"]) as eu, site(r["us"]) as us:
        plain, cut, crashed, stays = (eu("login") for _ in range(4))
        tap.ok(r.sync(), "in sync")
        tap.is_(us("visit", plain), "in", "a login holds in the other region")
        us("logout", plain)
        tap.ok(r.sync(), "in sync")
        tap.is_(eu("visit", plain), "out", "and so does a logout")
        for session, crashes in ((cut, False), (crashed, True)):
            r.cut("eu", "us")
            tap.is_(us("logout", session), "out", "a logout works during a cut")
            later = eu("login")
            if crashes:
                r["us"].kill(poll(lambda: senders(r["us"]))[0])
            r.heal()
            tap.ok(r.sync(), "in sync")
            tap.is_([eu("visit", session), us("visit", later), eu("visit", stays)],
                    ["out", "in", "in"], "both sides' changes hold after the cut" +
                    ", and a crash of the node that was to send one" * crashes)


if __name__ == "__main__":
    program_exists()
    if frameworks.is_installed(DJANGO):
        tap.guarded(logins_and_logouts_travel)
    tap.done()
