#!/usr/bin/python3
"""magpiectl backup, restore FILE and inspect FILE, on single nodes."""

import contextlib
import os
import pathlib
import pty
import resource
import signal
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path.insert(0, os.path.join(HERE, "..", "lib"))

import backups  # noqa: E402
import certs  # noqa: E402
import compressing  # noqa: E402
import flashing  # noqa: E402
import tap  # noqa: E402
from backups import DONE, FAILED, NO, USAGE, ctl, figures, store, wrong  # noqa: E402
from server import Server, program_exists, wait_until  # noqa: E402

FLAGS = 0xfffffffe
DAY = 86400
YEAR = 365 * DAY


def restore_undoes_a_flush_and_keeps_newer_values():
    items = backups.all_kinds()
    with Server() as s, s.conn() as c, backups.path() as name:
        store(s, items, FLAGS)
        store(s, {b"newer": b"old", b"brief": b"x", b"stale": b"x"}, ttl=1000)
        store(s, {b"year": b"x"}, ttl=int(time.time()) + 365 * DAY)
        c.ask(b"md stale I\r\n")
        c.ask(b"ms Y29kZWQ= 1 b\r\nx\r\n")
        tap.is_(figures(ctl(s, "backup", name), "saved", "gone", "complete"),
                (DONE, len(items) + 4, 1, True), "all but the stale item are saved")
        tap.is_((os.listdir(os.path.dirname(name)), os.stat(name).st_mode & 0o777),
                (["backup"], 0o600), "in one private file")
        tap.is_((c.stats()["cmd_get"], c.ask(b"mg newer h u\r\n"), c.ask(b"mg stale\r\n")),
                ("0", b"HD h0\r\n", b"HD X W\r\n"), "no read is counted, and no item has changed")
        c.ask(b"flush_all\r\n")
        c.set(b"newer", b"new")
        tap.is_((figures(ctl(s, "restore", name, "--dry-run"), "copied"), c.get(b"brief")),
                ((DONE, len(items) + 4), None), "a dry run only counts")
        tap.is_(figures(ctl(s, "restore", name), "copied", "present", "failed"),
                (DONE, len(items) + 3, 1, 0), "the restore counts the newer value")
        tap.is_((wrong(s, items, FLAGS), c.get(b"newer")), ([], b"new"), "and leaves it")
        tap.is_(c.ask(b"mg coded k\r\n"), b"HD kY29kZWQ= b\r\n", "a key keeps its base64 form")
        tap.is_(backups.item(c, b"a b")[2], -1, "an item without a TTL gets none")
        tap.between(backups.item(c, b"brief")[2], 800, 1001, "a TTL goes on")
        tap.between(backups.item(c, b"year")[2], 364 * DAY, 365 * DAY + 2, "also beyond 30 days")


def damaged_files_are_refused():
    items = backups.noise(100, 10000)
    with Server() as s, s.conn() as c, backups.path() as name:
        store(s, items)
        ctl(s, "backup", name)
        good = pathlib.Path(name).read_bytes()
        flipped = good[:700000] + bytes([good[700000] ^ 1]) + good[700001:]
        c.ask(b"flush_all\r\n")
        for bad, why in ((good[:-1], "is truncated"), (good[:-32], "is truncated"),
                         (flipped, "is damaged at byte"), (good + good, "data follows the end"),
                         (b"", "it is empty"), (b"key,value\n" * 9, "is not a backup"),
                         (good.replace(b"\r\n", b"\n"), "copied as text")):
            pathlib.Path(name).write_bytes(bad)
            code, _, errors = ctl(s, "restore", name)
            tap.ok(code == NO and why in errors and "nothing was restored" in errors, why, errors)
            tap.is_((c.get(b"n000000"), ctl(s, "inspect", name)[0]), (None, NO),
                    "nothing is loaded, and inspect agrees")
        code, said, errors = ctl(s, "restore", "-", input=flipped)
        tap.ok(code == NO and "only the items before" in errors, "damage in a pipe", errors)
        found = {key: c.get(key) for key in items if c.get(key) is not None}
        tap.ok(0 < len(found) == said["copied"] < 70 and found.items() <= items.items(),
               "loads only the undamaged items before it", said)


