#!/usr/bin/python3
"""The data directory: a node comes back with its data, and never with what was replaced."""

import os
import resource
import shutil
import signal
import socket
import subprocess
import sys
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from datadirs import Folder, crash, figure, meta, refusal, start, state  # noqa: E402
from server import DEADLINE, PROGRAM, Conn, program_exists, wait_until  # noqa: E402

STORED, DELETED = b"STORED\r\n", b"DELETED\r\n"


# -- what comes back ---------------------------------------------------------------------------

def present(c, form, numbers):
    """Reads the keys form % number.  Returns the numbers of the hits."""
    c.send(b"".join(b"mg %s q O%d\r\n" % (form % i, i) for i in numbers) + b"mn\r\n")
    return {int(word[1:]) for word in c.until(b"MN\r\n").split() if word.startswith(b"O")}


def fill(c):
    """One of each kind; key -> what it is."""
    values = {b"small": (b"v", 0, 0), b"flags": (b"with flags", 0x12345678, 0),
              b"ttl": (b"for an hour", 7, 3600), b"empty": (b"", 0, 0),
              b"middle": (os.urandom(5000), 1, 0), b"large": (os.urandom(900000), 2, 7200)}
    for key, (value, flags, exptime) in values.items():
        tap.is_(c.set(key, value, flags, exptime), STORED, "set " + key.decode())
    for i in range(1000):
        c.send(b"set many%d 0 0 4 noreply\r\n%04d\r\n" % (i, i))
    c.ask(b"set counter 0 0 2\r\n41\r\n")
    c.ask(b"incr counter 1\r\n")
    c.ask(b"append small 0 0 2\r\n+w\r\n")
    for key in (b"deleted", b"flushed"):
        c.set(key, b"old")
    tap.is_(c.ask(b"delete deleted\r\n"), DELETED, "delete")
    c.ask(b"set brief 0 0 3\r\nold\r\n")
    c.ask(b"set brief 0 1 3\r\nnew\r\n")
    c.ask(b"set touched 0 0 3\r\nold\r\n")
    c.ask(b"touch touched 1\r\n")
    return {key: meta(c, key) for key in [*values, b"counter", b"many0", b"many999"]}


def check_filled(c, want):
    """All is as it was, but for the time that has passed."""
    for key, was in want.items():
        got = meta(c, key)
        tap.ok(got is not None and got[:3] == was[:3] and
               (got[3] == was[3] == -1 or 0 <= was[3] - got[3] <= 60),
               "%s is as it was" % key.decode(), "%r, was %r" % (got and got[1:], was[1:]))
    tap.is_(sum(c.get(b"many%d" % i) == b"%04d" % i for i in range(1000)), 1000, "all of many")
    for key in (b"deleted", b"brief", b"touched"):
        tap.is_(c.get(key), None, key.decode() + " stays away")


def clean_stop():
    """Stopped by TERM: a snapshot alone, which is read at the next start."""
    with Folder() as folder:
        with start(folder) as s, s.conn() as c:
            want = fill(c)
            c.wait_seconds(1, shift=False)  # two keys end
        tap.is_(len(folder.files("snapshot.")), 1, "one snapshot is left")
        with start(folder) as s, s.conn() as c:
            check_filled(c, want)
            tap.ok(figure(s, "recovered_records") >= 1000, "the records are counted")
            tap.is_(c.stats()["curr_items"], "1008", "and the items")
            tap.is_(c.ask(b"cas small 0 0 1 %s\r\nx\r\n" % want[b"small"][2]), STORED,
                    "an old cas unique still fits")


def crashes():
    """Killed: from the log, and once more from log and snapshot."""
    with Folder() as folder:
        s = start(folder, fsync="always")
        with s.conn() as c:
            want = fill(c)
            c.wait_seconds(1, shift=False)
        crash(s)
        s = start(folder, fsync="always")
        with s.conn() as c:
            check_filled(c, want)
        crash(s)
        with start(folder, fsync="always") as s, s.conn() as c:
            check_filled(c, want)


