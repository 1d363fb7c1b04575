#!/usr/bin/python3
"""Restores of set-aside files that meet a read-only or full disk, a flush, or damage.

Needs the privilege to mount.
"""

import json
import os
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from datadirs import Filler, Folder, Small, start  # noqa: E402
from server import Server, program_exists  # noqa: E402
from set_aside import ctl, fail, fill, folders  # noqa: E402


def tools_work_with_a_read_only_root():
    """The pods of the chart cannot write to /var/tmp."""
    def read_only(*folders):
        # A plain bind is refused while another test has a file system mounted below.
        # Only a separate remount keeps flags such as nosuid, which a user namespace may not drop.
        mounts = "".join(f"mount --rbind {one} {one} && mount -o remount,bind,ro {one} && "
                         for one in folders)
        return ["env", "-u", "TMPDIR", "unshare", "-rm", "sh", "-c", mounts + 'exec "$@"', "sh"]

    if subprocess.run([*read_only("/var/tmp"), "true"], stderr=subprocess.DEVNULL,
                      check=False).returncode:
        tap.skip("a read-only root", "no mount namespaces")
        return
    with Folder() as folder, Server() as source, source.conn() as c:
        fill(folder)
        names = sorted(os.listdir(folder.path))
        c.set(b"small", b"v")
        for words, other in ((("restore", folder.path), "/dev/shm"),
                             (("restore", folder.path), folder.path),
                             (("warm-from", "127.0.0.1:%d" % source.port), folder.path)):
            with Server() as s, s.conn() as target:
                code, text = ctl(s, *words, under=read_only("/var/tmp", other))
                tap.is_((code, target.get(b"small")), (0, b"v"),
                        "%s without /var/tmp and %s" % (words[0], other), text)
        tap.is_(sorted(os.listdir(folder.path)), names, "no file is left behind")


def full_disk_warns_before_removal():
    """The log says what will go to make room, some time before it goes."""
    with Small() as disk:
        if not disk.mounted:
            tap.skip("a full disk", "no tmpfs can be mounted here")
            return
        fill(disk)
        fail(disk)
        with start(disk) as s, s.conn() as c:
            with Filler(disk):
                c.set(b"big", os.urandom(900000))
                tap.ok(s.logs("the oldest set-aside files are removed"), "there is a warning",
                       s.stderr())
                tap.is_(len(folders(s)), 1, "the folder is still there")
            code, text = ctl(s, "restore", folders(s)[0]["folder"])
            tap.is_((code, c.get(b"small")), (0, b"v"), "and can be brought back", text)


def later_flush_applies_to_restored_data():
    """flush_all is younger than what was set aside."""
    with Folder() as folder:
        fill(folder)
        fail(folder)
        with start(folder) as s, s.conn() as c:
            c.ask(b"flush_all\r\n")
            code, text = ctl(s, "restore", folders(s)[0]["folder"], "--json")
            said = json.JSONDecoder().raw_decode(text, text.index("{"))[0]
            tap.is_((code, said["copied"], said["present"], said["failed"]), (3, 0, 0, 3005),
                    "nothing comes back, and restore fails", text)
            tap.ok("a later flush_all" in text, "it names the reason", text)
            tap.is_(c.get(b"flushed"), None, "not even then")


def restore_fails_if_records_are_lost():
    """To a lack of memory, or to damage."""
    with Folder() as folder:
        with start(folder) as s, s.conn() as c:
            for i in range(200):
                c.set(b"k%d" % i, os.urandom(50000))
        with Server("-m", 4) as s, s.conn() as c:
            code, text = ctl(s, "restore", folder.path)
            kept = int(c.stats()["curr_items"])
            tap.ok(code == 3 and "copied       %d\n" % kept in text and "too small" in text,
                   "too little memory: only what is there counts as copied", text)
        with open(folder.files("snapshot.")[-1], "r+b") as f:
            f.seek(1 << 20)
            f.write(bytes(100))
        with Server() as s:
            code, text = ctl(s, "restore", folder.path)
            tap.ok(code == 1 and "are damaged" in text, "damaged files", text)


if __name__ == "__main__":
    program_exists()
    tap.run([tools_work_with_a_read_only_root, full_disk_warns_before_removal,
             later_flush_applies_to_restored_data, restore_fails_if_records_are_lost])
