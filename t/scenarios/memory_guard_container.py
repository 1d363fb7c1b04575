#!/usr/bin/python3
"""The node keeps to its container's memory limit, and to the resource limits of its process."""

import os
import signal
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cgroup import MIB, container  # noqa: E402
from memory_limits import auto_fits_and_more_warns, refusal  # noqa: E402
from server import SANITIZED, Server, program_exists, wait_until  # noqa: E402


def container_limit_counts():
    with tempfile.TemporaryDirectory() as folder:
        under = container(folder, 256, 100)
        if subprocess.run([*under, "true"], stderr=subprocess.DEVNULL, check=False).returncode:
            tap.skip("a container's limit", "no mount namespaces")
            return
        with Server(env={"MAGPIE_MEMORY_LIMIT": "auto"}, under=under) as s, s.conn() as c:
            tap.is_(int(c.stats()["limit_maxbytes"]), 141 * MIB, "auto takes a share")
            tap.is_(s.stderr(), "", "without a warning")
        said = refusal("-m", "257", under=under)
        tap.ok("ended with 64" in said and "(cgroup) of 256 MiB" in said, "more is refused", said)
        with Server("-m", "240", under=under) as s:
            tap.ok(wait_until(lambda: "240 MiB exceed the " in s.stderr()),
                   "more than is free warns", s.stderr())
        said = refusal("-m", "240", "-L", under=under)
        tap.ok("ended with 71" in said and "(-L)" in said, "and is not preallocated", said)


def room_beside_the_items_counts():
    with tempfile.TemporaryDirectory() as folder:
        under = container(folder, 160, 0)
        if subprocess.run([*under, "true"], stderr=subprocess.DEVNULL, check=False).returncode:
            tap.skip("a container's limit", "no mount namespaces")
            return
        auto_fits_and_more_warns(under, "(cgroup)", 60, 155)
        with Server("-m", "32", under=under) as s, s.conn() as c:
            c.ask(b"cache_memlimit 155\r\n")
            tap.ok(wait_until(lambda: "use auto (54 MiB)" in s.stderr()), "also at run time")
        auto_fits_and_more_warns(container(folder, 4096, 0, 160 * MIB), "memory.high", 60, 200)


def address_space_limit_counts():
    if SANITIZED:  # a sanitizer needs all the address space
        return
    under = ["prlimit", "--as=%d" % (600 * MIB)]
    auto_fits_and_more_warns(under, "ulimit -v", 150, 190)
    with Server("-m", "2048", under=["prlimit", f"--as={4400 * MIB}"]) as s, s.conn() as c:
        tap.is_(c.stats()["limit_maxbytes"], str(2048 * MIB), "-m stays where the node can start")
    for mebibytes, args in ((100, ()), (100, ("-f", "1.25")), (300, ("-t", "16"))):
        with Server("-m", "1000", *args, under=["prlimit", f"--as={mebibytes * MIB}"]) as s, \
                s.conn() as c:
            stored = {c.set(b"k%d" % i, bytes(500000)) for i in range(2 * mebibytes)}
            tap.ok(stored == {b"STORED\r\n"} and s.logs("does not fit RLIMIT_AS"),
                   f"-m 1000 {args} is lowered to fit {mebibytes} MiB", (stored, s.stderr()))


def locked_stack_needs_no_growth():
    """A reload goes deeper than the start, and RLIMIT_MEMLOCK applies by then."""
    if SANITIZED:  # its mlockall() locks nothing
        return
    if os.geteuid() != 0:
        tap.skip("a locked stack", "needs root")
        return
    with tempfile.NamedTemporaryFile("w") as config:
        os.chmod(config.name, 0o644)
        with Server("-k", "-u", "nobody", "--config=" + config.name, user=False) as s:
            s.once(b"mn\r\n")
            before = s.status("VmStk")
            config.write("default_ttl = 1h\n")
            config.flush()
            s.proc.send_signal(signal.SIGHUP)
            tap.ok(wait_until(lambda: "default_ttl changed" in s.stderr()), "a reload", s.stderr())
            tap.ok(s.status("VmStk") == before >= 768, "within the stack of the start", before)


if __name__ == "__main__":
    program_exists()
    tap.run((container_limit_counts, room_beside_the_items_counts, address_space_limit_counts,
             locked_stack_needs_no_growth))
