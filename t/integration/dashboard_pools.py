#!/usr/bin/python3
"""Tests in a browser that the dashboard's proposal stops a flood, and that it shows the pools."""

import itertools
import os
import pathlib
import re
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import browser  # noqa: E402
import tap  # noqa: E402
from cluster import AGREE  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402
from web import port_of  # noqa: E402

NUMBERS = itertools.count()
VALUE = os.urandom(10000)


def load(conn, sessions):
    """Writes an eighth of the memory."""
    for _ in range(200):
        conn.set("shop:vidéo*%d".encode() % next(NUMBERS), VALUE)
    for _ in range(sessions):
        conn.set(b"shop:session:%d" % next(NUMBERS), VALUE[:2000])


def proposed_line_stops_the_flood():
    with tempfile.TemporaryDirectory() as folder, browser.Browser() as page:
        path = pathlib.Path(folder, "pools")
        path.write_text("shop prefix=shop: level=all\n")
        with Server("--http=127.0.0.1:0", "-m", "16", f"--pools-file={path}") as s, s.conn() as c:
            def proposal():
                load(c, 50)
                return re.search(r"add this line to pools_file on all nodes: (.*? max=\d+%)",
                                 page.value("document.querySelector('#verdict').textContent"))

            page.size(1280, 900)
            page.go(f"http://127.0.0.1:{port_of(s)}/")
            page.wait("document.querySelector('#pools')?.innerText.includes('shop')")
            tap.ok(wait_until(proposal, AGREE), "the dashboard proposes a line")
            line = proposal()[1]
            tap.ok(line.startswith("shop2 prefix=shop:vid%C3%A9o%2A level=all max="),
                   "for the flood's prefix, with the level that its keys have", line)
            path.write_text(path.read_text() + line + "\n")
            tap.ok(page.wait("document.querySelector('#pools').innerText.includes('shop2')"),
                   "the table shows the new pool")
            wait_until(lambda: c.stats(b"pools")["shop2:counting"] == "no")
            before = c.stats(b"pools")
            for _ in range(40):
                load(c, 1)
            after = c.stats(b"pools")
            tap.is_([after[row] == before[row] for row in ("shop:evictions", "shop2:evictions")],
                    [True, False], "now the flood evicts only its own keys")
            page.size(390, 800)
            tap.is_(page.value("document.documentElement.scrollWidth <= innerWidth"), True,
                    "the table fits a phone")
            tap.is_(page.problems, [], "the page reports no error")


if __name__ == "__main__":
    program_exists()
    if not browser.program():
        tap.skip_all("there is no browser (Debian: apt-get install chromium)")
    tap.run([proposed_line_stops_the_flood])
