#!/usr/bin/python3
"""Runs the recipes of doc/clients.md in real frameworks, through gateways, and kills a node.

An application (cluster/clients/app_*) takes a line "KEY VALUE" as one web request: it reads the key
and stores the value. It prints the former value, or "miss", or what has failed.
"""

import contextlib
import itertools
import os
import pathlib
import re
import select
import shutil
import subprocess
import sys
import tempfile
import threading
import time
from typing import NamedTuple

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))

import pages  # noqa: E402
import tap  # noqa: E402
from cluster import AGREE, PATIENT, Cluster, free_ports  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402

PAGE = pathlib.Path(pages.TOP, "doc", "clients.md").read_text()
SOCKET = "/run/magpie/cache.sock"
KEYS = 30  # of each application; all miss a given node with a chance of 5 in a million
INTERPRETERS = {".py": "/usr/bin/python3", ".rb": "ruby", ".php": "php"}
PHP = "php-cli php-memcached "
RAILS = "ruby ruby-activesupport ruby-dalli ruby-connection-pool"
CLIENTS = os.path.join(HERE, "cluster", "clients")
MEDIAWIKI = os.path.join(pages.TOP, "build-check", "mediawiki")  # from CLIENTS/unpack-mediawiki


class Framework(NamedTuple):
    """A recipe of the page, and the application that uses it."""

    heading: str
    script: str
    packages: str
    variant: str = ""  # of a sentence "For VARIANT, replace `A` with `B`"


FRAMEWORKS = [
    Framework("Django", "app_django.py", "python3-django python3-pymemcache"),
    Framework("Django", "app_django.py", "python3-django python3-pylibmc", "pylibmc"),
    Framework("Rails", "app_rails.rb", RAILS),
    Framework("Laravel", "app_laravel.php", PHP + "php-laravel-framework"),
    Framework("Symfony", "app_symfony.php", PHP + "php-symfony-framework-bundle php-symfony-yaml"),
    Framework("MediaWiki", "app_mediawiki.php", "php-cli php-intl php-mbstring php-xml"),
    Framework("PHP sessions", "app_sessions.php", PHP),
]


def is_installed(framework):
    """A missing package skips a check. It fails the check if the variable CI is set."""
    names, listed = framework.packages.split(), ""
    if shutil.which("dpkg-query"):
        listed = subprocess.run(["dpkg-query", "-Wf", "${db:Status-Abbrev}${Package}\n", *names],
                                capture_output=True, text=True, check=False).stdout
    missing = [name for name in names if "ii %s\n" % name not in listed]
    if framework.heading == "MediaWiki" and not os.path.isdir(MEDIAWIKI):
        missing.append(MEDIAWIKI)
    if missing:
        tap.skip(framework.heading, "missing: " + " ".join(missing))
    return not missing


def replaced(text, old, new):
    """Replaces a text that must be there, so that no address of the page is ever used."""
    assert old in text, "%r is not in %r" % (old, text)
    return text.replace(old, new)


def recipe(framework, is_unix):
    """Returns the path and the text of the framework's configuration, as the page prints them."""
    section = re.search(r"^## %s\n(.*?)^## " % framework.heading, PAGE, re.M | re.S)[1]
    path, text = re.search(r"In `(.*?)`.*?^```\w+\n(.*?)^```$", section, re.M | re.S).groups()
    if framework.variant:
        sentence = re.search(r"For %s, replace `(.*?)` with `(.*?)`" % framework.variant, section)
        text = replaced(text, *sentence.groups())
    if is_unix:
        text = replaced(text, *re.search(r"^\| %s \| `(.*?)` \| `(.*?)` \|$" % framework.heading,
                                         PAGE.partition("## Unix socket")[2], re.M).groups())
    return path, text


def gateway(c, command, old, new):
    """Starts the page's command with the cluster's seeds, and with new for its address."""
    seeds = ",".join("127.0.0.1:%d" % port for port in c.cluster_ports)
    command = replaced(command, "--join=10.0.0.1,10.0.0.2,10.0.0.3", "--join=" + seeds)
    return Server(*replaced(command, old, new).split()[1:], *PATIENT, tcp=old != SOCKET,
                  unix=new if old == SOCKET else None)


class Request(NamedTuple):
    """What an application was asked to store, and what it has printed."""

    value: str
    answer: str
    began: float
    ended: float


