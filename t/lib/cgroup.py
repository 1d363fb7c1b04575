"""Shows a program the memory limit of a container."""

import os

MIB = 1 << 20


def container(folder, limit, used, high="max"):
    """A command that runs a program with a copy of a cgroup's files, in a mount namespace."""
    for name, text in (("memory.max", "%d\n" % (limit * MIB)), ("memory.high", "%s\n" % high),
                       ("memory.stat", "anon %d\n" % (used * MIB))):
        with open(os.path.join(folder, name), "w") as file:
            file.write(text)
    return ["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /sys/fs/cgroup && exec "$@"',
            folder]
