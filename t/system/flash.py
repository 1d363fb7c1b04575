#!/usr/bin/env python3
"""A standalone node with a flash file: commands, restarts and a bad device."""

import fcntl
import os
import resource
import shutil
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import flash_commands  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from datadirs import crash  # noqa: E402
from flash_alone import SIZE, change, launch, live, put_on_flash, some, start  # noqa: E402
from flash_files import MB, Files, fill, served, shared_memory_exists, stat, value  # noqa: E402
from server import Conn, Server, exits, program_exists, wait_until  # noqa: E402


# -- commands ----------------------------------------------------------------


def every_command_works_on_flash():
    """Its reply equals that of a node without flash."""
    keys = [b"key%d" % n for n in range(flash_commands.KEYS)]
    with Files() as files, Server(*flash_commands.OPTIONS) as reference:
        flash_commands.store(reference, keys)
        with start(files) as s:
            flash_commands.store(s, keys)
        with start(files, *flash_commands.OPTIONS) as s, s.clock_paused():
            flash_commands.compare("standalone", s, reference, keys, [s])


def values_are_sent_with_tls():
    """Also one that is sent from the read's own buffer."""
    if shutil.which("openssl") is None or "no TLS" in exits("-Z")[1]:
        tap.skip("TLS", "there is no openssl program, or the build has no TLS")
        return
    values = {key: value(key, size) for key, size in ((b"small", 1000), (b"large", 900000))}
    ca = certs.Authority()
    made = ca.issue("node")
    with Files() as files:
        put_on_flash(files, values)
        with launch(files, "-Z", "--tls-cert=" + made.cert, "--tls-key=" + made.key) as s:
            s.logs("values restored")
            with Conn(made.connect(s.port, ca)) as c:
                tap.ok(wait_until(lambda: {key: c.get(key) for key in values} == values),
                       "values on flash are sent with TLS")
                tap.ok(int(c.stats()["get_extstore"]) >= 2, "they were read from the file")


# -- restarts ----------------------------------------------------------------


def stop_keeps_everything_and_a_kill_what_is_on_flash():
    """Neither brings a deleted, replaced or flushed value back."""
    values = some(1000) | some(500, 20, b"small")
    with Files() as files:
        with start(files) as s:
            fill(s, values)
            tap.is_(served(s, values), live(values), "twice the memory is served")
        tap.is_(files.maps(), [], "a stop leaves no shared memory")
        s = start(files)
        tap.is_(served(s, values), live(values), "a stop keeps all values, also small ones")
        change(s, values)
        on_flash = stat(s, "extstore_objects_used")
        crash(s)

        s = start(files)
        tap.is_(len(served(s, values)), on_flash, "a kill keeps the values on flash")
        tap.ok(s.logs("after a crash") and on_flash > 500, "and says so", s.stderr())
        s.once(b"flush_all\r\n")
        crash(s)
        with start(files) as s:
            tap.is_(served(s, values), set(), "flush_all holds across a kill")


def touches_outlive_a_stop_and_with_a_data_directory_a_kill():
    """Neither the log nor the file gets a value again."""
    values = some(200)
    with Files() as files, tempfile.TemporaryDirectory() as data:
        options = ("--data-dir=" + data, "--fsync=always")
        put_on_flash(files, values, *options)
        for ttl, end in ((9000, crash), (500, Server.stop), (7000, crash), (0, Server.stop)):
            s = start(files, *options)
            with s.conn() as c:
                replies = {c.ask(b"touch %s %d\r\n" % (key, ttl)) for key in values}
            tap.is_((replies, stat(s, "extstore_objects_read")), ({b"TOUCHED\r\n"}, 0),
                    "a touch reads no value")
            end(s)
            with start(files, *options) as s, s.conn() as c:
                left = {int(c.ask(b"mg %s t\r\n" % key)[4:] or -9) for key in values}
                tap.ok(all(ttl - 100 < n <= ttl + 1 if ttl else n == -1 for n in left),
                       "a TTL of %d holds after %s" % (ttl, end.__name__), str(left))
        with start(files, *options) as s:
            tap.is_(served(s, values), live(values), "all values are still served")


def kill_without_the_live_map_starts_empty():
    """As after a reboot."""
    values = some(10)
    with Files() as files:
        put_on_flash(files, values)
        crash(start(files))
        os.unlink(*files.maps())
        with start(files) as s:
            tap.is_(served(s, values), set(), "without its live map the file is empty")
            tap.ok(s.logs("its live map is gone"), "the log says why", s.stderr())


# -- the process -------------------------------------------------------------


def file_is_locked_as_by_memcached():
    with Files() as files, open(files.path, "wb") as file:
        with start(files):
            try:
                fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                tap.ok(False, "memcached's lock is refused")
            except OSError:
                tap.ok(True, "memcached's lock is refused")
        fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        code, said = exits("-l", "127.0.0.1", "-p", "-1", "--http=no", "-o",
                           f"ext_path={files.path}:16m", env=files.env)
        tap.ok(code and "another process uses it" in said, "and keeps the node out", said)


