"""Provides what scale.py and scale_large.py share: CPU by thread, fills, a gauge, a slow link."""

from __future__ import annotations

import contextlib
import glob
import os
import queue
import socket
import struct
import subprocess
import threading
import time
from typing import Any, Callable, Iterator

import harness

SETS = 100000  # of one write; the last five digits of their keys
WAIT = 1800    # s


def until(condition: Callable[[], object], what: str) -> None:
    end = time.monotonic() + WAIT
    while not condition():
        if time.monotonic() > end:
            raise harness.Failed("no " + what)
        time.sleep(0.02)


def stat(node: Any, name: str, group: bytes = b"") -> int:
    with node.conn() as conn:
        return int(conn.stats(group)[name])


def is_settled(nodes: list[Any]) -> bool:
    """True if just these nodes serve, and all have ended their walks."""
    return all((s["acting"], s["settled"], s["copying"], s["sweeping"]) ==
               (str(len(nodes)), "yes", "no", "no") for s in (n.cluster() for n in nodes))


def fill(node: Any, count: int, size: int, prefix: bytes = b"k:", ttl: int = 0) -> None:
    """Stores new keys of 9 digits after the prefix. count is below SETS, or a multiple of it."""
    value = b"v" * size
    sets = b"".join(b"set %b####%05d 0 %d %d noreply\r\n%b\r\n" % (prefix, n, ttl, size, value)
                    for n in range(min(count, SETS))).split(b"####")
    with node.conn() as conn:
        for part in range(max(1, count // SETS)):
            conn.send((b"%04d" % part).join(sets))
        conn.ask(b"mn\r\n")


def thread_times(node: Any) -> dict[str, int]:
    times = {}
    for path in glob.glob("/proc/%d/task/*/schedstat" % node.pid):
        with contextlib.suppress(OSError), open(path) as line:
            times[path] = int(line.read().split()[0])
    return times


def usable_cores(node: Any, work: Callable[[], object]) -> float:
    """Returns the node's CPU time for the work, divided by that of its busiest thread."""
    before = thread_times(node)
    work()
    used = [nsec - before.get(path, 0) for path, nsec in thread_times(node).items()]
    return sum(used) / max(used)


class Gauge:
    """t/lib/gauge.c, for the nodes that get env."""

    def __init__(self, folder: str) -> None:
        source = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib", "gauge.c")
        self.path = os.path.join(folder, "turns")
        self.env = {"LD_PRELOAD": os.path.join(folder, "gauge.so"), "GAUGE_TURNS": self.path}
        subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", self.env["LD_PRELOAD"], source],
                       check=True)
        with open(self.path, "wb") as turns:
            turns.write(bytes(24))

    def take(self) -> tuple[int, ...]:
        """Returns the turns since the last call, those over 1 ms, and the longest in ns."""
        with open(self.path, "r+b") as turns:
            found = struct.unpack("3Q", turns.read())
            turns.seek(0)
            turns.write(bytes(24))
        return found


def _carry(source: socket.socket, target: socket.socket, delay: float) -> None:
    pieces: queue.SimpleQueue[tuple[float, bytes]] = queue.SimpleQueue()

    def deliver() -> None:
        with contextlib.suppress(OSError):
            while (piece := pieces.get())[1]:
                time.sleep(max(0, piece[0] - time.monotonic()))
                target.sendall(piece[1])
            target.shutdown(socket.SHUT_WR)

    target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    threading.Thread(target=deliver, daemon=True).start()
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 18):
            pieces.put((time.monotonic() + delay, data))
    pieces.put((0, b""))


@contextlib.contextmanager
def slow_link(port: int, round_trip: float) -> Iterator[int]:
    """Yields a port that leads to the given one, with so many seconds of delay."""
    def serve() -> None:
        with contextlib.suppress(OSError):
            while True:
                ends = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
                for way in ends, ends[::-1]:
                    threading.Thread(target=_carry, args=(*way, round_trip / 2),
                                     daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield listener.getsockname()[1]