def flush_all():
    """Flushed items stay absent, also if the flush became due while the node was down."""
    with Folder() as folder:
        s = start(folder, fsync="always")
        with s.conn() as c:
            c.set(b"before", b"x")
            c.ask(b"flush_all\r\n")
            c.set(b"after", b"y")
        crash(s)
        s = start(folder, fsync="always")
        with s.conn() as c:
            tap.is_((c.get(b"before"), c.get(b"after")), (None, b"y"), "flushed, and written since")
            c.ask(b"flush_all 1\r\n")
            due = int(time.time()) + 2
        crash(s)
        wait_until(lambda: time.time() >= due)
        with start(folder, fsync="always") as s, s.conn() as c:
            tap.is_(c.get(b"after"), None, "a flush that was due while the node was down")


def evicted():
    """What had to go does not come back, and the store is full again."""
    with Folder() as folder:
        s = start(folder, "-m", "4", "--compression=no", fsync="always")
        value = b"x" * 1000
        with s.conn() as c:
            for i in range(6000):
                c.send(b"set e%d 0 0 1000 noreply\r\n%s\r\n" % (i, value))
            c.ask(b"mn\r\n")
            held = present(c, b"e%d", range(6000))
            gone = [i for i in range(6000) if i not in held]
            # The client is told that it is not there, and relies on it.
            c.ask(b"delete e%d\r\n" % gone[0])
        crash(s)
        with start(folder, "-m", "4", "--compression=no") as s, s.conn() as c:
            back = present(c, b"e%d", range(6000))
            tap.ok(not back - held, "nothing evicted comes back", "%d of %d" % (
                len(back - held), len(gone)))
            tap.ok(len(back) >= 0.95 * len(held), "what was held does",
                   "%d of %d" % (len(back), len(held)))


def less_memory():
    """A node that gets less memory keeps what was wanted most."""
    with Folder() as folder:
        with start(folder, "-m", "16", "--compression=no") as s, s.conn() as c:
            for i in range(10000):
                c.send(b"set k%d 0 0 1000 noreply\r\n%s\r\n" % (i, b"x" * 1000))
            for _ in range(3):
                present(c, b"k%d", range(0, 10000, 10))
        with start(folder, "-m", "4", "--compression=no") as s, s.conn() as c:
            hot = len(present(c, b"k%d", range(0, 10000, 10)))
            cold = len(present(c, b"k%d", range(5, 10000, 10)))
            tap.ok(hot >= 900 and cold < 500, "the hot ones", "%d hot, %d cold" % (hot, cold))
            dropped = figure(s, "recovery_dropped_records")
            tap.is_(dropped + int(c.stats()["curr_items"]), 10000, "the others are counted")
            tap.ok(s.logs("warning recovery: %d of 10000 records not kept" % dropped),
                   "and the log warns of them", s.stderr())


def stopped_twice():
    """An impatient TERM after the first cuts the last snapshot short, and nothing else."""
    with Folder() as folder:
        # The snapshot of the large value takes 14 s at this rate.
        s = start(folder, "--snapshot-after", "64k", "--snapshot-rate", "64k")
        with s.conn() as c:
            c.set(b"large", os.urandom(900000))
            tap.ok(wait_until(lambda: figure(s, "snapshot_running") == 1), "a snapshot runs")
            c.set(b"last", b"write")
        while s.proc.poll() is None:
            s.proc.terminate()
            time.sleep(0.001)
        crash(s)
        with start(folder) as s, s.conn() as c:
            tap.is_(c.get(b"last"), b"write", "the last write is there")


# -- files that are not what they were ---------------------------------------------------------

def damaged():
    """A torn end is what a crash leaves; damage in front of it is reported, or refused."""
    with Folder() as folder:
        s = start(folder, fsync="always")
        with s.conn() as c:
            for i in range(500):
                c.set(b"d%d" % i, b"x" * 100)
        crash(s)
        last = [p for p in folder.files("log.") if os.path.getsize(p) > 4096][-1]
        with open(last, "r+b") as f:
            data = f.read()
            at = data.index(b"d250")
            f.seek(at)
            f.write(b"D")
        code, text = refusal(folder.path, "--recovery", "strict")
        tap.ok(code not in (0, None) and os.path.basename(last) in text, "strict refuses",
               "%r: %s" % (code, text))
        with start(folder) as s, s.conn() as c:
            there = sum(c.get(b"d%d" % i) == b"x" * 100 for i in range(500))
            tap.ok(there >= 490, "the others are there", there)
            tap.ok(s.logs(os.path.basename(last)), "the damage is reported", s.stderr())
            tap.ok(figure(s, "recovery_damaged_bytes") > 0, "and counted")


