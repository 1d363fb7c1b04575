"""Pauses a process while clients wait for it."""

import contextlib
import os
import signal
import threading
import time

from server import wait_until

PAUSE = 0.35  # seconds


class Traffic:
    """Clients that each repeat some one-line exchanges, until the `with` block ends."""

    def __init__(self, server, requests, clients=2):
        self.replies = 0
        self.longest = 0  # seconds
        self.ends = threading.Event()
        self.threads = [
            threading.Thread(target=self._run, args=(server.conn(), requests))
            for _ in range(clients)
        ]

    def _run(self, conn, requests):
        with conn:
            while not self.ends.wait(0.002):
                began = time.monotonic()
                conn.ask(requests[self.replies % len(requests)])
                self.longest = max(self.longest, time.monotonic() - began)
                self.replies += 1

    def go_on(self, count=200):
        """Waits for further replies."""
        wanted = self.replies + count
        assert wait_until(lambda: self.replies >= wanted)

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        self.go_on()
        return self

    def __exit__(self, kind, error, trace):
        self.ends.set()
        for thread in self.threads:
            thread.join()


def reads():
    """Returns requests for keys of all nodes."""
    return [b"mg key:%d\r\n" % i for i in range(100)]


@contextlib.contextmanager
def stopped(server):
    """The process does not run during the `with` block."""
    os.kill(server.pid, signal.SIGSTOP)
    try:
        yield
    finally:
        os.kill(server.pid, signal.SIGCONT)


def pause(server, seconds=PAUSE):
    """The sleep is the fault itself."""
    with stopped(server):
        time.sleep(seconds)
