#!/usr/bin/python3
"""The node asks for no more memory than its machine or container has."""

import os
import resource
import signal
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cgroup import MIB, container  # noqa: E402
from server import (DEADLINE, PROGRAM, SANITIZED, NotStarted, Server, exits,  # noqa: E402
                    program_exists, wait_until)


def refusal(*args, under):
    """What a node says that does not start."""
    try:
        with Server(*args, under=under):
            return "it started"
    except NotStarted as error:
        return str(error)


def limit_beyond_the_machine_is_refused():
    code, said = exits("-l", "127.0.0.1", "-p", "-1", "-m", "16t", env={"MAGPIE_HTTP": "no"})
    tap.ok(code == 64 and "16777216 MiB exceed this" in said, "-m 16t", (code, said))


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


def auto_fits_and_more_warns(under, name, most, too_much):
    """A full cache of the size of auto works within the limit."""
    with Server("-m", "auto", under=under) as s, s.conn() as c:
        limit = int(c.stats()["limit_maxbytes"]) // MIB
        tap.between(limit, most // 4, most, "auto follows " + name)
        stored = {c.set(b"k%d" % i, bytes(500000)) for i in range(3 * limit)}
        tap.is_((stored, s.stderr()), ({b"STORED\r\n"}, ""), "it fills without a complaint")
    with Server("-m", too_much, under=under) as s:
        tap.ok(wait_until(lambda: "memory_limit (-m)" in s.stderr() and name in s.stderr()),
               "-m %d warns, and names both" % too_much, s.stderr())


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


def resource_limits_count():
    if SANITIZED:
        tap.skip("resource limits", "a sanitizer needs all the address space")
        return
    auto_fits_and_more_warns(["prlimit", "--data=%d" % (300 * MIB)], "ulimit -d", 100, 280)
    under = ["prlimit", "--as=%d" % (600 * MIB)]
    auto_fits_and_more_warns(under, "ulimit -v", 150, 190)
    said = refusal("-m", "1000", under=under)
    tap.ok("lower memory_limit (-m), or raise ulimit -v" in said, "a failure says what helps", said)


def locked_stack_needs_no_growth():
    """A reload goes deeper than the start, and RLIMIT_MEMLOCK applies by then."""
    if SANITIZED or os.geteuid() != 0:
        tap.skip("a locked stack", "needs root, and no sanitizer")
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


def signal_ends_preallocation():
    """The signal is pending from the start, so the node must not touch its memory."""
    def signal_self():
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
        os.kill(os.getpid(), signal.SIGTERM)

    user = ["-u", "root"] if os.geteuid() == 0 else []
    done = subprocess.run([PROGRAM, *user, "-l", "127.0.0.1", "-p", "-1", "--http=no", "-L", "-m",
                           "512"], preexec_fn=signal_self, timeout=DEADLINE, check=False)
    tap.is_(done.returncode, 0, "the node stops as usual")
    tap.between(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss, 0, 256 * 1024,
                "without touching its memory")


program_exists()
tap.run([limit_beyond_the_machine_is_refused, container_limit_counts, signal_ends_preallocation,
         room_beside_the_items_counts, resource_limits_count, locked_stack_needs_no_growth])
