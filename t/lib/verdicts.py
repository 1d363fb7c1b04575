"""Checks findings in "magpiectl status", in /metrics and in a browser.

Scenarios mostly wait, so run() gives each a thread.  They share one browser.
"""

import concurrent.futures
import contextlib
import json
import pathlib
import re
import threading
import time

import browser
import tap
from cluster import AGREE
from server import program_exists
from web import ask, port_of

HTTP = "--http=127.0.0.1:0"
TABLE = pathlib.Path(__file__).resolve().parents[2] / "src/types/findings.def"
SOURCE = dict(re.findall(r'(?m)^FINDING\((\w+), \w+, "[^"]*", (\w+)', TABLE.read_text()))
SHOWN = ("document.querySelector('#seen')?.innerText.includes(':') && location.search === '?%d' && "
         "{names: [...document.querySelectorAll('#verdict .what')].map((line) => line.title)}")

seen = set()
_pages = []
page_lock, _tap_lock = threading.RLock(), threading.Lock()


def status(server):
    """The JSON of "status", or None if the command fails."""
    code, text = server.ctl("status", "--json")
    return json.loads(text) if code == 0 else None


def in_status(server):
    report = status(server)
    return report and {one["name"] for one in report["findings"] + report["normal_states"]}


def in_metrics(server, query=""):
    text = ask(server, "GET", "/metrics" + query)[2].decode()
    return set(re.findall(r'(?m)^magpie_finding\{name="(\w+)"', text))


def on_page(server):
    with page_lock:
        page, visit = _pages[0], time.monotonic_ns()
        page.go(f"http://127.0.0.1:{port_of(server)}/?{visit}")
        found = page.wait(SHOWN % visit, 20)
        page.go("about:blank")
        return set(found["names"]) if found else None


def check(condition, name, why=None):
    with _tap_lock:
        tap.ok(condition, name, why)


def shows(server, names="", gone="", seconds=AGREE):
    """Waits until each output has these findings, and lacks those that are gone."""
    wanted, unwanted = set(names.split()), set(gone.split())
    is_merged = "MERGED" in [SOURCE[name] for name in wanted | unwanted]
    outputs = {"/metrics": lambda s: in_metrics(s, "?findings=cluster" if is_merged else ""),
               "status": in_status, "the page": on_page}
    for place, look in outputs.items():
        end = time.monotonic() + seconds
        while (found := look(server)) is None or wanted - found or unwanted & found:
            if time.monotonic() > end:
                raise TimeoutError(f"{place} has {found}; wanted: {names}; unwanted: {gone}")
            time.sleep(0.5)
    seen.update(wanted)
    check(True, "; ".join(f"{how}: {what}" for how, what in (("shown", names), ("gone", gone))
                          if what))


@contextlib.contextmanager
def repeating(step, pause=0.1):
    """Calls step() again and again while the block runs."""
    over = threading.Event()

    def loop():
        while not over.wait(pause):
            step()

    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        running = pool.submit(loop)
        try:
            yield
        finally:
            over.set()
            running.result()


def run(scenarios, at_once=5):
    """Runs the wanted scenarios.  Returns True if those were all."""
    program_exists()
    if not browser.program():
        tap.skip_all("there is no browser (Debian: apt-get install chromium)")
    wanted = list(filter(tap.is_wanted, scenarios))
    with browser.Browser() as page, concurrent.futures.ThreadPoolExecutor(at_once) as pool:
        _pages.append(page)
        list(pool.map(tap.caught, wanted))
    return len(wanted) == len(scenarios)
