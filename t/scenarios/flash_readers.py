#!/usr/bin/python3
"""A standalone node with flash, and clients that ask for more than its buffers hold."""

import concurrent.futures
import contextlib
import os
import socket
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from flash_alone import some, start  # noqa: E402
from flash_files import MB, Files, served, shared_memory_exists, stat  # noqa: E402
from server import DEADLINE, SANITIZED, program_exists, wait_until  # noqa: E402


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
    values, options = some(24, 900000), ("-t", "1", "-m", "32")
    with Files() as files, contextlib.ExitStack() as stack:
        with start(files, *options) as s, s.conn() as c:
            for key, data in values.items():
                c.set(key, data[:len(data) - 3000 * int(key[1:])])
        s = stack.enter_context(start(files, *options))

        def read(_):
            room, got = bytearray(MB), 0

            def has_read_enough():
                nonlocal got
                # The node closes a reader that pauses while others wait for buffers.
                with contextlib.suppress(ConnectionError), \
                        socket.create_connection((s.host, s.port), DEADLINE) as hog:
                    hog.sendall(b"get %s\r\nquit\r\n" % b" ".join(list(values) * 4))
                    got += sum(iter(lambda: hog.recv_into(room), 0))
                return got > 50 * MB
            wait_until(has_read_enough)

        before = s.status("VmRSS")
        with concurrent.futures.ThreadPoolExecutor(24) as pool:
            list(pool.map(read, range(24)))
        grown = (s.status("VmHWM") - before) / 1024 - stat(s, "bytes") / MB
        tap.ok(stat(s, "get_extstore") > 500 and (SANITIZED or grown < 40),
               "greedy readers take bounded memory", "%.0f MB beside the items" % grown)


if __name__ == "__main__":
    program_exists()
    shared_memory_exists()
    tap.run([client_that_does_not_read_is_closed_for_the_others,
             greedy_readers_take_bounded_memory])
