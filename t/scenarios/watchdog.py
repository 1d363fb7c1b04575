#!/usr/bin/python3
"""The service manager hears nothing from a node if a worker hangs. Needs ptrace."""

import ctypes
import os
import select
import socket
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from server import DEADLINE, program_exists, wait_until  # noqa: E402
from service_manager import end, start  # noqa: E402

PTRACE_ATTACH, PTRACE_DETACH = 16, 17


def hold(pid, name, way):
    """Stops the thread of that name alone, or lets it go on. False if no thread has it yet."""
    libc = ctypes.CDLL(None, use_errno=True)
    for tid in map(int, os.listdir("/proc/%d/task" % pid)):
        with open("/proc/%d/task/%d/comm" % (pid, tid)) as comm:
            if comm.read().strip() == name:
                if libc.ptrace(way, tid, None, None) != 0:
                    raise OSError(ctypes.get_errno(), "ptrace")
                if way == PTRACE_ATTACH:
                    os.waitpid(tid, 0x40000000)  # __WALL
                return True
    return False


def watchdog_is_not_fed_while_a_worker_hangs():
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder, \
            socket.create_server(("127.0.0.1", 0)) as tcp, \
            socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        def falls_silent():
            while select.select([manager], [], [], 0)[0]:
                manager.recv(1000)
            return not select.select([manager], [], [], 1)[0]

        manager.bind(folder + "/notify")
        manager.settimeout(DEADLINE)
        pid = start([tcp], {"NOTIFY_SOCKET": folder + "/notify", "WATCHDOG_USEC": "400000"})
        manager.recv(1000)
        try:
            wait_until(lambda: hold(pid, "mp-worker-1", PTRACE_ATTACH))
        except PermissionError:
            tap.skip("a worker that hangs", "no right to stop one thread")
        else:
            tap.ok(wait_until(falls_silent), "WATCHDOG=1 is not told while a worker hangs")
            hold(pid, "mp-worker-1", PTRACE_DETACH)
            tap.is_(manager.recv(1000), b"WATCHDOG=1", "and again when it goes on")
        finally:
            tap.is_(end(pid), 0, "it ends with 0")


if __name__ == "__main__":
    program_exists()
    tap.run([watchdog_is_not_fed_while_a_worker_hangs])
