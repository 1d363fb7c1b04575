#!/usr/bin/python3
"""The data directory: a node comes back with its data, and never with what was replaced.

PERSIST_KILLS: how often a node is killed under load and started again (5; `make soak-persist` does it
100 times).
"""

import contextlib
import os
import random
import signal
import subprocess
import sys
import threading
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from datadirs import Filler, Folder, Small, crash, figure, meta, start, state  # noqa: E402
from server import DEADLINE, PROGRAM, Server, exits, program_exists, wait_until  # noqa: E402

KILLS = int(os.environ.get("PERSIST_KILLS", "5"))
WRITERS = 8
STORED, DELETED = b"STORED\r\n", b"DELETED\r\n"


# -- what comes back ---------------------------------------------------------------------------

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
            c.wait_seconds(1)  # two keys end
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
            c.wait_seconds(1)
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
        s = start(folder, "-m", "4", fsync="always")
        value = b"x" * 1000
        with s.conn() as c:
            for i in range(12000):
                c.send(b"set e%d 0 0 1000 noreply\r\n%s\r\n" % (i, value))
            c.ask(b"mn\r\n")
            held = {i for i in range(12000) if c.get(b"e%d" % i) is not None}
            gone = [i for i in range(12000) if i not in held]
            # The client is told that it is not there, and relies on it.
            c.ask(b"delete e%d\r\n" % gone[0])
        crash(s)
        with start(folder, "-m", "4") as s, s.conn() as c:
            back = {i for i in range(12000) if c.get(b"e%d" % i) is not None}
            tap.ok(not back - held, "nothing evicted comes back", "%d of %d" % (
                len(back - held), len(gone)))
            tap.ok(len(back) >= 0.95 * len(held), "what was held does",
                   "%d of %d" % (len(back), len(held)))


def less_memory():
    """A node that gets less memory keeps what was wanted most."""
    with Folder() as folder:
        with start(folder, "-m", "16") as s, s.conn() as c:
            for i in range(10000):
                c.send(b"set k%d 0 0 1000 noreply\r\n%s\r\n" % (i, b"x" * 1000))
            for _ in range(3):
                for i in range(0, 10000, 10):
                    c.get(b"k%d" % i)
        with start(folder, "-m", "4") as s, s.conn() as c:
            hot = sum(c.get(b"k%d" % i) is not None for i in range(0, 10000, 10))
            cold = sum(c.get(b"k%d" % i) is not None for i in range(5, 10000, 10))
            tap.ok(hot >= 900 and cold < 500, "the hot ones", "%d hot, %d cold" % (hot, cold))
            dropped = figure(s, "recovery_dropped_records")
            tap.is_(dropped + int(c.stats()["curr_items"]), 10000, "the others are counted")
            tap.ok(s.logs("warning recovery: %d of 10000 records not kept" % dropped),
                   "and the log warns of them", s.stderr())


# -- killed under load -------------------------------------------------------------------------

class Writer(threading.Thread):
    """Writes its own keys, and knows what each was answered."""

    def __init__(self, s, number, known):
        super().__init__()
        self.server, self.number, self.known = s, number, known
        self.under_way = None  # (key, value) that was not answered
        self.count = 0

    def run(self):
        rng = random.Random(self.count + self.number)
        try:
            with self.server.conn() as c:
                while True:
                    self.step(c, rng)
        except (OSError, ValueError, IndexError):
            pass  # it was killed

    def step(self, c, rng):
        """One write; a value of None is a deletion."""
        key = b"w%d-%d" % (self.number, rng.randrange(200))
        value = None if rng.random() < 0.2 else b"%d" % time.monotonic_ns() + b"." * rng.choice(
            [0, 10, 100, 1000, 9000])
        self.under_way = (key, value)
        if value is None:
            answer = c.ask(b"delete %s\r\n" % key)
            done = answer in (DELETED, b"NOT_FOUND\r\n")
        else:
            answer = c.set(key, value)
            done = answer == STORED
        if not done:
            raise ValueError(answer)
        self.known.setdefault(key, []).append((time.monotonic(), value))
        self.under_way = None
        self.count += 1


