#!/usr/bin/python3
"""magpiectl backup and restore of more data than buffers, pipes or the target hold."""

import os
import resource
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import backups  # noqa: E402
import compressing  # noqa: E402
import tap  # noqa: E402
from backups import DONE, FAILED, NO, ctl, figures, store, wrong  # noqa: E402
from server import SANITIZED, Server, program_exists  # noqa: E402


def little_memory():
    if not SANITIZED:
        resource.setrlimit(resource.RLIMIT_DATA, (8 << 20, 8 << 20))


def restore_reports_what_it_does_not_keep():
    with Server("-I", "4m") as s, Server("-m", 4) as small, backups.path() as name:
        store(s, {b"large": bytes(2 << 20), **backups.noise(1500, 10000)})
        store(s, {b"brief": b"x"}, ttl=1000)
        ctl(s, "backup", name)
        store(small, {b"large": b"newer"})
        tap.is_(figures(ctl(small, "restore", name, "--prefix", "large"), "failed", "too_large"),
                (FAILED, 1, 1), "a value beyond -I")
        tap.is_(wrong(small, {b"large": b"newer"}), [], "does not remove the newer value")
        code, said, errors = ctl(small, "restore", name, "--prefix", "n")
        with small.conn() as c:
            kept = sum(c.ask(b"me n%06d\r\n" % i) != b"EN\r\n" for i in range(1500))
        tap.ok(code == FAILED and "too small" in errors, "a target that is too small", errors)
        tap.ok(0 < kept <= said["copied"] < 500 and said["evicted"] == 1500 - said["copied"],
               "its evictions are counted", (kept, said))


def pipes_and_prefixes_work_in_little_memory():
    items = {b"a:large": os.urandom(30 << 20), **backups.noise(60000, 1, b"a:" + b"x" * 200)}
    options = ("-I", "32m", "-m", 256)
    with Server(*options) as s, Server(*options) as target:
        store(s, {b"b:other": b"x", **items})
        with subprocess.Popen(backups.command(s, "backup", "-", "--prefix", "a:"),
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              preexec_fn=little_memory) as source:  # noqa: PLW1509
            answer = ctl(target, "restore", "-", stdin=source.stdout, preexec_fn=little_memory)
            source.stdout.close()
            tap.ok(b"saved        60001\n" in source.stderr.read(), "the summary is on stderr")
        tap.is_((source.returncode, figures(answer, "copied")), (DONE, (DONE, 60001)),
                "43 MB pass through 8 MB", answer)
        tap.is_(wrong(target, dict(list(items.items())[::1000])), [], "and arrive")


def flush_during_a_backup_fails_it_but_a_delete_does_not():
    with Server() as s, s.conn() as c, backups.path() as name:
        store(s, backups.noise(3000, 10000))
        with backups.stalled(s, name) as result:
            c.ask(b"delete n002999\r\n")
        tap.is_((result[0], figures(ctl(s, "inspect", name), "keys")), (DONE, (DONE, 2999)),
                "a deleted key is gone", result)
        with backups.stalled(s, name) as result:
            c.ask(b"flush_all\r\n")
        tap.ok(result[0] == FAILED and "flush_all" in result[1], "a flush is an error", result)
        tap.is_(ctl(s, "inspect", name)[0], NO, "and the output has no end")


def delayed_flush_during_a_backup_fails_it():
    with Server() as s, s.conn() as c, backups.path() as name:
        store(s, backups.noise(3000, 10000))
        c.ask(b"flush_all 100\r\n")
        with backups.stalled(s, name) as result:
            tap.ok(c.get(b"n000000") is not None, "the backup begins before the flush is due")
            c.wait_seconds(101)
        tap.ok(result[0] == FAILED and "flush_all" in result[1], "it is an error", result)


def compressed_values_are_saved():
    items = {b"c%d" % i: b'{"id":%d,"name":"a user","tags":["a","b"]}' % i * 20
             for i in range(20000)}
    with Server("-m", 16) as s, Server() as target, backups.path() as name:
        if not compressing.is_built_in(s):
            tap.skip("compressed values", "built without libzstd")
            return
        compressing.fill(s, list(items.items()))
        tap.ok(compressing.figure(s, "compressed_items") > 1000, "items are compressed")
        code, said, _ = ctl(s, "backup", name)
        tap.ok(code == DONE and said["file_bytes"] < said["bytes"] / 10, "so is the file", said)
        ctl(target, "restore", name)
        tap.is_(wrong(target, dict(list(items.items())[::20])), [], "the values arrive")


if __name__ == "__main__":
    program_exists()
    tap.run([restore_reports_what_it_does_not_keep, pipes_and_prefixes_work_in_little_memory,
             flush_during_a_backup_fails_it_but_a_delete_does_not,
             delayed_flush_during_a_backup_fails_it, compressed_values_are_saved])
