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
from server import (DEADLINE, PROGRAM, NotStarted, Server, exits, program_exists,  # noqa: E402
                    wait_until)

MIB = 1 << 20


def container(folder, limit, used):
    """A command that runs a program with a copy of a cgroup's files, in a mount namespace."""
    for name, text in (("memory.max", "%d\n" % (limit * MIB)),
                       ("memory.stat", "anon %d\n" % (used * MIB))):
        with open(os.path.join(folder, name), "w") as file:
            file.write(text)
    return ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /sys/fs/cgroup && exec "$@"',
            folder]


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
tap.run([limit_beyond_the_machine_is_refused, container_limit_counts, signal_ends_preallocation])
