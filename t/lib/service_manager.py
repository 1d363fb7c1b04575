"""Starts and stops the server as systemd does, with inherited sockets."""

import os
import signal

from server import PROGRAM


def start(sockets, environment, pid_is_right=True, options=()):
    """Starts the server with these sockets from descriptor 3 on; returns its pid."""
    pid = os.fork()
    if pid:
        return pid
    try:
        spare = [os.dup(os.dup2(s.fileno(), 100 + i)) for i, s in enumerate(sockets)]
        for i, fd in enumerate(spare):
            os.dup2(fd, 3 + i, inheritable=True)
        os.closerange(3 + len(sockets), 200)
        env = dict(os.environ, MAGPIE_HTTP="no", LISTEN_FDS=str(len(sockets)), **environment)
        env["LISTEN_PID"] = str(os.getpid() if pid_is_right else os.getpid() + 1)
        null = os.open(os.devnull, os.O_RDWR)
        os.dup2(null, 2, inheritable=True)
        user = ["-u", "root"] if os.geteuid() == 0 else []
        os.execve(PROGRAM, [PROGRAM, "-l", "127.0.0.1", "-p", "-1"] + user + list(options), env)
    finally:
        os._exit(127)


def end(pid):
    """Stops it; returns the exit code."""
    os.kill(pid, signal.SIGTERM)
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
