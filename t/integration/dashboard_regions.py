#!/usr/bin/python3
"""Tests in a browser that the dashboard shows regions, and only if there are any."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import browser  # noqa: E402
import tap  # noqa: E402
from regions import Regions  # noqa: E402
from server import program_exists  # noqa: E402
from web import port_of  # noqa: E402

TEXT = "document.querySelector('#regions')?.innerText"
MARKUP = """import("./page/regions.js").then(({ Regions }) => {
    const table = document.querySelector("#regions");
    table.replaceChildren();
    new Regions().show({
        nodes: [{ id: "a", member: {} }],
        regions: [{ node: "a", stats: { "<b>x": { state: "refused", reason: "<b>y" } } }],
    });
    window.shown = [table.querySelector("b"), table.textContent.includes("<b>xrefused: <b>y")];
}) && 1"""


def table_follows_the_worst_node():
    with Regions("eu", "us", nodes=2, http="127.0.0.1:0", node_id="n%d",
                 region_flush="no") as r, browser.Browser() as page:
        nodes = r["eu"].running()
        page.size(1280, 900)
        page.go(f"http://127.0.0.1:{port_of(nodes[0])}/")
        tap.ok(page.wait(rf"/us\s+in sync\s+\d\.\d s/.test({TEXT})"), "in sync", page.value(TEXT))
        r["us"].node(0).once(b"set session:1 0 0 1\r\nx\r\n")
        nodes[0].once(b"flush_all\r\n")
        tap.ok(page.wait(f"{TEXT}.includes('behind: its older values miss')"), "a local flush",
               page.value(TEXT))
        r.cut("eu", "us")
        tap.ok(page.wait(f"{TEXT}.includes('unreachable: ')"), "a cut", page.value(TEXT))
        page.size(390, 800)
        tap.ok(page.value("document.documentElement.scrollWidth <= innerWidth"), "it fits a phone")
        nodes[1].once(b"config set regions=\r\n")
        tap.ok(page.wait(f"{TEXT}.includes('unknown: ')"), "a node without regions")
        nodes[0].once(b"config set regions=\r\n")
        tap.ok(page.wait("document.querySelector('#regions-panel').hidden"), "no regions, no table")
        page.value(MARKUP)
        tap.is_(page.wait("window.shown"), [None, True], "names and reasons stay text")
        tap.is_(page.problems, [], "the page reports no error")


if __name__ == "__main__":
    program_exists()
    if not browser.program():
        tap.skip_all("there is no browser (Debian: apt-get install chromium)")
    tap.run([table_follows_the_worst_node])