def strict():
    """recovery=strict refuses a snapshot with a wrong byte, and a segment that has lost its end,
    which looks whole by itself."""
    with Folder() as folder:
        with start(folder) as s, s.conn() as c:
            for i in range(3000):
                c.send(b"set s%d 0 0 1000 noreply\r\n%s\r\n" % (i, b"x" * 1000))
            c.ask(b"mn\r\n")
        path = folder.files("snapshot.")[-1]
        with open(path, "r+b") as f:
            f.seek(os.path.getsize(path) // 2)
            f.write(b"?")
        code, text = refusal(folder.path, "--recovery", "strict")
        tap.ok(code not in (0, None) and os.path.basename(path) in text, "a wrong byte",
               "%r: %s" % (code, text))
        with start(folder) as s, s.conn() as c:
            tap.is_(sum(c.get(b"s%d" % i) == b"x" * 1000 for i in range(3000)), 3000,
                    "without strict nothing is lost by it")

    with Folder() as folder:
        for value in (b"1", b"2", b"3"):
            s = start(folder, fsync="always")
            with s.conn() as c:
                for i in range(50):
                    c.set(b"t%d" % i, value)
            crash(s)
        path = folder.files("log.")[1]
        with open(path, "r+b") as f:
            data = f.read()
            f.truncate(data.rindex(b"mblk"))
        code, text = refusal(folder.path, "--recovery", "strict")
        tap.ok(code not in (0, None) and os.path.basename(path) in text, "a segment that was cut",
               "%r: %s" % (code, text))
        run = subprocess.run([os.path.join(os.path.dirname(PROGRAM), "magpiectl"), "inspect",
                              "--verify", folder.path], capture_output=True, check=False)
        tap.ok(run.returncode != 0 and os.path.basename(path).encode() in run.stderr,
               "magpiectl inspect says so, too", run)


def lone_nodes():
    """Names keep two of them apart, and the lock does, whatever is removed."""
    with Folder() as folder:
        with start(folder, "--node-id", "alpha") as s:
            for name in os.listdir(folder.path):
                if name not in ("owner", "current"):
                    os.unlink(os.path.join(folder.path, name))
            code, text = refusal(folder.path)
            tap.ok(code not in (0, None) and "another process" in text, "one at a time", text)
            tap.is_(state(s), "ok", "which goes on")
        code, text = refusal(folder.path, "--node-id", "beta")
        tap.ok(code not in (0, None) and "alpha" in text, "another name", text)


def small_files_are_unusable():
    """The items do not depend on them."""
    with Folder() as folder:
        with start(folder) as s, s.conn() as c:
            c.set(b"k", b"v")
        os.truncate(os.path.join(folder.path, "owner"), 0)
        os.symlink("facts", os.path.join(folder.path, "facts"))  # a loop
        code, text = refusal(folder.path, "--recovery", "strict")
        tap.ok(code not in (0, None) and "owner is malformed" in text, "strict refuses", text)
        with start(folder) as s, s.conn() as c:
            tap.is_(c.get(b"k"), b"v", "otherwise the node starts with its items")
            tap.ok(s.logs("owner is malformed") and s.logs("without its last ring"), "and says so",
                   s.stderr())
    with Folder() as folder:
        with open(os.path.join(folder.path, "owner"), "w", encoding="ascii") as f:
            f.write("of this house")
        code, text = refusal(folder.path)
        tap.ok(code not in (0, None) and "owner" in text, "another program's file stays", text)


def refused():
    """Directories that cannot be used, with words that say why."""
    with Folder() as folder:
        with start(folder):
            code, text = refusal(folder.path)
            tap.ok(code not in (0, None) and folder.path in text, "a second process", text)
        code, text = refusal("/proc/nowhere/at/all")
        tap.ok(code not in (0, None) and "/proc/nowhere" in text,
               "a directory that cannot be created", text)
        code, text = refusal(folder.path, "--fsync", "sometimes")
        tap.ok(code not in (0, None) and "sometimes" in text, "an unknown fsync", text)
        code, text = refusal(folder.path, "-e", "/tmp/x")
        tap.ok(code not in (0, None) and "memory_file" in text, "two ways at once", text)
        with open(os.path.join(folder.path, "file"), "w"):
            pass
        code, text = refusal(os.path.join(folder.path, "file"))
        tap.ok(code not in (0, None), "a file", text)


# -- a disk that fails -------------------------------------------------------------------------

def failed_disk_refuses_writes_until_it_works():
    """A limit on the size of files stands in for a full disk, which only root can mount."""
    with Folder() as folder:
        s = start(folder, "--on-disk-error", "readonly", fsync="always")
        with s.conn() as c:
            c.set(b"first", b"1")
            limit = resource.prlimit(s.pid, resource.RLIMIT_FSIZE)
            resource.prlimit(s.pid, resource.RLIMIT_FSIZE, (65536, limit[1]))
            s.once(b"set big 0 0 900000\r\n%s\r\n" % os.urandom(900000))
            tap.ok(wait_until(lambda: state(s) == "readonly"), "the state is readonly", state(s))
            tap.ok(c.set(b"first", b"2").startswith(b"SERVER_ERROR"), "writes are refused")
            tap.is_(c.get(b"first"), b"1", "reads go on")
            resource.prlimit(s.pid, resource.RLIMIT_FSIZE, limit)
            tap.ok(wait_until(lambda: state(s) == "ok"), "until there is room", s.stderr())
            tap.is_(c.set(b"first", b"3"), STORED, "then writes are taken again")
        crash(s)
        with start(folder) as s, s.conn() as c:
            tap.is_(c.get(b"first"), b"3", "and survive a crash")


def empty(path):
    os.truncate(path, 0)


def removed_files_are_written_again():
    for kind, remove in (("log.", os.remove), ("snapshot.", os.remove), ("", os.remove),
                         ("snapshot.", empty), ("log.", empty)):
        with Folder() as folder:
            with start(folder) as s, s.conn() as c:
                c.set(b"kept", b"1" * 1000)
                c.set(b"changed", b"old")
            s = start(folder, fsync="always")
            with s.conn() as c:
                c.set(b"changed", b"new")
                for path in folder.files(kind):
                    remove(path)
                c.set(b"changed", b"new")  # an emptied segment grows again
                tap.ok(wait_until(lambda s=s: "files were removed" in s.stderr()
                                  and figure(s, "snapshots") > 0 and state(s) == "ok"),
                       "a snapshot follows the loss of %s*" % kind, s.stderr())
                tap.ok(wait_until(lambda: folder.files("owner") and folder.files(".running")),
                       "the small files are there")
                c.set(b"later", b"1")
            crash(s)
            with start(folder) as s, s.conn() as c:
                tap.is_([c.get(key) for key in (b"kept", b"changed", b"later")],
                        [b"1" * 1000, b"new", b"1"], "and a crash loses nothing")


def unpack(source, target):
    """Makes a new file, as tar and rsync do."""
    shutil.copy2(source, target + ".part")
    os.rename(target + ".part", target)


def older_copies_of_files_are_not_served():
    for restore, has_ended in (unpack, False), (shutil.copy2, False), (unpack, True), \
            (shutil.copy, True):
        with Folder() as folder, Folder() as backup:
            s = start(folder, fsync="always")
            with s.conn() as c:
                c.set(b"changed", b"old")
                segment, = folder.files("log.")
                copy = shutil.copy2(segment, backup.path)
                c.set(b"changed", b"new")
            if has_ended:
                crash(s)
                s = start(folder, fsync="always")
            restore(copy, segment)
            tap.ok(wait_until(lambda s=s: "or changed" in s.stderr()
                              and figure(s, "snapshots") > 0 and state(s) == "ok"),
                   "a snapshot follows %s of %s segment"
                   % (restore.__name__, "an ended" if has_ended else "the current"), s.stderr())
            with s.conn() as c:
                c.set(b"later", b"1")
            crash(s)
            with start(folder) as s, s.conn() as c:
                tap.is_([c.get(b"changed"), c.get(b"later")], [b"new", b"1"],
                        "and a crash loses nothing")


def own_changes_and_backups_raise_no_alarm():
    with Folder() as folder, Folder() as backup:
        with start(folder, "--snapshot-after=64k") as s, s.conn() as c:
            def write():
                c.set(b"changed", os.urandom(100000))
                return figure(s, "snapshots") >= 3

            tap.ok(wait_until(write), "snapshots replace the files")
            for command in (["cp", "-al", folder.path, backup.path],
                            ["chmod", "-R", "g+r", folder.path]):
                subprocess.run(command, capture_output=True, check=False)  # old files may just go
            s.stop()  # it checks the files once more
            tap.ok("or changed" not in s.stderr(), "the node has seen no fault", s.stderr())


def stop_right_after_a_removal_loses_nothing():
    with Folder() as folder:
        with start(folder) as s, s.conn() as c:
            c.set(b"kept", b"1" * 1000)
        with start(folder):
            os.remove(*folder.files("snapshot."))
        with start(folder) as s, s.conn() as c:
            tap.is_(c.get(b"kept"), b"1" * 1000, "the stop has written a snapshot")


def copy_in_place_of_the_directory_is_not_served():
    with Folder() as folder, Folder() as moved:
        s = start(folder, fsync="always")
        with s.conn() as c:
            c.set(b"changed", b"old")
            os.rename(folder.path, moved.path)
            shutil.copytree(moved.path, folder.path)
            c.set(b"changed", b"new")
        tap.ok(wait_until(lambda: folder.files("behind")), "the copy is marked", s.stderr())
        crash(s)
        for place, wanted in (folder, None), (moved, b"new"):
            with start(place) as s, s.conn() as c:
                tap.is_(c.get(b"changed"), wanted, "only the original has the value")


def daemon_keeps_a_relative_directory():
    """It changes to / once it serves."""
    with Folder() as folder:
        user = ["-u", "root"] if os.geteuid() == 0 else []
        subprocess.run([PROGRAM, "-d", *user, "--http=no", "-l", "127.0.0.1", "-p", "-1", "-P",
                        "pid", "--data-dir=data"], cwd=folder.path, check=True, capture_output=True)
        with open(folder.path + "/pid") as file:
            os.kill(int(file.read()), signal.SIGTERM)
        wait_until(lambda: not folder.files("pid"))
        tap.ok(".running" not in os.listdir(folder.path + "/data"), "its stop counts as no crash")


def removed_directory_is_a_failed_disk():
    with Folder() as folder:
        s = start(folder)
        shutil.rmtree(folder.path)
        tap.ok(wait_until(lambda: state(s) == "failed"), "the state is failed", state(s))
        crash(s)


def empty_directory_takes_the_first_write():
    """The write waits in the listening socket before the node starts."""
    with Folder() as folder, socket.create_server(("127.0.0.1", 0)) as listener, \
            Conn(socket.create_connection(listener.getsockname(), DEADLINE)) as c:
        c.send(b"set first 0 0 1\r\nx\r\n")
        user = ["-u", "root"] if os.geteuid() == 0 else []
        with subprocess.Popen(["sh", "-c", 'LISTEN_PID=$$ LISTEN_FDS=1 exec "$@" 3<&0 </dev/null',
                               "sh", PROGRAM, *user, "--http=no", "-l", "127.0.0.1", "-p", "0",
                               "--data-dir", folder.path], stdin=listener) as node:
            try:
                tap.is_(c.exact(len(STORED)), STORED, "the first write is stored")
            finally:
                node.terminate()


if __name__ == "__main__":
    program_exists()
    tap.run([clean_stop, crashes, flush_all, evicted, less_memory, stopped_twice, damaged, strict,
             lone_nodes, small_files_are_unusable, refused, empty_directory_takes_the_first_write,
             failed_disk_refuses_writes_until_it_works, removed_files_are_written_again,
             stop_right_after_a_removal_loses_nothing, removed_directory_is_a_failed_disk,
             copy_in_place_of_the_directory_is_not_served, daemon_keeps_a_relative_directory,
             older_copies_of_files_are_not_served, own_changes_and_backups_raise_no_alarm])