def failed_backup_leaves_the_earlier_file():
    def check(code, errors, why):
        tap.ok(code == FAILED and why in errors, why, errors)
        tap.is_((os.listdir(os.path.dirname(name)), pathlib.Path(name).read_bytes()),
                (["backup"], b"earlier"), "only the earlier file is there")

    with Server() as s, Server("-X") as closed, backups.path() as name:
        pathlib.Path(name).write_bytes(b"earlier")
        store(s, backups.noise(300, 10000))
        check(*ctl(closed, "backup", name)[::2], "does not list its keys")
        check(*ctl(s, "backup", name, preexec_fn=lambda: resource.setrlimit(
            resource.RLIMIT_FSIZE, (1 << 20, 1 << 20)))[::2], "cannot write")
        with subprocess.Popen(backups.command(s, "backup", name, "--rate", "10k"), text=True,
                              stderr=subprocess.PIPE) as run:
            wait_until(lambda: len(os.listdir(os.path.dirname(name))) == 2)
            run.send_signal(signal.SIGTERM)
            check(run.wait(backups.PATIENCE), run.stderr.read(), "interrupted")


def empty_backup_leaves_the_earlier_file():
    with Server() as s, backups.path() as name:
        tap.is_(ctl(s, "backup", name)[0], DONE, "an empty backup under a new name")
        store(s, {b"a": b"1"})
        tap.is_(figures(ctl(s, "backup", name), "kept_earlier"), (DONE, False), "is replaced")
        s.once(b"flush_all\r\n")
        answer = ctl(s, "backup", name)
        tap.ok(figures(answer, "kept_earlier") == (NO, True) and "backup.partial" in answer[2],
               "after a flush, it gets another name", answer)
        tap.is_([figures(ctl(s, "inspect", n), "keys", "complete")
                 for n in (name, name + ".partial")], [(DONE, 1, True), (DONE, 0, True)],
                "both files are there")


def refused_items_leave_newer_values():
    newer = {b"big key": b"fresh"}
    with Server() as s, Server("-I", "64k") as small, small.conn() as c, backups.path() as name:
        fits = 65536 - 59 - len(b"fits")
        store(s, {b"big key": bytes(100000), b"fits": bytes(fits), b"over": bytes(fits + 1)})
        store(small, newer)
        ctl(s, "backup", name)
        tap.is_(figures(ctl(small, "restore", name), "copied", "too_large"), (FAILED, 1, 2),
                "a restore knows the limit to the byte")
        tap.is_(figures(ctl(small, "warm-from", f"127.0.0.1:{s.port}"), "too_large"), (FAILED, 2),
                "and so does warm-from")
        tap.is_((wrong(small, newer), c.stats()["store_too_large"]), ([], "0"), "nothing is sent")
        for mode in (b"ME Lrestore=0", b"ME Lkeep", b"MV E5", b"ME"):
            lost = list(newer) if mode == b"ME" else []
            store(small, newer)
            reply = c.ask(b"ms YmlnIGtleQ== 100000 b %s\r\n%s\r\n" % (mode, bytes(100000)))
            tap.is_((b"too large" in reply, wrong(small, newer)), (True, lost),
                    f"a refused {mode.decode()} {'removes' if lost else 'keeps'} the value")