def wrong(writer, c, killed, window):
    """Keys that do not have what they must: what was answered last, or was under way; with a window
    also what was true so many seconds before the end."""
    bad = []
    for key, history in writer.known.items():
        got = c.get(key)
        legal = {history[-1][1]}
        if writer.under_way and writer.under_way[0] == key:
            legal.add(writer.under_way[1])
        for i, (_, value) in enumerate(history[:-1]):
            if history[i + 1][0] > killed - window:
                legal.add(value)
        if history[0][0] > killed - window:
            legal.add(None)
        if got not in legal:
            bad.append((key, got and got[:24], [v and v[:24] for v in legal]))
        writer.known[key] = [(0, got)]
    return bad


def killed(fsync, window):
    """Shot under load, again and again: all that was answered is there, but for what was written in
    the last seconds of the window."""
    with Folder() as folder:
        known = [{} for _ in range(WRITERS)]
        bad, writes = [], 0
        for number in range(KILLS):
            s = start(folder, "--snapshot-after", "1m", fsync=fsync)
            writers = [Writer(s, i, known[i]) for i in range(WRITERS)]
            for w in writers:
                w.start()
            wait_until(lambda: sum(w.count for w in writers) > 100)  # the disk may be slow
            time.sleep(random.uniform(0.2, 1.2) + window)
            slow = figure(s, "journal_sync_max_us") / 1e6  # it may be in the middle of one
            s.proc.kill()
            end = time.monotonic() - slow
            for w in writers:
                w.join()
            crash(s)
            s = start(folder, "--snapshot-after", "1m", fsync=fsync)
            with s.conn() as c:
                for w in writers:
                    bad += wrong(w, c, end, window)
                    writes += w.count
            crash(s)
            if bad:
                break
        tap.ok(not bad and writes > 100 * KILLS,
               "%d kills under load, fsync %s: nothing is missing that was answered" % (KILLS, fsync),
               "%d writes; kill %d: %r" % (writes, number + 1, bad[:5]))
        tap.note("%d writes, %d kills" % (writes, KILLS))


def killed_always():
    """fsync=always: nothing at all may be missing."""
    killed("always", 0)


def killed_interval():
    """fsync=interval: nothing that is older."""
    killed("interval=1000", 1)


def stopped_twice():
    """An impatient TERM after the first cuts the last snapshot short, and nothing else."""
    with Folder() as folder:
        lost = []
        for number in range(5):
            # Snapshots all the time, which take their time.
            s = start(folder, "--snapshot-after", "64k", "--snapshot-rate", "64k")
            with s.conn() as c:
                c.set(b"many%d" % number, b"x" * 900000)
                wait_until(lambda: figure(s, "snapshot_running") == 1)
                c.set(b"last", b"%d" % number)
            while s.proc.poll() is None:
                s.proc.terminate()
                time.sleep(0.001)
            crash(s)
            with start(folder) as s, s.conn() as c:
                if c.get(b"last") != b"%d" % number:
                    lost.append(number)
        tap.is_(lost, [], "the last write is there")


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
        code, text = exits("--data-dir", folder.path, "--recovery", "strict")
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
        code, text = exits("--data-dir", folder.path, "--recovery", "strict")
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
        code, text = exits("--data-dir", folder.path, "--recovery", "strict")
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
            code, text = exits("--data-dir", folder.path)
            tap.ok(code not in (0, None) and "another process" in text, "one at a time", text)
            tap.is_(state(s), "ok", "which goes on")
        code, text = exits("--data-dir", folder.path, "--node-id", "beta")
        tap.ok(code not in (0, None) and "alpha" in text, "another name", text)


