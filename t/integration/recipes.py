#!/usr/bin/python3
"""Runs the examples of README.md and doc/{install,migrating,http}.md.

Ports and directories are the test's own, and a shell function stands in for systemctl.
t/package runs the units under a real systemd.
"""

import os
import pathlib
import re
import shutil
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import pages  # noqa: E402
import tap  # noqa: E402
from cluster import Cluster, free_row  # noqa: E402
from machines import read, records, write  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402
from warming import MEMCACHED  # noqa: E402

MEMCACHED_CONF = """-d
logfile /var/log/memcached.log
-m 64
-p 11211
-u memcache
-l 127.0.0.1
-P /var/run/memcached/memcached.pid
"""
SYSTEMCTL = """export MAGPIE_CONFIG=/etc/magpie/magpie.conf
declare -A pid
systemctl() {
    local unit=${!#}
    case $1:$unit in
    enable:magpied) pid[$unit]=$(magpied -u "$(id -un)" >&2 & echo $!) ;;
    enable:memcached) pid[$unit]=$(memcached -u nobody -l 127.0.0.1 -p 11211 >log & echo $!) ;;
    stop:* | disable:*)
        [ -n "${pid[$unit]}" ] && kill "${pid[$unit]}" || return
        while is_up; do sleep 0.02; done
        return ;;
    daemon-reload:*) return ;;
    *) echo "unexpected: systemctl $*"; return ;;
    esac
    until is_up || ! kill -0 "${pid[$unit]}"; do sleep 0.02; done
}
is_up() { (: <>/dev/tcp/127.0.0.1/11211) 2>/dev/null; }
"""


def has(*programs):
    """Skips a check if a program is missing."""
    missing = [name for name in programs if not shutil.which(name)]
    if missing:
        tap.skip("examples", "missing: %s" % missing)
    return not missing


def localize(text, home, port):
    """Replaces the pages' ports and directories."""
    own = {"11211": str(port), "11311": str(port + 1), "8080": str(port), "10.0.0.1": "127.0.0.1",
           "/etc/": home + "/"}
    return re.sub("|".join(map(re.escape, own)), lambda match: own[match[0]], text)


def readme(home):
    """A value written through the gateway is read from a node."""
    with Cluster(3) as c, Server("--weight=0", "--join=" + c.seeds(None)) as gateway:
        ports = [gateway.port, *c.client_ports]
        wait_until(lambda: gateway.once(b"set ready 0 0 0\r\n\r\n") == b"STORED\r\n")
        session = pages.blocks("README.md", "console")[0].replace("build/", "")
        pages.check(home, re.sub(r"1121(\d)", lambda m: str(ports[int(m[1])]), session))


def install(home):
    """The sample configuration starts a node, and the page creates the unit's user."""
    port = free_row(1)
    block = next(text for text in pages.blocks("doc/install.md", "sh") if "useradd" in text)
    useradd, steps = block.split("\n", 1)
    unit = pathlib.Path(pages.TOP, "systemd", "magpied.service.in").read_text()
    tap.ok("\nUser=%s\n" % useradd.split()[-1] in unit, "the unit runs as the created user")
    setup = localize("export MAGPIE_PORT=11211\n" + SYSTEMCTL + steps, home, port)
    pages.check(home, localize(pages.blocks("doc/install.md", "console")[0], home, port),
                setup.replace("/usr/local/share/doc/magpie", os.path.dirname(pages.CTL) + "/doc"))


def migration(home):
    """Items survive the move from memcached to Magpie and back."""
    if not has("memcached"):
        return
    port = free_row(2)
    convert, save, swap, load, swap_back = pages.blocks("doc/migrating.md", "console")[-5:]
    get = "$ magpiectl -s 127.0.0.1:11211 get key3\nvalue3\n"
    setup = SYSTEMCTL + """mkdir /etc/magpie; systemctl enable memcached
        for i in 1 2 3; do magpiectl -s 127.0.0.1:11211 set key$i value$i; done"""
    pathlib.Path(home, "memcached.conf").write_text(localize(MEMCACHED_CONF, home, port))
    session = convert + save + swap + load + get + save + swap_back + load + get
    pages.check(home, localize(session, home, port), localize(setup, home, port))


def managed_service(home):
    """Two memcached stand in for the nodes of a managed service."""
    if not has("memcached"):
        return
    flush, count, copy = pages.blocks("doc/migrating.md", "console")[-8:-5]
    first, second = records(b"first", 1000), records(b"second", 1000)
    with Cluster(1) as c, Server("--gateway", "--join=" + c.seeds(None)) as gateway, \
            Server(program=MEMCACHED) as one, Server(program=MEMCACHED) as two:
        wait_until(lambda: gateway.once(b"set trial 0 0 0\r\n\r\n") == b"STORED\r\n")
        write(one, first)
        write(two, second)
        ports = {"127.0.0.1:11211": gateway.port, "10.0.1.1:11211": one.port,
                 "10.0.1.2:11211": two.port}
        pages.check(home, pages.localized(flush + count + copy,
                                          {old: "127.0.0.1:%d" % ports[old] for old in ports}))
        tap.is_(read(gateway, [*first, *second, b"trial"]), {**first, **second, b"trial": None},
                "the cluster has the items of both nodes, and none of the trial")


def http(home):
    """The API examples, then the token and the scrape configuration."""
    if not has("curl"):
        return
    port = free_row(1)

    def blocks(language, page="doc/http.md"):
        return [localize(text, home, port) for text in pages.blocks(page, language)]

    *plain, with_token = blocks("console")
    with Server("--http", port):
        pages.check(home, "".join(plain), "alias curl='curl -sS'")
    config = pathlib.Path(home, "magpie.conf")
    config.write_text(blocks("ini")[0])
    with Server("--config", config, env={"MAGPIE_HTTP": None}):
        pages.check(home, with_token)
    if has("promtool"):
        pathlib.Path(home, "prometheus.yml").write_text(blocks("yaml", "doc/monitoring.md")[0])
        shutil.copy(os.path.join(pages.TOP, "contrib", "monitoring", "magpie.rules.yml"), home)
        said = pages.shell(home, "promtool check config prometheus.yml && echo accepted")
        tap.ok(said.endswith("accepted\n"), "Prometheus accepts the configuration", said)


if __name__ == "__main__":
    program_exists()
    for test in readme, install, migration, managed_service, http:
        with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
            tap.guarded(test, folder)
    tap.done()
