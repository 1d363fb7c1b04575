#!/usr/bin/python3
"""A standalone node with flash starts again: with a data directory, under load, as another user."""

import contextlib
import itertools
import os
import pwd
import signal
import socket
import struct
import subprocess
import sys
import threading

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from datadirs import crash  # noqa: E402
from flash_alone import change, launch, live, put_on_flash, some, start  # noqa: E402
from flash_files import Files, fill, served, shared_memory_exists, stat, value  # noqa: E402
from server import DEADLINE, program_exists, wait_until  # noqa: E402


def data_dir_and_flash_together_keep_everything():
    """Snapshots skip the values on flash, and a hot value returns to memory."""
    values = some(1000) | some(500, 20, b"small")
    with Files() as files:
        options = ("--data-dir", os.path.join(files.folder, "data"), "--fsync=always",
                   "--snapshot-after=1m", "--snapshot-rate=1g")
        s = start(files, *options)
        fill(s, values)
        change(s, values)
        # One snapshot may cover all of that, so further writes make a second one due.
        again = dict(list(values.items())[900:1000])
        tap.ok(wait_until(lambda: stat(s, "snapshots", b"persist") > 1 or fill(s, again)),
               "it takes snapshots")
        with s.conn() as c:
            tap.ok(wait_until(lambda: all(c.get(b"k100") for _ in range(200)) and
                              stat(s, "recache_from_extstore") > 0), "a hot value returns")
            c.set(b"last", b"its reply waits for all of the log")
        crash(s)
        for how in ("kill", "stop"):
            with start(files, *options) as s:
                evicted = stat(s, "evictions")
                tap.is_(live(values) - served(s, values), set(),
                        "with data_dir, a %s loses nothing" % how, "%d evictions" % evicted)


def stop_during_the_load_loses_no_value():
    """The signal comes as early as the test can send it."""
    values = dict.fromkeys((b"k%d" % n for n in range(60000)), value(b"all", 200))
    with Files() as files:
        put_on_flash(files, {**values, b"small": b"x"})
        s = launch(files)
        code = s.stop(signal.SIGTERM)
        tap.note("it was stopped %s the load" % ("after" if "restored" in s.stderr() else "during"))
        crash(s)
        tap.is_(code, 0, "a start that is stopped ends with 0")
        tap.is_(files.maps(), [], "and needs no live map, which a reboot would remove")
        with start(files) as s, s.conn() as c:
            tap.is_(stat(s, "extstore_objects_used"), len(values), "the next start has all values")
            tap.is_(c.get(b"small"), b"x", "also those that were saved from memory")


def delete_at_the_start_is_not_undone():
    """Datagrams wait in the socket before the workers exist."""
    values, absent = some(2000, 500), set()
    with Files() as files, socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        put_on_flash(files, values)
        udp.bind(("127.0.0.1", 0))
        port = udp.getsockname()[1]  # free on the server's address too
        udp.setblocking(False)
        has_started = threading.Event()

        def delete():
            for number in itertools.cycle(range(len(values))):
                udp.sendto(struct.pack(">HHHH", number, 0, 1, 0) + b"delete k%d\r\n" % number,
                           ("127.0.0.2", port))
                with contextlib.suppress(BlockingIOError):
                    while reply := udp.recv(100):
                        if reply[8:] in (b"NOT_FOUND\r\n", b"DELETED\r\n"):
                            absent.add(b"k%d" % struct.unpack(">H", reply[:2]))
                if has_started.wait(0.0005) and absent:
                    return

        sender = threading.Thread(target=delete, daemon=True)
        sender.start()
        with start(files, "-U", port, host="127.0.0.2") as s:
            has_started.set()
            sender.join(DEADLINE)
            tap.ok(absent, "deletes are answered")
            tap.is_(served(s, values) & absent, set(), "none of those keys is served")


def other_user_keeps_its_values_in_the_sandbox():
    """The node opens the file and the live map after it has given up root."""
    if os.geteuid() != 0:
        tap.skip("-u", "the test does not run as root")
        return
    values, user = some(600), pwd.getpwuid(65534)
    with Files() as files:
        for folder in (files.folder, files.shared):
            os.chown(folder, user.pw_uid, user.pw_gid)
        put_on_flash(files, values, "-u", user.pw_name, user=False)
        crash(start(files, "-u", user.pw_name, user=False))
        with start(files, "-u", user.pw_name, user=False) as s:
            tap.is_(served(s, values), live(values), "-u: the values survive a stop and a kill")
            tap.is_({(st.st_uid, st.st_mode & 0o777) for st in
                     map(os.stat, [files.path, *files.maps()])}, {(user.pw_uid, 0o600)},
                    "-u: file and map are that user's alone")


def sandbox_allows_the_reads_of_workers():
    """A refused io_setup() would only make them slower, so no other test notices it."""
    with Files() as files, start(files, "-o", "no_drop_privileges") as free:
        with open("/proc/%d/maps" % free.pid) as maps:
            has_aio = "[aio]" in maps.read()
    with Files() as files, start(files) as s:
        if not has_aio:
            tap.skip("the sandbox", "there is no direct I/O")
            return
        with open("/proc/%d/maps" % s.pid) as maps:
            tap.ok("[aio]" in maps.read(), "workers submit reads in the sandbox, if there is one")


def file_that_was_cut_down_grows():
    """The disk is a tmpfs in a mount namespace, which lasts as long as its cat."""
    with Files() as files, subprocess.Popen(
            ["unshare", "--mount", "sh", "-c",
             'mount -t tmpfs -o size=40m disk "$0" && echo mounted && exec cat', files.folder],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as holder:
        if not holder.stdout.readline():
            tap.skip("a small disk", "no mount namespaces")
            return
        files.folder, outside = f"/proc/{holder.pid}/root{files.folder}", files.folder
        files.path, other = files.folder + "/flash", files.folder + "/other"
        with open(other, "wb") as file:
            file.write(bytes(20 << 20))
        values = some(10)
        put_on_flash(files, values)
        with start(files) as s:
            tap.is_(served(s, values), live(values), "a small file keeps its values")
            tap.ok(s.logs("the disk lacks"), "and each start says that it is small", s.stderr())
        os.remove(other)
        with start(files) as s:
            tap.is_(os.path.getsize(files.path), 32 << 20, "it grows once there is room")
            tap.ok(s.logs("room for a larger file"), "and the log says why it is empty", s.stderr())
        files.folder = outside


if __name__ == "__main__":
    program_exists()
    shared_memory_exists()
    tap.run([data_dir_and_flash_together_keep_everything, stop_during_the_load_loses_no_value,
             delete_at_the_start_is_not_undone, other_user_keeps_its_values_in_the_sandbox,
             sandbox_allows_the_reads_of_workers, file_that_was_cut_down_grows])
