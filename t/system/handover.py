#!/usr/bin/python3
"""The service manager: sockets it hands over, and what it is told."""

import contextlib
import os
import re
import shutil
import signal
import socket
import sys
import tempfile
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import free_ports  # noqa: E402
from server import DEADLINE, OURS, REFERENCE, program_exists  # noqa: E402
from service_manager import end, start  # noqa: E402


def ask(family, address):
    """What a client at that address is answered."""
    with socket.socket(family) as c:
        c.settimeout(DEADLINE)
        c.connect(address)
        c.sendall(b"mn\r\n")
        return c.recv(100)


def sockets_are_used():
    """A connection that came before the server is answered, and the manager knows the state."""
    folder = tempfile.mkdtemp(prefix="magpie-t-")
    path, told = os.path.join(folder, "socket"), os.path.join(folder, "notify")
    with socket.create_server(("127.0.0.1", 0)) as tcp, socket.socket(socket.AF_UNIX) as unix, \
            socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        unix.bind(path)
        unix.listen(5)
        manager.bind(told)
        manager.settimeout(DEADLINE)
        early = socket.create_connection(tcp.getsockname(), DEADLINE)
        early.sendall(b"mn\r\n")
        pid = start([tcp, unix], {"NOTIFY_SOCKET": told})
        tap.ok(manager.recv(1000).startswith(b"READY=1"), "READY=1 is told")
        tap.is_(early.recv(100), b"MN\r\n",
                "a client that connected before the server started is answered")
        early.close()
        tap.is_(ask(socket.AF_INET, tcp.getsockname()), b"MN\r\n", "TCP")
        tap.is_(ask(socket.AF_UNIX, path), b"MN\r\n", "Unix")
        before = time.monotonic_ns() // 1000
        os.kill(pid, signal.SIGHUP)
        began = re.fullmatch(rb"RELOADING=1\nMONOTONIC_USEC=(\d+)", manager.recv(1000))
        tap.ok(began and before <= int(began[1]) <= time.monotonic_ns() // 1000,
               "a reload is reported with its time")
        tap.is_(manager.recv(1000), b"READY=1", "and its end")
        tap.is_(end(pid), 0, "it ends with 0")
        tap.is_(manager.recv(1000), b"STOPPING=1", "STOPPING=1 is told")
    shutil.rmtree(folder, ignore_errors=True)


