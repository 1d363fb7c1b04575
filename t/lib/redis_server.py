"""Starts a redis-server on a free loopback port, for what is measured or checked beside it."""

import os
import shutil
import socket
import subprocess
import tempfile

import cluster
import server

PROGRAM = shutil.which(os.environ.get("REDIS", "redis-server"))


class Redis:
    """One process with the options given, else without a file of its own.

    folder holds its data and is the caller's; without one, the server has one until it ends.
    """

    def __init__(self, *options, folder=None, program=PROGRAM):
        self.port, = cluster.free_ports(1)
        self.own = None if folder else tempfile.mkdtemp(prefix="magpie-t-")
        command = [program, "--port", self.port, "--bind", "127.0.0.1", "--dir", folder or self.own,
                   "--save", "", "--daemonize", "no", *options]
        self.proc = subprocess.Popen(
            [str(word) for word in command], stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
            preexec_fn=server._die_with_parent)
        self.pid = self.proc.pid
        if not server.wait_until(self.answers):
            self.stop()
            raise server.NotStarted("%s does not answer" % " ".join(map(str, command)))

    def ask(self, *words):
        """Sends a command; the first line of what it says."""
        sock = socket.create_connection(("127.0.0.1", self.port), server.DEADLINE)
        with server.Conn(sock) as conn:
            return conn.ask(" ".join(words).encode() + b"\r\n")

    def info(self, section):
        """What it says of itself."""
        with server.Conn(socket.create_connection(("127.0.0.1", self.port))) as conn:
            return conn.exact(int(conn.ask(b"INFO %s\r\n" % section.encode())[1:]))

    def answers(self):
        """True if it serves."""
        try:
            return self.ask("PING") == b"+PONG\r\n"
        except OSError:
            return False

    def stop(self):
        """Ends it."""
        self.proc.terminate()
        self.proc.wait()
        if self.own:
            shutil.rmtree(self.own, ignore_errors=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()
