"""A private network for tests that need an address other than loopback's."""

import contextlib
import ctypes
import os
import shutil
import subprocess

ADDRESS = "192.0.2.1"
CLONE_NEWNET = 0x40000000


@contextlib.contextmanager
def private_address():
    """Moves this thread, and the programs that it starts, into a network without a route out.

    Yields ADDRESS, which is local there, or None without root or iproute2.
    """
    libc = ctypes.CDLL(None, use_errno=True)
    with open("/proc/thread-self/ns/net", "rb") as former:
        if not shutil.which("ip") or libc.unshare(CLONE_NEWNET) != 0:
            yield None
            return
        try:
            subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
            subprocess.run(["ip", "address", "add", ADDRESS, "dev", "lo"], check=True)
            yield ADDRESS
        finally:
            if libc.setns(former.fileno(), CLONE_NEWNET) != 0:
                raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
