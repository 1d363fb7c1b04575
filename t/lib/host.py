"""Asks the kernel about processes and the network, without other programs."""

import contextlib
import glob
import os
import socket


def _stat(pid):
    """Returns the fields of /proc/PID/stat that follow the name."""
    with open("/proc/%d/stat" % pid) as line:
        return line.read().rpartition(")")[2].split()


def has_ended(pid):
    """True also for a zombie: the first process of a container may never reap an orphan."""
    try:
        return _stat(pid)[0] == "Z"
    except (FileNotFoundError, ProcessLookupError):
        return True


def children(parent):
    """Returns {pid: arguments} for the child processes, in the order of their start."""
    found = []
    for path in glob.glob("/proc/[0-9]*"):
        pid = int(path.rpartition("/")[2])
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            fields = _stat(pid)
            if int(fields[1]) == parent:
                with open(path + "/cmdline", "rb") as words:
                    found.append((int(fields[19]), pid, words.read().split(b"\0")))
    return {pid: words for _, pid, words in sorted(found)}


def has_ipv6():
    """True if loopback has the address ::1."""
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


def thread_states(pid):
    """/proc's status of every thread, a dict each."""
    for task in os.listdir("/proc/%d/task" % pid):
        with open("/proc/%d/task/%s/status" % (pid, task)) as lines:
            yield dict(line.rstrip("\n").split(":\t", 1) for line in lines if ":\t" in line)