@contextlib.contextmanager
def holding(held, *options):
    """Runs the server as a unit with a file descriptor store does.  held is that store."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder, \
            socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(folder + "/notify")
        manager.settimeout(DEADLINE)
        pid = start(held, {"NOTIFY_SOCKET": folder + "/notify", "FDSTORE": "64",
                           "LISTEN_FDNAMES": ":".join(held.values())}, options=options)
        try:
            while (told := socket.recv_fds(manager, 1000, 1))[0].startswith(b"FDSTORE=1\n"):
                held[socket.socket(fileno=told[1][0])] = told[0].decode().partition("FDNAME=")[2]
            yield
        finally:
            end(pid)


def held_ports_outlast_a_restart():
    """Each keeps its protocol.  The settings decide which of them stay."""
    held, (port, resp, other) = {}, free_ports(3)
    options = ("-p%d" % port, "--resp-port=%d" % resp)
    with holding(held, *options):
        pass
    with socket.create_connection(("127.0.0.1", port), DEADLINE) as text, \
            socket.create_connection(("127.0.0.1", resp), DEADLINE) as redis, \
            holding(held, *options):
        text.sendall(b"mn\r\n")
        redis.sendall(b"PING\r\n")
        tap.is_((text.recv(100), redis.recv(100), len(held)), (b"MN\r\n", b"+PONG\r\n", 2),
                "clients that came between two processes are served")
    with holding(held, "-p%d" % other), socket.socket() as former:
        tap.is_(ask(socket.AF_INET, ("127.0.0.1", other)), b"MN\r\n", "a changed port serves")
        tap.ok(former.connect_ex(("127.0.0.1", port)), "the former one refuses")
    with holding(held, *options):
        tap.is_(ask(socket.AF_INET, ("127.0.0.1", port)), b"MN\r\n", "and can be used again")


def held_unix_socket_follows_the_settings():
    """Its file must be there, with the mode of the settings."""
    held = {}
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
        path = folder + "/socket"
        for why, mode, count in (("the first start", 0o666, 1), ("a restart", 0o666, 1),
                                 ("a narrower mode", 0o600, 2), ("a removed file", 0o600, 3)):
            if "removed" in why:
                os.unlink(path)
            with holding(held, "-s", path, "-a", "%o" % mode):
                tap.is_((ask(socket.AF_UNIX, path), os.stat(path).st_mode & 0o777, len(held)),
                        (b"MN\r\n", mode, count), why)


def watchdog_is_fed():
    """The manager hears that the node works."""
    folder = tempfile.mkdtemp(prefix="magpie-t-")
    told = os.path.join(folder, "notify")
    with socket.create_server(("127.0.0.1", 0)) as tcp, \
            socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(told)
        manager.settimeout(DEADLINE)
        pid = start([tcp], {"NOTIFY_SOCKET": told, "WATCHDOG_USEC": "400000"})
        tap.is_([manager.recv(1000).partition(b"\n")[0] for _ in range(3)],
                [b"READY=1", b"WATCHDOG=1", b"WATCHDOG=1"], "WATCHDOG=1 is told")
        tap.is_(end(pid), 0, "it ends with 0")
    shutil.rmtree(folder, ignore_errors=True)


def wrong_sockets():
    """What cannot be used is refused, what is not ours is left alone."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as udp:
        udp.bind(("127.0.0.1", 0))
        code = os.waitstatus_to_exitcode(os.waitpid(start([udp], {}), 0)[1])
        tap.ok(code not in (0, 127), "a socket that does not listen is refused", code)
    folder = tempfile.mkdtemp(prefix="magpie-t-")
    told = os.path.join(folder, "notify")
    with socket.create_server(("127.0.0.1", 0)) as tcp, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(told)
        manager.settimeout(DEADLINE)
        pid = start([tcp], {"NOTIFY_SOCKET": told}, pid_is_right=False)
        manager.recv(1000)
        with socket.create_connection(tcp.getsockname(), DEADLINE) as c:
            c.settimeout(0.3)
            c.sendall(b"mn\r\n")
            try:
                answer = c.recv(100)
            except TimeoutError:
                answer = None
        tap.is_(answer, None, "sockets for another process are not ours")
        tap.is_(end(pid), 0, "and the server serves its own")
    shutil.rmtree(folder, ignore_errors=True)


def restart_is_refused_only_if_it_cannot_help():
    """The exit code is the same; the status that the unit looks for differs."""
    with open(os.path.join(os.path.dirname(__file__), "../../systemd/magpied.service.in"), "rb") as unit:
        words = re.search(rb'"([a-z ]+:)"\*\)', unit.read())[1]
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder, \
            socket.create_server(("127.0.0.1", 0)) as tcp, \
            socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(folder + "/notify")
        taken = tcp.getsockname()[1]
        for why, is_refused, options in (
                ("the client port is taken", True, ["-p%d" % taken]),
                ("the HTTP port is taken", True, ["--http=%d" % taken]),
                ("the cluster port is taken", True, ["--cluster", "--cluster-port=%d" % taken]),
                ("the key file is missing", True,
                 ["--cluster", "--cluster-port=-1", "--cluster-keys=%s/none" % folder]),
                ("a disk may appear later", False, ["--data-dir=%s/late/data" % folder])):
            pid = start([], {"NOTIFY_SOCKET": folder + "/notify"}, options=["--http=no"] + options)
            code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
            try:
                status = manager.recv(1000, socket.MSG_DONTWAIT)
            except BlockingIOError:
                status = b""
            tap.is_((code, status.startswith(b"STATUS=" + words)), (71, is_refused), why)


def main():
    """Every function of this file."""
    program_exists()
    if REFERENCE:
        tap.skip_all(OURS)
    for function in (sockets_are_used, watchdog_is_fed, wrong_sockets,
                     held_ports_outlast_a_restart, held_unix_socket_follows_the_settings,
                     restart_is_refused_only_if_it_cannot_help):
        tap.guarded(function)
    tap.done()


main()