def start_after_a_kill_needs_no_second_live_map():
    with Files() as files:
        crash(start(files))
        with open(files.maps()[0], "rb") as old, start(files):
            tap.is_(os.fstat(old.fileno()).st_nlink, 1, "the node goes on with the same map")


def file_in_memory_gives_a_warning():
    with Files() as files:
        files.path = os.path.join(files.shared, "flash")
        with start(files) as s:
            tap.ok(s.logs("no direct I/O"), "tmpfs accepts O_DIRECT, but is memory", s.stderr())


def size_with_a_fraction_is_not_cut():
    with Files() as files, Server("-o", f"ext_path={files.path}:16.5m", env=files.env):
        tap.is_(os.path.getsize(files.path), 16.5 * MB, "the file has 16.5 MiB")


def idle_values_move_with_ext_item_age():
    values = some(20)
    with Files() as files, start(files, "-o", "ext_item_age=3600") as s:
        fill(s, values)
        tap.is_(stat(s, "extstore_objects_used"), 0, "new values stay in memory")
        s.once(b"extstore item_age 1\r\n")
        tap.ok(wait_until(lambda: stat(s, "extstore_objects_used") == len(values)),
               "idle ones move, although memory is free")
        tap.is_(served(s, values), live(values), "and are served")
        values = some(100, 500000, b"large")
        fill(s, values)
        missing = len(values) - len(served(s, values))
        tap.between(stat(s, "miss_from_extstore"), 1, missing, "misses of evicted values count")


def file_in_use_is_refused():
    """The first node keeps its values and its live map."""
    values = some(10)
    with Files() as files:
        put_on_flash(files, values)
        s = start(files)
        code, said = exits("-l", "127.0.0.1", "-p", "-1", "--http=no", "-o",
                           "ext_path=%s:16m" % files.path, env=files.env)
        tap.ok(code not in (0, None) and "another process uses it" in said,
               "a second node refuses the file", said)
        crash(s)
        with start(files) as s:
            tap.is_(served(s, values), live(values), "and has not harmed it")


# -- a bad device ------------------------------------------------------------


def damage_costs_only_the_damaged_values():
    """Each of them misses, and the log has one line."""
    values = some(100)
    with Files() as files:
        put_on_flash(files, values)
        with open(files.path, "r+b") as file:
            content = file.read()
            for key in (b"k3", b"k50"):
                at = content.index(values[key]) + SIZE // 2
                os.pwrite(file.fileno(), bytes([content[at] ^ 1]), at)
        with start(files) as s:
            tap.is_(live(values) - served(s, values), {b"k3", b"k50"}, "damaged values miss")
            tap.is_(stat(s, "badcrc_from_extstore"), 2, "they are counted")
            s.logs("wrong checksum")
            tap.is_(s.stderr().count("wrong checksum"), 1, "and logged once")
            os.truncate(files.path, 0)
            tap.is_(served(s, values), set(), "a truncated file gives misses")
            tap.ok(s.logs("flash: cannot read"), "and a line in the log", s.stderr())


def node_serves_from_memory_while_writes_fail():
    """A limit on the size of files makes them fail."""
    values = some(700)
    with Files() as files, start(files, "--http=127.0.0.1:0") as s:
        limit = resource.prlimit(s.pid, resource.RLIMIT_FSIZE)
        resource.prlimit(s.pid, resource.RLIMIT_FSIZE, (MB // 32, limit[1]))
        with s.conn() as c:
            tap.is_({c.set(key, data) for key, data in values.items()}, {b"STORED\r\n"},
                    "sets succeed while the device fails")
        newest = dict(list(values.items())[-20:])
        tap.is_(served(s, newest), live(newest), "the newest values are served")
        tap.ok(s.logs("flash: cannot write: File too large"), "the log has the cause", s.stderr())
        tap.ok(wait_until(lambda: stat(s, "write_errors", b"flash") > 1), "the node tries again")
        tap.is_(s.stderr().count("cannot write"), 1, "without another line")
        tap.ok("flash" in str(web.ask(s, "GET", "/health")[2]), "/health shows it")

        resource.prlimit(s.pid, resource.RLIMIT_FSIZE, limit)
        tap.ok(wait_until(lambda: stat(s, "extstore_objects_used") > 0), "it uses flash again")


program_exists()
shared_memory_exists()
tap.run([
    every_command_works_on_flash,
    values_are_sent_with_tls,
    stop_keeps_everything_and_a_kill_what_is_on_flash,
    touches_outlive_a_stop_and_with_a_data_directory_a_kill,
    kill_without_the_live_map_starts_empty,
    file_is_locked_as_by_memcached,
    start_after_a_kill_needs_no_second_live_map,
    file_in_memory_gives_a_warning,
    size_with_a_fraction_is_not_cut,
    idle_values_move_with_ext_item_age,
    file_in_use_is_refused,
    damage_costs_only_the_damaged_values,
    node_serves_from_memory_while_writes_fail,
])
