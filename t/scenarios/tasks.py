#!/usr/bin/python3
"""Runs the steps of storage.md, monitoring.md and sessions.md of doc/ on running clusters."""

import contextlib
import os
import pathlib
import random
import re
import sys
import tempfile
import threading

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import compressing  # noqa: E402
import pages  # noqa: E402
import tap  # noqa: E402
from cluster import AGREE, Cluster  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402

USERS = [(b"user:%d" % i, b"hello") for i in range(1000)]
# What may differ between a report and its example: figures with their units, and keys.
FIGURE = r"\d[\d.]*(?: (?:[KMG]i)?B| %| [um]s)?"
NAME = r"img_\d*|memc\.\S+|^:1:\S+|(?<=key=)\S+"
# These sections of monitoring.md need a quiet cluster with a gateway.
QUIET = "Read the status", "Gateways"


def at(node):
    """Returns the line of a script that makes node the default of magpiectl."""
    return "export MAGPIE_SERVER=127.0.0.1:%d\n" % node.port


def fill(c, items):
    with c.conn() as conn:
        for key, value in items:
            assert conn.set(key, value) == b"STORED\r\n"


def backup_steps_print_what_is_shown(home):
    """Back up, restore elsewhere, undo a flush, and run the line of the crontab."""
    with Cluster(3) as c, Server() as new:
        fill(c, USERS)
        session = "".join(pages.blocks("doc/storage.md", "console", "Backup and restore"))
        pages.check(home, pages.localized(session, {"10.0.2.1:11211": "127.0.0.1:%d" % new.port}),
                    at(c.node(0)))
        job = pages.blocks("doc/storage.md", "crontab")[0].splitlines()[-1].split(None, 6)[6]
        tap.ok(not re.search(r"(?<!\\)%", job), "cron would end the command at a bare %")
        os.mkdir(home + "/nightly")
        job = pages.localized(job, {"/var/backups/magpie": "nightly", "\\%": "%"})
        pages.check(home, "$ %s\n$ magpiectl inspect nightly/???.backup | grep ^keys\n"
                    "keys         1000, of which 0 have expired\n" % job, at(c.node(0)))


def flash_is_added_node_by_node(home):
    """The test restarts a node in the place of systemd."""
    session = "".join(pages.blocks("doc/storage.md", "console", "Add flash to a cluster"))
    with Cluster(3) as c:
        fill(c, USERS)
        for index in range(3):
            config, file = "%s/%d.conf" % (home, index), "%s/%d.flash" % (home, index)
            own = {"/etc/magpie/magpie.conf": config, "/var/cache/magpie/flash:100g": file + ":16m",
                   "/var/lib/magpie": "%s/%d.data" % (home, index)}
            before, after = pages.localized(session, own).split("$ systemctl restart magpied\n")
            pages.check(home, before, at(c.node(index)))
            c.leave(index)
            c.restart(index, config=config)
            pages.check(home, after, at(c.node(index)))
        with c.conn() as conn:
            tap.is_([key for key, value in USERS if conn.get(key) != value], [], "no key is lost")


def sessions_and_locks_become_safe(home):
    """The cluster starts with defaults. Afterwards its locks outlast the death of a node."""
    prepare, name_pools = pages.blocks("doc/sessions.md", "ini")
    restart, check = pages.blocks("doc/sessions.md", "sh")
    pools = pathlib.Path(home, "pools")
    configs = [pathlib.Path(home, "%d.conf" % index) for index in range(3)]
    with Cluster(3) as c:
        for index, config in enumerate(configs):
            data = config.with_suffix(".data")
            config.write_text(pages.localized(prepare, {"/var/lib/magpie": data}))
            quiet = restart.replace("--wait 600", "--wait 600 2>/dev/null")
            before, after = quiet.split(" && systemctl restart magpied && ")
            pages.check(home, "$ %s\nin sync: ...\n" % before, at(c.node(index)))
            c.leave(index)
            c.restart(index, config=config)
            pages.check(home, "$ %sin sync: ...\n" % after, at(c.node(index)))
        sessions, both = pages.blocks("doc/sessions.md", "conf")
        tap.ok(both.startswith(sessions), "the first example is the pool of the steps")
        pools.write_text(both)
        for config in configs:
            with config.open("a") as file:
                file.write(pages.localized(name_pools, {"/etc/magpie/pools": pools}))
        said = pages.shell(home, at(c.node(0)) + check)
        tap.ok(re.search(r"(?s)in sync.*on 3.*level quorum.*sessions", said),
               "the check shows the pools", said)
        adds = b"".join(b"add :1:lock:%d 0 300 1\r\nx\r\n" % i for i in range(30))
        tap.is_(c.node(0).once(adds), b"STORED\r\n" * 30, "the locks are granted")
        c.kill(1)
        c.agree()  # an add that was sent to the dead node may have run, so it gets an error
        tap.is_(c.node(2).once(adds), b"NOT_STORED\r\n" * 30, "and none a second time")


