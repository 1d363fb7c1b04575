"""Gives a program the limits of a container: it sees one of memory, or gets one of CPU."""

import contextlib
import os
import pathlib

MIB = 1 << 20


def container(folder, limit, used, high="max"):
    """A command that runs a program with a copy of a cgroup's files, in a mount namespace."""
    for name, text in (("memory.max", "%d\n" % (limit * MIB)), ("memory.high", "%s\n" % high),
                       ("memory.stat", "anon %d\n" % (used * MIB))):
        with open(os.path.join(folder, name), "w") as file:
            file.write(text)
    return ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /sys/fs/cgroup && exec "$@"',
            folder]


@contextlib.contextmanager
def cpu_quota(pid, percent):
    """Limits a process to a share of one core in each 100 ms. Needs root."""
    own = {name: line.split(":", 2)[2]
           for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines()
           for name in line.split(":")[1].split(",")}
    parent = pathlib.Path("/sys/fs/cgroup" + ("/cpu" + own["cpu"] if "cpu" in own else own[""]))
    group = parent / ("magpie-%d" % pid)
    group.mkdir()
    try:
        quota = group / ("cpu.cfs_quota_us" if "cpu" in own else "cpu.max")
        quota.write_text(str(1000 * percent))
        (group / "cgroup.procs").write_text(str(pid))
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            (parent / "cgroup.procs").write_text(str(pid))
        group.rmdir()
