#!/usr/bin/python3
"""Tests in a browser that the names, figures and headings of all tables are visible.

With PICTURES=FOLDER, it writes a screenshot for each width.
"""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import browser  # noqa: E402
import tap  # noqa: E402
from cluster import AGREE  # noqa: E402
from regions import Regions  # noqa: E402
from server import program_exists, wait_until  # noqa: E402
from web import port_of  # noqa: E402

# A phone, a laptop and a desktop; and the narrowest window of each layout.
WIDTHS = 360, 621, 941, 1201, 1280, 1920
LONG = "recommendations-of-the-european-shop"
POOLS = f"""\
sessions prefix=session: level=all reserve=20% regions=writes
{LONG} prefix=shop: max=30% near=1s refill=1ms regions=none
default regions=deletes
"""
VALUE = os.urandom(10000)
EMPTY = ("[...document.querySelectorAll('table')]"
         ".filter((table) => !table.querySelector('tbody tr')).map((table) => table.id)")
PREFIXES = "document.querySelector('#prefixes').textContent"
# Lists the texts that are cut off, or reach into another cell. A note may end in an ellipsis, and
# so may a name that has a title and room for 15 letters. A layout may leave out whole columns, but
# not the first.
CUT = """[...document.querySelectorAll("table")].flatMap((table) => {
    const cells = [...table.querySelectorAll("th, td")];
    return cells.flatMap((cell) => {
        const text = cell.querySelector(".text") ?? cell, isName = cell.matches("td:first-child");
        const range = document.createRange();
        range.selectNodeContents(text);
        const want = range.getBoundingClientRect(), room = cell.getBoundingClientRect();
        const isLeftOut = !cell.checkVisibility() || room.right < 0;
        const lacks = Math.max(room.left - want.left, want.right - Math.min(room.right, innerWidth),
                               want.bottom - room.bottom);
        const mayEnd = (isName || !cell.matches(".end")) && text.title && room.width >= 120;
        const isGood = isLeftOut ? !isName : text.textContent === "" || lacks < 1 || mayEnd;
        return isGood ? [] : [`${table.id}, ${cell.dataset.name}: ${text.textContent}`];
    });
})"""


def load(conn):
    for i in range(300):
        conn.set(b"shop:product:%d" % int.from_bytes(os.urandom(2), "big"), VALUE)
        conn.get(b"shop:product:%d" % int.from_bytes(os.urandom(2), "big"))
        conn.set(b"session:%d" % i, b"x" * 100)
    conn.ask(b"get session:1\r\n" * 2000 + b"mn\r\n", b"MN\r\n")


def every_table_shows_its_texts():
    with Regions("eu", "us", nodes=2, pools=POOLS, http="127.0.0.1:0", node_id="cache-%d",
                 memory_limit="16m", slow_log="100us") as r, browser.Browser() as page, \
            r["eu"].gateway("--node-id=web-1", "--zone=eu-west-1a") as gateway, \
            gateway.conn() as conn:
        def is_filled():
            load(conn)
            return page.value(EMPTY) == [] and "shop:" in page.value(PREFIXES)

        page.size(1280, 900)
        page.go(f"http://127.0.0.1:{port_of(r['eu'].node(0))}/")
        tap.ok(page.wait(f"document.querySelector('#pools')?.textContent.includes('{LONG}')"),
               "the page has the pools")
        tap.ok(wait_until(is_filled, 2 * AGREE), "each table has rows", page.value(EMPTY))
        for width in WIDTHS:
            page.size(width, 900)
            tap.ok(page.wait("document.documentElement.scrollWidth <= innerWidth"),
                   f"the page fits {width} pixels")
            tap.is_(page.value(CUT), [], f"no text is cut off at {width} pixels")
            if os.environ.get("PICTURES"):
                page.picture(os.path.join(os.environ["PICTURES"], f"{width}.png"), whole=True)
        tap.is_(page.problems, [], "the page reports no error")


if __name__ == "__main__":
    program_exists()
    if not browser.program():
        tap.skip_all("there is no browser (Debian: apt-get install chromium)")
    tap.run([every_table_shows_its_texts])