@contextlib.contextmanager
def load(node):
    """Reads and writes until the end of the with statement, in a cache that is too small."""
    over, rng = threading.Event(), random.Random(1)

    def run():
        with node.conn() as conn:
            while not over.wait(0.005):
                images = [b"img_%d" % (20000 * rng.random() ** 2) for _ in range(100)]
                found = conn.ask(b"get %s\r\n" % b" ".join(images + [b"user:1"] * 50), b"END\r\n")
                hits = set(re.findall(rb"VALUE (\S+)", found))
                compressing.store(conn, [(key, b"x" * 2000) for key in images if key not in hits]
                                  + rng.sample(USERS, 20) + USERS[1:2])
                if b"state unknown" in conn.ask(b"explain session:42\r\n", b"END\r\n"):
                    conn.set(b"session:42", b"x" * 2000)  # to be evicted again

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


def shape(line):
    """Returns a pattern for the lines that differ from this one only in figures and names."""
    if re.fullmatch(r"[A-Z/ ]+", line):
        return " +".join(line.split())
    words = re.sub(FIGURE, "0", re.sub(NAME, "NAME", line)).split()
    return " +".join(map(re.escape, words)).replace("0", FIGURE).replace("NAME", r"\S+")


def unwrapped(text):
    """Where status wraps a line depends on the length of its figures."""
    return re.sub(r"\n +", " ", text)


def quiet_blocks():
    return [block for title in QUIET
            for block in pages.blocks("doc/monitoring.md", "console", title)]


def status_looks_as_shown_on_a_terminal(home):
    """The real output has exactly the lines of the page, apart from figures."""
    status, gateways = quiet_blocks()
    findings, = pages.blocks("doc/monitoring.md", "text", "Health")
    with Cluster(3, node_id="cache-%d") as c, c.gateway("--node-id=web-1") as gateway, \
            gateway.conn() as conn:
        fill(c, USERS)

        def check(command, shown, skipped=""):
            want = skipped + "".join(shape(line) + "\n" for line in unwrapped(shown).splitlines())
            said = []

            def matches():
                conn.ask(b"get %s\r\n" % b" ".join(key for key, _ in USERS), b"END\r\n")
                script = "NO_COLOR=1 script -qc 'stty cols 100; %s' /dev/null" % command
                said.append(pages.shell(home, at(c.node(0)) + script))
                return re.fullmatch(want, unwrapped(said[-1]))

            tap.ok(wait_until(matches, AGREE), command, said[-1])

        for block in status, gateways:
            check(*block.removeprefix("$ ").split("\n", 1))
        c.kill(2)
        check("magpiectl status", findings, skipped=r"(?:.*\n)*")


def usage_reports_look_as_shown(home):
    """Each line of the page needs a line of the same shape in the real output."""
    session = "".join(block for block in pages.blocks("doc/monitoring.md", "console")
                      if block not in quiet_blocks())
    settings = {"node_id": "cache-%d", "slow_log": "1us", "write_levels": "session:=all"}
    with Cluster(3, "-m", 4, **settings) as c, load(c.node(0)):
        fill(c, USERS)
        for command, shown in re.findall(r"^\$ (.*)\n((?:(?!\$ ).*\n)*)", session, re.M):
            said = {}

            def matches(command=command, shown=shown, said=said):
                output = pages.shell(home, at(c.node(0)) + command + ' || echo "status $?"')
                said["output"] = output
                said["lacks"] = [line for line in shown.splitlines() if line not in ("", "...")
                                 and not re.search("^%s$" % shape(line), output, re.M)]
                return not said["lacks"] and "status " not in output and bool(output) == bool(shown)

            tap.ok(wait_until(matches, AGREE), command, "lacks %(lacks)s:\n%(output)s" % said)


if __name__ == "__main__":
    program_exists()
    for test in (backup_steps_print_what_is_shown, flash_is_added_node_by_node,
                 sessions_and_locks_become_safe, status_looks_as_shown_on_a_terminal,
                 usage_reports_look_as_shown):
        with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
            tap.guarded(test, folder)
    tap.done()