def small_files_are_unusable():
    """The items do not depend on them."""
    with Folder() as folder:
        with start(folder) as s, s.conn() as c:
            c.set(b"k", b"v")
        os.truncate(os.path.join(folder.path, "owner"), 0)
        os.symlink("facts", os.path.join(folder.path, "facts"))  # a loop
        code, text = exits("--data-dir", folder.path, "--recovery", "strict")
        tap.ok(code not in (0, None) and "owner is malformed" in text, "strict refuses", text)
        with start(folder) as s, s.conn() as c:
            tap.is_(c.get(b"k"), b"v", "otherwise the node starts with its items")
            tap.ok(s.logs("owner is malformed") and s.logs("without its last ring"), "and says so",
                   s.stderr())
    with Folder() as folder:
        with open(os.path.join(folder.path, "owner"), "w", encoding="ascii") as f:
            f.write("of this house")
        code, text = exits("--data-dir", folder.path)
        tap.ok(code not in (0, None) and "owner" in text, "another program's file stays", text)


def refused():
    """Directories that cannot be used, with words that say why."""
    with Folder() as folder:
        with start(folder):
            code, text = exits("--data-dir", folder.path)
            tap.ok(code not in (0, None) and folder.path in text, "a second process", text)
        code, text = exits("--data-dir", "/proc/nowhere/at/all")
        tap.ok(code not in (0, None) and "/proc/nowhere" in text,
               "a directory that cannot be created", text)
        code, text = exits("--data-dir", folder.path, "--fsync", "sometimes")
        tap.ok(code not in (0, None) and "sometimes" in text, "an unknown fsync", text)
        code, text = exits("--data-dir", folder.path, "-e", "/tmp/x")
        tap.ok(code not in (0, None) and "memory_file" in text, "two ways at once", text)
        with open(os.path.join(folder.path, "file"), "w"):
            pass
        code, text = exits("--data-dir", os.path.join(folder.path, "file"))
        tap.ok(code not in (0, None), "a file", text)


# -- a disk that is full -----------------------------------------------------------------------

def full(what, check, fsync="interval=1000"):
    """Writes more than the disk takes, and has check() look at the node then."""
    with Small() as disk:
        if not disk.mounted:
            tap.skip("a full disk, " + what, "no tmpfs can be mounted here")
            return
        s = start(disk, "--on-disk-error", what, "--snapshot-after", "1g", fsync=fsync)
        with s.conn() as c:
            c.set(b"first", b"1")
            with contextlib.suppress(ConnectionError if what == "stop" else ()):
                for i in range(20):
                    if c.set(b"big%d" % (i % 4), os.urandom(900000)) != STORED:
                        break
                    time.sleep(0.12)  # the disk is to be asked in between
            check(s, c, disk)
        crash(s)


def full_continue():
    """The cache goes on; a crash then begins empty, for the disk may have old values."""
    with Small() as disk:
        if not disk.mounted:
            tap.skip("a full disk, continue", "no tmpfs can be mounted here")
            return
        s = start(disk, "--snapshot-after", "1g")
        with s.conn() as c:
            c.set(b"first", b"1")
            tap.ok(wait_until(lambda: figure(s, "journal_syncs") > 1), "that is written")
            with Filler(disk):
                c.set(b"big", os.urandom(900000))
                tap.ok(wait_until(lambda: state(s) == "failed"), "it is said so", state(s))
                tap.is_(c.set(b"first", b"2"), STORED, "writes go on")
                tap.is_(c.get(b"first"), b"2", "reads too")
                tap.ok(wait_until(lambda: "write-ahead log incomplete" in s.stderr()), "logged",
                       s.stderr())
                crash(s)
        with start(disk) as again, again.conn() as d:
            tap.is_(d.get(b"first"), None, "no old value after a crash")


def full_heals():
    """What the node itself has filled the disk with makes room when it is of no use any more."""
    def check(s, c, disk):
        tap.ok(s.logs("write-ahead log incomplete"), "it was full", s.stderr())
        tap.ok(wait_until(lambda: state(s) == "ok"), "it heals by itself", s.stderr())
        tap.is_(c.set(b"first", b"2"), STORED, "writes go on")
        crash(s)
        with start(disk) as again, again.conn() as d:
            tap.is_(d.get(b"first"), b"2", "and a crash loses nothing")

    full("continue", check, fsync="always")


