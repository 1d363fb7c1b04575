"""Prints how long a lone get waits beside each load of t/lib/hogs.py, with memcached beside.

    BENCH_ONLY   only the rows that contain this text
    BENCH_SCALE  multiplies the sizes (default 1)
"""

import multiprocessing
import os
import shutil
import sys
import time

sys.path.insert(1, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
import hogs
from server import PROGRAM, Server

SECONDS = 1  # per row and server
PAUSE = 0.0002  # between two gets


def repeat(step):
    """Runs the load until the process is killed."""
    while True:
        step()


def measure(program, load, options, scale):
    """The cell of one server: median, 99th percentile and maximum of the wait."""
    with Server(*options, program=program) as s, hogs.connect(s) as c:
        hog = multiprocessing.get_context("fork").Process(target=repeat, args=(load(s, scale),),
                                                          daemon=True)
        hog.start()
        waits, end = [], time.perf_counter() + SECONDS
        while (begin := time.perf_counter()) < end:
            c.ask(b"get probe\r\n")
            waits.append(1e3 * (time.perf_counter() - begin))
            time.sleep(PAUSE)
        lasted = hog.is_alive()
        hog.kill()
        hog.join()
    waits.sort()
    if not lasted:
        return "the load failed"
    return "%.2f / %.2f / %.1f" % (waits[len(waits) // 2], waits[len(waits) * 99 // 100], waits[-1])


def idle(_server, _scale):
    """nothing"""
    return lambda: time.sleep(1)


def main():
    """Prints the table."""
    scale = float(os.environ.get("BENCH_SCALE") or 1)
    print("| wait of a lone get in ms (median / p99 / max), beside | memcached | Magpie |")
    print("|---|---|---|")
    for load, options in [(idle, ("-t", 1))] + hogs.loads(scale):
        if os.environ.get("BENCH_ONLY", "") in load.__doc__:
            cells = [measure(program, load, options, scale) if program else "not installed"
                     for program in (shutil.which("memcached"), PROGRAM)]
            print("| %s | %s | %s |" % (load.__doc__, *cells), flush=True)


if __name__ == "__main__":
    main()
