#!/usr/bin/python3
"""The node asks for no more memory than its machine or container has."""

import os
import resource
import signal
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cgroup import MIB  # noqa: E402
from memory_limits import auto_fits_and_more_warns  # noqa: E402
from server import DEADLINE, PROGRAM, SANITIZED, exits, program_exists  # noqa: E402


def limit_beyond_the_machine_is_refused():
    code, said = exits("-l", "127.0.0.1", "-p", "-1", "-m", "16t", env={"MAGPIE_HTTP": "no"})
    tap.ok(code == 64 and "16777216 MiB exceed this" in said, "-m 16t", (code, said))


def resource_limits_count():
    if SANITIZED:  # a sanitizer needs all the address space
        return
    auto_fits_and_more_warns(["prlimit", "--data=%d" % (300 * MIB)], "ulimit -d", 100, 280)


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
tap.run([limit_beyond_the_machine_is_refused, signal_ends_preallocation, resource_limits_count])