def full_briefly():
    """A failed snapshot is retried at once while a crash would cost all data."""
    with Small() as disk:
        if not disk.mounted:
            tap.skip("a disk that is full for a moment", "no tmpfs can be mounted here")
            return
        s = start(disk, "--snapshot-after", "1g")
        with s.conn() as c:
            c.set(b"first", os.urandom(100000))
            tap.ok(wait_until(lambda: figure(s, "journal_syncs") > 1), "the log has a value")
            value = os.urandom(900000)
            with Filler(disk):
                c.set(b"big", value)
                tap.ok(wait_until(lambda: "snapshot failed" in s.stderr()), "a snapshot fails",
                       s.stderr())
            tap.ok(wait_until(lambda: "recovers all data again" in s.stderr(), 5),
                   "the next does not wait for 10 s", s.stderr())
        crash(s)
        with start(disk) as again, again.conn() as d:
            tap.is_(d.get(b"big"), value, "a crash then loses nothing")


def full_start():
    """A node finds its data although there is no room for more."""
    with Small() as disk:
        if not disk.mounted:
            tap.skip("a start on a full disk", "no tmpfs can be mounted here")
            return
        with start(disk) as s, s.conn() as c:
            c.set(b"first", b"1")
        with Filler(disk):
            s = Server("--data-dir", disk.path, "-v")
            tap.ok(wait_until(lambda: state(s) == "failed"), "it serves", s.stderr())
            with s.conn() as c:
                tap.is_(c.get(b"first"), b"1", "what is there")
            crash(s)
            code, text = exits("--data-dir", disk.path, "--on-disk-error", "stop")
            tap.ok(code not in (0, None) and "; stopping (" in text, "unless it is to stop then",
                   "%r: %s" % (code, text))
        with start(disk) as s, s.conn() as c:
            tap.is_(c.get(b"first"), b"1", "nothing was lost by that")


def full_end():
    """A node that ends without a whole snapshot says what will come of it."""
    with Small() as disk:
        if not disk.mounted:
            tap.skip("the end on a full disk", "no tmpfs can be mounted here")
            return
        s = start(disk, "--snapshot-after", "1g")
        with s.conn() as c, Filler(disk):
            c.set(b"big", os.urandom(900000))
            tap.ok(wait_until(lambda: state(s) == "failed"), "the disk is full", state(s))
            s.proc.terminate()
            s.proc.wait()
            tap.ok("will be empty after a restart" in s.stderr(), "it says so", s.stderr())
            crash(s)


def full_readonly():
    """Writes are refused until there is room."""
    def check(s, c, disk):
        tap.ok(wait_until(lambda: state(s) == "readonly"), "it is said so", state(s))
        tap.ok(c.set(b"first", b"2").startswith(b"SERVER_ERROR"), "writes are refused")
        tap.is_(c.get(b"first"), b"1", "reads go on")
        subprocess.run(["mount", "-o", "remount,size=64m", disk.path], check=True)
        tap.ok(wait_until(lambda: state(s) == "ok"), "until there is room", s.stderr())
        tap.is_(c.set(b"first", b"3"), STORED, "then they are taken again")

    full("readonly", check)


def full_stop():
    """The node ends, with an error."""
    def check(s, c, disk):
        code = s.wait()
        tap.ok(isinstance(code, int) and code != 0, "the node ends with an error", code)

    full("stop", check)


if __name__ == "__main__":
    program_exists()
    tap.run([clean_stop, crashes, flush_all, evicted, less_memory, killed_always, killed_interval,
             stopped_twice, damaged, strict, lone_nodes, small_files_are_unusable, refused,
             full_continue, full_heals, full_briefly, full_start, full_end, full_readonly,
             full_stop])
