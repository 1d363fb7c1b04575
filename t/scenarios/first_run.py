#!/usr/bin/python3
"""contrib/run beside other servers on its default ports, in a private network."""

import contextlib
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import urllib.request

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import AGREE, CTL  # noqa: E402
from demos import PATIENT  # noqa: E402
from netns import private_address  # noqa: E402
from releases import SOURCE  # noqa: E402
from screen import Screen, needs_tmux  # noqa: E402
from server import PROGRAM, Server, program_exists, wait_until  # noqa: E402

SCRATCH = tempfile.TemporaryDirectory(prefix="magpie-t-")
TOP = pathlib.Path(SCRATCH.name)
RUN = str(TOP / "contrib/run")


def make_checkout():
    """Makes a tree in which contrib/run finds nothing to install or to build."""
    TOP.chmod(0o755)
    for folder in ("contrib", "build"):
        (TOP / folder).mkdir()
    shutil.copy(SOURCE + "/contrib/run", RUN)
    for link, target in (("contrib/install-packages", "/bin/true"), ("configure", "/bin/true"),
                         ("build/magpied", PROGRAM), ("build/magpiectl", CTL)):
        (TOP / link).symlink_to(target)
    (TOP / "build/Makefile").write_text("magpied magpiectl magpie-bench:\n\t@:\n")


def memcached(port=11211):
    return Server("-p", port, program=shutil.which("memcached"))


@contextlib.contextmanager
def running(*options):
    """Yields the exit code, which is None while it runs, and what it has printed."""
    with tempfile.NamedTemporaryFile() as out, subprocess.Popen(
            [RUN, *options], stdin=subprocess.DEVNULL, stdout=out, stderr=out) as script:
        said = pathlib.Path(out.name).read_text
        try:
            wait_until(lambda: script.poll() is not None or "Ctrl-C stops" in said(), AGREE)
            yield script.poll(), said()
        finally:
            script.terminate()


def ctl(port, *words):
    return subprocess.run([CTL, "-s", f"127.0.0.1:{port}", "--timeout", "60", *words],
                          capture_output=True, text=True, check=False).stdout.strip()


def has_dashboard(port):
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(f"http://127.0.0.1:{port}/", timeout=AGREE) as page:
        return b"Magpie" in page.read()


def free_ports_are_taken_and_printed():
    with memcached() as other, socket.create_server(("127.0.0.1", 8080)):
        with running(*PATIENT) as (_, said):
            tap.ok("ports 11212 to 11214" in said and "a node: 127.0.0.1:11210\n" in said and
                   "http://127.0.0.1:8081\n" in said, "it names the ports", said)
            tap.ok(has_dashboard(8081), "the dashboard is there")
            ctl(11210, "set", "a", "b")
            with running("--nodes", "1") as (_, second):
                tap.ok("11215 to 11215" in second and ":11209\n" in second, "a second run", second)
                tap.is_(ctl(11209, "get", "a"), "", "is another cache")
            ctl(11210, "sync-status", "--wait", "60")
            os.kill(int(re.search(r"processes (\d+)", said)[1]), signal.SIGKILL)
            tap.is_(ctl(11210, "get", "a"), "b", "the gateway survives a node")
        tap.is_([ctl(port, "version") for port in (11210, 11213)], ["", ""], "all end with it")
        tap.is_(other.once(b"get a\r\n"), b"END\r\n", "memcached runs on, untouched")
        with running("--single") as (_, said):
            tap.ok(":11212 set" in said and wait_until(lambda: ctl(11212, "version")) and
                   has_dashboard(8081), "a single node moves too", said)


def named_port_that_is_taken_is_an_error():
    for taken in 11211, 11213, 21212:
        with memcached(taken), running("-p", "11211") as (code, said):
            tap.ok(code == 1 and f"port {taken} is in use" in said, taken, (code, said))


def server_that_wins_the_port_is_not_taken_for_a_node():
    program = TOP / "build/magpied"
    program.unlink()
    program.write_text(f"#!/bin/sh\ntimeout 2 {shutil.which('memcached')} -u root -l 127.0.0.1\n")
    program.chmod(0o755)
    with running("--nodes", "1") as (code, said):
        tap.ok(code == 1 and "did not start" in said, "it fails", (code, said))
    program.unlink()
    program.symlink_to(PROGRAM)


def data_directory_keeps_its_ports():
    options = ("--nodes", "1", "--data-dir", str(TOP / "data"))
    with memcached(), running(*options):
        ctl(11212, "set", "a", "kept")
    with running(*options) as (_, said):
        tap.is_(ctl(11210, "get", "a"), "kept", "also when 11211 is free again", said)
    with memcached(11212), running(*options) as (code, said):
        tap.ok(code == 1 and "data need it" in said, "it does not start empty elsewhere", said)


def prompt_skips_taken_ports():
    if not needs_tmux():
        return
    with memcached(), memcached(11213), socket.create_server(("127.0.0.1", 8080)), \
            Screen(RUN, "--nodes", "1", *PATIENT) as screen:
        screen.wait(r":11210\nDashboard: http://127.0.0.1:8081\n", "gateway and dashboard")
        screen.line("add-node")
        screen.wait(r"node-2 +127.0.0.1:11214", "the next node")


if __name__ == "__main__":
    program_exists()
    make_checkout()
    for test in (free_ports_are_taken_and_printed, named_port_that_is_taken_is_an_error,
                 server_that_wins_the_port_is_not_taken_for_a_node, data_directory_keeps_its_ports,
                 prompt_skips_taken_ports):
        # A node waits for former peers if its port has just had connections.
        with private_address() as address:
            if address is None:
                tap.skip_all("no network namespace")
            if tap.is_wanted(test):
                tap.guarded(test)
    tap.done()