def every_expiry_is_carried():
    """Only the Redis port makes TTLs that end after 2038."""
    ttls = {b"%s%d" % (start, ttl): ttl for start in (b"plain", b"with blank")
            for ttl in (-1, 1000, 20 * YEAR, 2**31 - 1, 100 * YEAR)}
    with backups.path() as name, Server("--default-ttl=1h") as target:
        folder = name + ".data"
        with Server("--data-dir", folder, "--resp-port=-1") as s:
            backups.store_with_ttls(s, ttls)
            tap.is_(figures(ctl(s, "backup", name), "saved"), (DONE, len(ttls)), "all are saved")
            for words in (("restore", name), ("warm-from", f"127.0.0.1:{s.port}")):
                target.once(b"flush_all\r\n")
                tap.is_((ctl(target, *words)[0], backups.wrong_ttls(target, ttls)), (DONE, {}),
                        words[0] + " keeps each expiry, and adds no default_ttl")
        with Server("--default-ttl=1h") as other:
            tap.is_((ctl(other, "restore", folder)[0], backups.wrong_ttls(other, ttls)), (DONE, {}),
                    "so does the restore of a data directory")


def links_are_followed_and_stay():
    with Server() as s, backups.path() as name:
        store(s, {b"a": b"1"})
        os.symlink("second", name)
        os.symlink("file", os.path.join(os.path.dirname(name), "second"))
        for state in ("absent", "present"):
            tap.is_((ctl(s, "backup", name)[0], os.path.islink(name), ctl(s, "inspect", name)[0]),
                    (DONE, True, DONE), f"two links to a file that is {state}")
        link = name + ".link"
        os.symlink(link, link)
        tap.is_((ctl(s, "backup", link)[0], os.path.islink(link)), (FAILED, True), "a loop fails")
        for is_stdout in (True, False):
            with tempfile.TemporaryFile() as out:
                os.remove(link)
                os.symlink(f"/dev/fd/{1 if is_stdout else out.fileno()}", link)
                subprocess.run(backups.command(s, "backup", link), pass_fds=[out.fileno()],
                               stdout=out if is_stdout else subprocess.DEVNULL,
                               stderr=subprocess.DEVNULL, check=True)
                out.seek(0)
                tap.is_((ctl(s, "inspect", "-", stdin=out)[0], os.path.islink(link)), (DONE, True),
                        f"a link to {os.readlink(link)}, which is a file without a name")
        with tempfile.TemporaryFile("a+b", buffering=0) as out:
            out.write(b"earlier")
            subprocess.run(backups.command(s, "backup", f"/dev/fd/{out.fileno()}"), check=True,
                           pass_fds=[out.fileno()], capture_output=True)
            out.seek(0)
            tap.is_(out.read(7), b"earlier", "a descriptor is not truncated")


def mistakes_are_explained():
    with Server() as s, backups.path() as name:
        for verb in ("restore", "inspect"):
            tap.is_(ctl(s, verb, name)[::2],
                    (FAILED, f"magpiectl: cannot open {name}: No such file or directory\n"), verb)
        store(s, {b"k:1": b"x"})
        ctl(s, "backup", name)
        for words in (("restore", name), ("backup", name + "2")):
            tap.ok("no pattern" in ctl(s, *words, "--prefix", "k:*")[2], words[0] + " of k:*")


def values_on_flash_are_saved():
    with flashing.node() as s, s.conn() as c, Server() as target, backups.path() as name:
        keys = flashing.fill(c, 100)
        with s.clock_paused():
            tap.is_(ctl(s, "backup", name)[0], DONE, "a backup of a node with flash")
            tap.is_((c.stats()["cmd_get"], c.stats()["get_extstore"]), ("0", "0"),
                    "counts no reads")
            had = {key: flashing.VALUE for key in keys if c.get(key)}
        tap.is_(ctl(target, "restore", name)[0], DONE, "is restored")
        tap.is_((len(had) > 50, wrong(target, had)), (True, []), "with those values")