class Application:
    """A process of a framework, and a thread that sends it one request after another."""

    def __init__(self, name, script, folder):
        self.name, self.folder = name, folder
        self.requests = []  # for KEYS keys in turn
        self.is_over = threading.Event()
        with open(os.path.join(folder, "stderr"), "w") as errors:
            self.proc = subprocess.Popen(
                [INTERPRETERS[os.path.splitext(script)[1]], os.path.join(CLIENTS, script)],
                env=dict(os.environ, PHP_INI_SCAN_DIR=":" + folder, MW_INSTALL_PATH=MEDIAWIKI),
                cwd=folder, bufsize=0,
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors)
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def ask(self, key, value):
        """Returns the application's answer, or nothing if it has ended or hangs."""
        with contextlib.suppress(BrokenPipeError):
            self.proc.stdin.write(("%s %s\n" % (key, value)).encode())
        if not select.select([self.proc.stdout], [], [], pages.PATIENCE)[0]:
            return ""
        return self.proc.stdout.readline().decode().strip()

    def run(self):
        for number in itertools.count():
            began, value = time.monotonic(), "v%d" % number
            answer = self.ask("%s-%d" % (os.path.basename(self.folder), number % KEYS), value)
            self.requests.append(Request(value, answer, began, time.monotonic()))
            if not answer or self.is_over.wait(0.002):
                return

    def pause(self):
        """Ends the thread."""
        self.is_over.set()
        self.thread.join()

    def close(self):
        """Ends the thread and the process."""
        self.pause()
        self.proc.kill()
        self.proc.communicate()

    def check(self, kill_began, kill_ended):
        """Each request must read what the former request of its key has stored.

        At level one, the kill may undo a key's last write before it. Sessions have level all.
        """
        wrong = []
        for former, one in zip([Request("miss", "miss", 0, 0)] * KEYS + self.requests,
                               self.requests):
            is_undone = (former.began < kill_ended and one.ended > kill_began and
                         re.fullmatch(r"v\d+", one.answer) and one.answer == former.answer and
                         "sessions" not in self.name)
            if one.answer != former.value and not is_undone:
                wrong.append("%r instead of %r" % (one.answer, former.value))
        tap.note("%s: %d requests, the slowest after the first in %.2f s" % (
            self.name, len(self.requests),
            max((one.ended - one.began for one in self.requests[1:]), default=0)))
        errors = pathlib.Path(self.folder, "stderr").read_text()
        tap.ok(not wrong, self.name + ": no miss and no error",
               "%d wrong:\n%s\n%s" % (len(wrong), "\n".join(wrong[:5]), errors[-1000:]))


def start(top, framework, old, new):
    """Starts an application from its recipe, with new for the page's address."""
    path, text = recipe(framework, old == SOCKET)
    folder = os.path.join(top, "app%d" % len(os.listdir(top)))
    os.makedirs(os.path.dirname(os.path.join(folder, path)))
    pathlib.Path(folder, path).write_text(replaced(text, old, new))
    name = [framework.heading, framework.variant, "Unix socket" if old == SOCKET else "TCP"]
    return Application(", ".join(filter(None, name)), framework.script, folder)


def use_every_key_twice(applications):
    """Waits until each application has written and then read all its keys from now on."""
    goals = {app: len(app.requests) + 1 + 2 * KEYS for app in applications}
    if not wait_until(lambda: all(len(app.requests) >= goal or not app.thread.is_alive()
                                  for app, goal in goals.items()), pages.PATIENCE):
        raise TimeoutError({app.name: len(app.requests) for app in applications})


def stores(server):
    """True if a gateway reaches all nodes."""
    with server.conn() as conn:
        return all(conn.set(b"ready%d" % i, b"v") == b"STORED\r\n" for i in range(KEYS))


def frameworks_compress_as_listed(frameworks):
    """Each stores one value well below the size that the page gives, and one well above it."""
    table = PAGE.partition("| compresses by default |")[2]
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as top, Server() as node:
        for one in frameworks:
            row = re.search(r"^\| [^|]*%s[^|]* \| (.*) \|$" % one.heading, table, re.M)[1]
            limit = int(re.sub(r"\D", "", row) or 50000)
            with contextlib.closing(start(top, one, "11211", str(node.port))) as app:
                app.pause()
                compressed = []
                for size in limit * 8 // 10, limit * 12 // 10:
                    node.once(b"flush_all\r\n")
                    app.ask("large%d" % size, "x" * size)
                    compressed.append(0 < stored_bytes(node) < size // 2)
            tap.is_(compressed, [False, row != "nothing"], "%s compresses %s" % (app.name, row))


def stored_bytes(node):
    """Returns the size of the items that have "large" in their keys."""
    with node.conn() as conn:
        dump = conn.ask(b"lru_crawler metadump all\r\n", b"END\r\n")
    return sum(map(int, re.findall(rb"^key=\S*large.* size=(\d+)", dump, re.M)))


def frameworks_survive_a_killed_node(frameworks):
    """Nodes, gateways and frameworks have the settings of the page, and patient timeouts."""
    sessions = pathlib.Path(pages.TOP, "doc", "sessions.md").read_text()
    levels = re.search(r"^\| PHP sessions .* `(.*)` \|$", sessions, re.M)[1] + "=all"
    with contextlib.ExitStack() as stack:
        top = stack.enter_context(tempfile.TemporaryDirectory(prefix="magpie-t-"))
        c = stack.enter_context(Cluster(3, write_levels=levels))
        addresses = [("11211", str(free_ports(1)[0])), (SOCKET, os.path.join(top, "socket"))]
        gateways = [stack.enter_context(gateway(c, command, *address))
                    for command, address in zip(pages.blocks("doc/clients.md", "sh"), addresses)]
        tap.is_([wait_until(lambda g=g: stores(g), AGREE) for g in gateways], [True, True],
                "both gateways reach the cluster")
        c.rest()
        with contextlib.ExitStack() as running:
            applications = [running.enter_context(contextlib.closing(start(top, one, *address)))
                            for one in frameworks for address in addresses]
            use_every_key_twice(applications)
            began = time.monotonic()
            c.kill(0)
            ended = time.monotonic()
            c.agree()
            use_every_key_twice(applications)
        for app in applications:
            app.check(began, ended)


if __name__ == "__main__":
    program_exists()
    installed = list(filter(is_installed, FRAMEWORKS))
    if installed:
        tap.guarded(frameworks_survive_a_killed_node, installed)
        tap.guarded(frameworks_compress_as_listed, installed)
    tap.done()
