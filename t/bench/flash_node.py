"""Starts magpied or memcached with a flash file in BENCH_DIR, fills it, and looks at the file."""

from __future__ import annotations

import contextlib
import os
import random
import shutil
import tempfile
import time
from typing import Sequence

import harness
import server
from cache_aside import BATCH, CacheAside, Zipf

MB = 1 << 20
KEY = b"flash:value:%08d"  # 20 bytes
NOISE = random.Random(1).randbytes(8 * MB)


def noise(number: int, size: int) -> bytes:
    """Returns a value that does not compress."""
    start = number * 2654435761 % (len(NOISE) - size)
    return NOISE[start:start + size]


class FlashNode:
    """One server with two workers. Sizes are in MB. The file outlives restart()."""

    def __init__(self, program: str, memory: int, flash: int, *args: str,
                 extended: str = "ext_page_size=16") -> None:
        self.folder = tempfile.mkdtemp(prefix="flash-", dir=os.environ.get("BENCH_DIR") or ".")
        self.path = os.path.abspath(os.path.join(self.folder, "file"))
        self.program = program
        self.args = ("-t", "2", "-m", str(memory), *args,
                     "-o", "%s,ext_path=%s:%dm" % (extended, self.path, flash))
        try:
            self.server = self._start()
        except BaseException:
            shutil.rmtree(self.folder)
            raise

    def _start(self) -> server.Server:
        started = server.Server(*self.args, program=self.program)
        with started.conn() as conn:
            if not server.wait_until(lambda: conn.set(b"ready", b"") == b"STORED\r\n"):
                raise harness.Failed("%s does not get ready" % self.program)
        return started

    def _stop(self, *number: int) -> None:
        self.server.stop(*number)
        shutil.rmtree(self.server.dir, ignore_errors=True)

    def restart(self, number: int) -> None:
        """Ends the server with that signal, and starts it again."""
        self._stop(number)
        self.server = self._start()

    def stats(self, what: bytes = b"") -> dict[str, str]:
        with self.server.conn() as conn:
            return conn.stats(what)

    def store(self, numbers: Sequence[int], size: int, rate: float = float("inf")) -> None:
        """Sets the keys, at most rate bytes a second."""
        step, due = max(1, MB // 4 // size), time.monotonic()
        with CacheAside([self.server], Zipf(1, 1), lambda n: noise(n, size)) as client:
            for at in range(0, len(numbers), step):
                client.store(numbers[at:at + step], KEY)
                due = max(due, time.monotonic() - 0.02) + step * size / rate
                time.sleep(max(0.0, due - time.monotonic()))

    def count(self, numbers: Sequence[int]) -> int:
        """Reads the keys. Returns the number of hits."""
        with CacheAside([self.server], Zipf(1, 1)) as client:
            return len(client.found(numbers, KEY))

    def count_large(self, numbers: Sequence[int]) -> int:
        """The same for gets that may exceed the memory. memcached can then break off its reply."""
        hits = 0
        for at in range(0, len(numbers), BATCH):
            with contextlib.suppress(IndexError, ConnectionError):
                hits += self.count(numbers[at:at + BATCH])
        return hits

    def settle(self) -> None:
        """Waits until nothing has gone to flash for a second, 8 s at most."""
        before = None
        for _ in range(8):
            now = self.stats()["extstore_objects_written"]
            if now == before:
                return
            before = now
            time.sleep(1.1)

    def written(self) -> int:
        """Bytes. The kernel misses writes to dirty pages, and memcached misses its padding."""
        with open("/proc/%d/io" % self.server.pid) as lines:
            kernel = next(int(line.split()[1]) for line in lines if line.startswith("write_bytes"))
        return max(kernel, int(self.stats()["extstore_bytes_written"]))

    def page_cache(self) -> int:
        """Bytes of the file that the kernel keeps in memory."""
        return int(harness.output(harness.program("FINCORE", "fincore"), "--bytes", "--noheadings",
                                  "--output", "RES", self.path))

    def drop_page_cache(self) -> None:
        with open(self.path, "rb") as file:
            os.fdatasync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def __enter__(self) -> FlashNode:
        return self

    def __exit__(self, *_: object) -> None:
        self._stop()
        shutil.rmtree(self.folder, ignore_errors=True)