def unreadable_values_fail_it():
    with flashing.node() as s, s.conn() as c, backups.path() as name:
        flashing.fill(c, 100)
        tap.is_(ctl(s, "backup", name)[0], DONE, "a first backup")
        good = pathlib.Path(name).read_bytes()
        with s.clock_paused():  # or the node would find the damage first, and drop those keys
            os.truncate(c.stats(b"flash")["path"].rsplit(":", 1)[0], 0)
            tap.is_(ctl(s, "backup", name)[0], FAILED, "the next cannot read the device")
        tap.ok(pathlib.Path(name).read_bytes() == good, "and leaves the first")


def tls_and_logins_work():
    authority = certs.Authority()
    shown = authority.issue("node.example")
    with backups.path() as name:
        pathlib.Path(name + ".users").write_text("ann:secret\n")
        with Server("-Z", "-o", f"ssl_chain_cert={shown.cert},ssl_key={shown.key}",
                    "-Y", name + ".users") as s:
            tls = ("--tls", "--ca", authority.cert)

            def run(*words):
                return ctl(s, *tls, "--user", "ann", *words,
                           env=dict(os.environ, CACHE_PASSWORD="secret"))
            run("set", "a", "1")
            tap.is_(figures(run("backup", name), "saved"), (DONE, 1), "a backup with a login")
            run("flush")
            for verb, why in (("backup", "unauthenticated"), ("restore", "--user")):
                code, _, errors = ctl(s, *tls, verb, name)
                tap.ok(code == FAILED and why in errors, verb + " without one", errors)
            tap.is_(figures(run("restore", name), "copied"), (DONE, 1), "a restore with one")


def terminal_gets_progress_but_no_backup():
    with Server() as s, backups.path() as name:
        store(s, backups.noise(100, 100))
        for words, code, text in ((("backup", name), DONE, b" of 100 keys"),
                                  (("restore", name), DONE, b" keys found"),
                                  (("backup", "-"), USAGE, b"is a terminal")):
            ours, theirs = pty.openpty()
            done = subprocess.run(backups.command(s, *words), stdout=theirs, stderr=theirs,
                                  check=False, timeout=backups.PATIENCE)
            os.close(theirs)
            shown = b""
            with contextlib.suppress(OSError):
                while part := os.read(ours, 4096):
                    shown += part
            os.close(ours)
            tap.ok(done.returncode == code and text in shown, words[0] + " at a terminal", shown)


def sample_of_format_1_is_restored():
    """Never write this file again: later releases must read it as it is."""
    name = os.path.join(HERE, "..", "data", "format-1.backup")
    with Server() as s, s.conn() as c:
        if not compressing.is_built_in(s):
            tap.ok("lacks libzstd" in ctl(s, "restore", name)[2], "the refusal names libzstd")
            return
        tap.is_(figures(ctl(s, "inspect", name), "format", "keys", "expired"), (DONE, 1, 21, 1),
                "inspect describes it")
        tap.is_(figures(ctl(s, "restore", name), "copied", "gone", "expired"), (DONE, 20, 1, 1),
                "its expired item is skipped")
        tap.is_(wrong(s, backups.all_kinds(), FLAGS), [], "the others arrive")
        tap.ok(backups.item(c, b"lasting")[2] > 0, "one with its expiry")
        dump = subprocess.run([backups.CTL, "inspect", name, "--values"], capture_output=True,
                              check=False).stdout
        tap.ok(b"key=a%20b " in dump and b" size=6 value=of%20a%20b\n" in dump, "--values prints")


if __name__ == "__main__":
    program_exists()
    tap.run([restore_undoes_a_flush_and_keeps_newer_values, damaged_files_are_refused,
             failed_backup_leaves_the_earlier_file, values_on_flash_are_saved,
             empty_backup_leaves_the_earlier_file, refused_items_leave_newer_values,
             mistakes_are_explained, tls_and_logins_work, terminal_gets_progress_but_no_backup,
             sample_of_format_1_is_restored, every_expiry_is_carried, links_are_followed_and_stay,
             unreadable_values_fail_it])
