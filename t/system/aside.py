#!/usr/bin/python3
"""What a node cannot go on with is set aside, listed, and brought back by one command."""

import json
import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import backups  # noqa: E402
import tap  # noqa: E402
from datadirs import Folder, meta, start  # noqa: E402
from server import exits, program_exists  # noqa: E402
from set_aside import ctl, fail, fill, folders  # noqa: E402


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
            code, counts, said = backups.ctl(s, "restore", there[0]["folder"])
            tap.is_((code, counts["copied"]), (0, 3004), "it is brought back", said)
            tap.ok("may be back" in said, "with a warning of deleted keys, also with --json", said)
            for key, (value, flags, cas, ttl) in want.items():
                got = meta(c, key)
                tap.is_(got and got[:3], (value, flags, cas), key.decode())
                tap.between(got[3], ttl - 600, ttl, "and its time")
            tap.is_(c.ask(b"mg YSBi b v f\r\n"), b"VA 3 f9\r\n", "a key with a blank")
            c.line()
            tap.is_(c.get(b"changed"), b"new", "what was written since stays")
            tap.is_(c.get(b"gone"), None, "what was deleted before does not come back")
            code, text = ctl(s, "restore", os.path.join(folder.path, there[0]["folder"]), "--json")
            tap.is_((code, json.loads(text)["copied"]), (0, 0), "once more changes nothing", text)
        with start(folder) as s, s.conn() as c:
            tap.is_(c.get(b"small"), b"v", "what came back is kept as all else")


def newer_format_is_set_aside_intact():
    """An upgrade that is taken back: the later version finds its files again."""
    with Folder() as folder:
        fill(folder)
        owner = os.path.join(folder.path, "owner")
        with open(owner, "w", encoding="ascii") as f:
            f.write("magpie-data 2 of a later version\n")
        left = {name: os.stat(os.path.join(folder.path, name)).st_size
                for name in os.listdir(folder.path) if name != "current"}
        code, text = exits("-l127.0.0.1", "-p-1", "--data-dir", folder.path, "--recovery", "strict")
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
    tap.run([set_aside_files_can_be_restored, newer_format_is_set_aside_intact,
             restore_without_files_gives_a_reason])
