#!/usr/bin/env python3
"""A standalone node with a flash file: commands, restarts, privileges and a bad device."""

import concurrent.futures
import contextlib
import itertools
import os
import pwd
import resource
import shutil
import signal
import socket
import struct
import sys
import threading

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import flash_commands  # noqa: E402
import tap  # noqa: E402
import web  # noqa: E402
from datadirs import crash  # noqa: E402
from flash_files import (  # noqa: E402
    MB, MEMORY, Files, fill, served, shared_memory_exists, stat, value)
from server import (  # noqa: E402
    DEADLINE, SANITIZED, Conn, Server, exits, program_exists, wait_until)

SIZE = 16000


def launch(files, *args, **more):
    """A node that may still be loading."""
    return Server("-m", MEMORY, "-t", "2", "-v", "-o", "ext_path=%s:32m" % files.path, *args,
                  env=files.env, **more)


def start(files, *args, **more):
    """A node that serves."""
    s = launch(files, *args, **more)
    if not wait_until(lambda: s.once(b"set ready 0 0 1\r\nx\r\n") == b"STORED\r\n"):
        crash(s)
        raise AssertionError("it does not serve")
    return s


def some(count, size=SIZE, prefix=b"k"):
    """Returns {key: value}."""
    keys = [b"%s%d" % (prefix, n) for n in range(count)]
    return {key: value(key, size) for key in keys}


def put_on_flash(files, values, *args, **more):
    """A stop moves all values to the file."""
    with start(files, *args, **more) as s:
        fill(s, values)


def change(s, values):
    """Deletes and replaces some of the oldest values, in the node and in the dict."""
    with s.conn() as c:
        for key in list(values)[:50]:
            c.ask(b"delete %s\r\n" % key)
            values[key] = None
    newer = {key: value(key, SIZE, 1) for key in list(values)[50:100]}
    fill(s, newer)
    values.update(newer)


def live(values):
    """The keys that are not deleted."""
    return {key for key, data in values.items() if data is not None}


# -- commands ----------------------------------------------------------------


def every_command_works_on_flash():
    """Its reply equals that of a node without flash."""
    keys = [b"key%d" % n for n in range(flash_commands.KEYS)]
    with Files() as files, Server(*flash_commands.OPTIONS) as reference:
        flash_commands.store(reference, keys)
        with start(files) as s:
            flash_commands.store(s, keys)
        with start(files, *flash_commands.OPTIONS) as s:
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


def client_that_does_not_read_is_closed_for_the_others():
    """Each value exceeds a socket's buffer, and together they exceed the worker's buffers."""
    values, options = some(6, 3900000), ("-t", "1", "-m", "32", "-I", "4m")
    with Files() as files, contextlib.ExitStack() as stack:
        with start(files, *options) as s, s.conn() as c:
            for key, data in values.items():
                c.set(key, data)
        s = stack.enter_context(start(files, *options))
        for key in list(values) * 2:
            hog = stack.enter_context(socket.socket())
            hog.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            hog.settimeout(DEADLINE)
            hog.connect((s.host, s.port))
            hog.sendall(b"get %s\r\n" % key)
        wait_until(lambda: stat(s, "cmd_get") >= 2 * len(values))
        tap.ok(wait_until(lambda: served(s, values) == values.keys()),
               "stalled readers of flash values do not keep another client from them")


def greedy_readers_take_bounded_memory():
    """Their replies free the buffers in no fixed order, which must not fragment the heap."""
    if SANITIZED:
        tap.skip("the memory of greedy readers", "a sanitizer keeps freed memory")
        return
    values, options = some(24, 900000), ("-t", "1", "-m", "32")
    with Files() as files, contextlib.ExitStack() as stack:
        with start(files, *options) as s, s.conn() as c:
            for key, data in values.items():
                c.set(key, data[:len(data) - 3000 * int(key[1:])])
        s = stack.enter_context(start(files, *options))

        def read(_):
            room, got = bytearray(MB), 0
            for _ in range(20):  # the node closes a reader that a busy machine holds up
                with contextlib.suppress(ConnectionError), \
                        socket.create_connection((s.host, s.port), DEADLINE) as hog:
                    hog.sendall(b"get %s\r\nquit\r\n" % b" ".join(list(values) * 4))
                    got += sum(iter(lambda hog=hog: hog.recv_into(room), 0))
                if got > 50 * MB:
                    return

        before = s.status("VmRSS")
        with concurrent.futures.ThreadPoolExecutor(24) as pool:
            list(pool.map(read, range(24)))
        grown = (s.status("VmHWM") - before) / 1024 - stat(s, "bytes") / MB
        tap.ok(stat(s, "get_extstore") > 500 and grown < 40, "greedy readers take bounded memory",
               "%.0f MB beside the items" % grown)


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


def data_dir_and_flash_together_keep_everything():
    """Snapshots skip the values on flash, and a hot value returns to memory."""
    values = some(1000) | some(500, 20, b"small")
    with Files() as files:
        options = ("--data-dir", os.path.join(files.folder, "data"), "--fsync=always",
                   "--snapshot-after=1m", "--snapshot-rate=1g")
        s = start(files, *options)
        fill(s, values)
        change(s, values)
        tap.ok(wait_until(lambda: stat(s, "snapshots", b"persist") > 1), "it takes snapshots")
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


# -- the process -------------------------------------------------------------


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
        if not has_aio or s.status("Seccomp") != 2:
            tap.skip("the sandbox", "there is no direct I/O, or no seccomp filter")
            return
        with open("/proc/%d/maps" % s.pid) as maps:
            tap.ok("[aio]" in maps.read(), "workers submit reads in the sandbox")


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
    client_that_does_not_read_is_closed_for_the_others,
    greedy_readers_take_bounded_memory,
    stop_keeps_everything_and_a_kill_what_is_on_flash,
    kill_without_the_live_map_starts_empty,
    data_dir_and_flash_together_keep_everything,
    stop_during_the_load_loses_no_value,
    delete_at_the_start_is_not_undone,
    file_in_use_is_refused,
    other_user_keeps_its_values_in_the_sandbox,
    sandbox_allows_the_reads_of_workers,
    damage_costs_only_the_damaged_values,
    node_serves_from_memory_while_writes_fail,
])
