#!/usr/bin/python3
"""What a node cannot go on with is set aside, listed, and brought back by one command."""

import json
import os
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from datadirs import Filler, Folder, Small, crash, meta, start  # noqa: E402
from server import Server, exits, program_exists  # noqa: E402

CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))


def ctl(server, *words, under=()):
    """Exit code and output of magpiectl."""
    done = subprocess.run([*under, CTL, "-s", "127.0.0.1:%d" % server.port, *words], check=False,
                          text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    return done.returncode, done.stdout


def folders(server):
    """What `magpiectl aside` lists."""
    code, text = ctl(server, "aside", "--json")
    tap.is_(code, 0, "magpiectl aside", text)
    return json.loads(text)["folders"]


def fail(folder):
    """Marks the directory as a node does when the disk could not store the last changes."""
    os.rename(os.path.join(folder.path, "current"), os.path.join(folder.path, "behind"))


def fill(folder):
    """A node's data of each kind."""
    with start(folder) as s, s.conn() as c:
        c.set(b"small", b"v", 7, 3600)
        c.set(b"large", os.urandom(900000), 2)
        c.ask(b"ms YSBi 3 b F9\r\n1 2\r\n")
        c.set(b"changed", b"old")
        c.set(b"flushed", b"old")
        c.set(b"gone", b"old")
        c.ask(b"delete gone\r\n")
        for i in range(3000):
            c.send(b"set many%d 0 0 4 noreply\r\n%04d\r\n" % (i, i))
        return {key: meta(c, key) for key in (b"small", b"large", b"many0", b"many2999")}


def set_aside_files_can_be_restored():
    """Values, flags, versions and times to live; what was written since stays."""
    with Folder() as folder:
        want = fill(folder)
        fail(folder)
        with start(folder) as s, s.conn() as c:
            tap.is_(c.get(b"small"), None, "old values are not shown")
            tap.ok(s.logs("magpiectl restore " + folder.path), "the log says what to do", s.stderr())
            there = folders(s)
            tap.is_(len(there), 1, "one folder")
            tap.ok(there[0]["bytes"] > 900000 and there[0]["time"].startswith("20"),
                   "its size and date", there)
            c.set(b"changed", b"new")
            code, text = ctl(s, "restore", there[0]["folder"], "--json")
            tap.is_((code, json.loads(text)["copied"]), (0, 3004), "it is brought back", text)
            for key, (value, flags, cas, ttl) in want.items():
                got = meta(c, key)
                tap.is_(got and got[:3], (value, flags, cas), key.decode())
                tap.between(got[3], ttl - 30, ttl, "and its time")
            tap.is_(c.ask(b"mg YSBi b v f\r\n"), b"VA 3 f9\r\n", "a key with a blank")
            c.line()
            tap.is_(c.get(b"changed"), b"new", "what was written since stays")
            tap.is_(c.get(b"gone"), None, "what was deleted before does not come back")
            code, text = ctl(s, "restore", os.path.join(folder.path, there[0]["folder"]), "--json")
            tap.is_((code, json.loads(text)["copied"]), (0, 0), "once more changes nothing", text)
        with start(folder) as s, s.conn() as c:
            tap.is_(c.get(b"small"), b"v", "what came back is kept as all else")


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


def tools_work_with_a_read_only_root():
    """The pods of the chart cannot write to /var/tmp."""
    def read_only(*folders):
        # A plain bind is refused while another test has a file system mounted below.
        mounts = "".join("mount --rbind -o ro %s %s && " % (one, one) for one in folders)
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


def newer_format_is_set_aside_intact():
    """An upgrade that is taken back: the later version finds its files again."""
    with Folder() as folder:
        fill(folder)
        owner = os.path.join(folder.path, "owner")
        with open(owner, "w", encoding="ascii") as f:
            f.write("magpie-data 2 of a later version\n")
        left = {name: os.stat(os.path.join(folder.path, name)).st_size
                for name in os.listdir(folder.path) if name != "current"}
        code, text = exits("--data-dir", folder.path, "--recovery", "strict")
        tap.ok(code not in (0, None) and "of format 2" in text and "formats up to 1" in text,
               "strict refuses, and names both formats", text)
        with start(folder) as s, s.conn() as c:
            tap.ok(s.logs("of format 2") and s.logs("formats up to 1"), "else the log names them",
                   s.stderr())
            tap.is_(c.get(b"small"), None, "the node starts empty")
            c.set(b"small", b"new")
            aside = folders(s)[0]["folder"]
            path = os.path.join(folder.path, aside)
            tap.is_({name: os.stat(os.path.join(path, name)).st_size for name in os.listdir(path)},
                    left, "all files are there as they were")
            code, text = ctl(s, "restore", aside)
            tap.ok(code == 3 and "of format 2" in text, "this version does not read them", text)
        with start(folder) as s, s.conn() as c:
            tap.is_(c.get(b"small"), b"new", "the next start finds the new data")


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


def restore_without_files_gives_a_reason():
    """Words that say why not."""
    with Folder() as folder, start(folder) as s:
        code, text = ctl(s, "aside")
        tap.ok(code == 0 and "nothing is set aside" in text, "an empty list", text)
        for name in ("aside-20200101T000000Z-behind", "/nowhere"):
            code, text = ctl(s, "restore", name)
            tap.ok(code == 3 and name in text, "no such folder", text)
        os.mkdir(os.path.join(folder.path, "empty"))
        code, text = ctl(s, "restore", os.path.join(folder.path, "empty"))
        tap.ok(code == 3 and "no segments" in text, "an empty folder", text)


if __name__ == "__main__":
    program_exists()
    tap.run([set_aside_files_can_be_restored, later_flush_applies_to_restored_data,
             restore_fails_if_records_are_lost, tools_work_with_a_read_only_root,
             newer_format_is_set_aside_intact, full_disk_warns_before_removal,
             restore_without_files_gives_a_reason])
