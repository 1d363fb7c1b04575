"""Runs magpie-bench, and provides a server with a flaw for it."""

import json
import os
import socket
import subprocess
import tempfile
import threading
import time

from server import DEADLINE, wait_until

BENCH = os.path.abspath(os.environ.get("MAGPIEBENCH", "./magpie-bench"))
USAGE = 2
# A count of requests, because a busy machine may answer none in a short time.
QUICK = ("--requests", "1000", "--connections", "5")


def bench(port, *words):
    """Exit code, standard output, standard error."""
    done = subprocess.run((BENCH, "-s", "127.0.0.1:%d" % port) + words, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=DEADLINE)
    return done.returncode, done.stdout.decode(), done.stderr.decode()


def start(port, *words):
    """A run that goes on beside the test."""
    return subprocess.Popen((BENCH, "-s", "127.0.0.1:%d" % port) + words, stdin=subprocess.DEVNULL,
                            stdout=subprocess.PIPE, stderr=subprocess.PIPE)


def figures(port, *words):
    """What a run that must succeed prints as JSON."""
    code, out, err = bench(port, "--output", "json", *words)
    if code != 0:
        raise AssertionError("exit %d: %s %s" % (code, out, err))
    return json.loads(out)


class Liar:
    """A server of the text protocol with one flaw."""

    def __init__(self, flaw=None):
        self.flaw = flaw
        self.items = {}
        self.seen = 0
        self.idle = set()  # sockets that have sent nothing
        self.lock = threading.Lock()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            try:
                sock, _ = self.listener.accept()
            except OSError:
                return
            threading.Thread(target=self.serve, args=(sock,), daemon=True).start()

    def serve(self, sock):
        with sock, sock.makefile("rwb") as stream:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            try:
                if self.flaw == "takes no connection":
                    sock.sendall(b"ERROR Too many open connections\r\n")
                if self.flaw in ("takes no connection", "hangs up"):
                    return
                self.idle.add(sock)
                for line in stream:
                    self.idle.discard(sock)
                    answer = self.answer(line.split(), stream)
                    if answer is None:
                        return
                    stream.write(answer)
                    stream.flush()
            except OSError:
                pass

    def answer(self, words, stream):
        """To one command; None: closes the connection."""
        with self.lock:
            self.seen += 1
            if (self.flaw, self.seen) in (("pauses", 100), ("begins late", 1)):
                time.sleep(0.5)  # this is the fault, not a wait for something
            if (self.flaw, self.seen) == ("closes idle connections", 1):
                wait_until(lambda: len(self.idle) == 3)
                for sock in list(self.idle):
                    sock.shutdown(socket.SHUT_RDWR)
            if self.flaw == "is silent":
                return b""
            if self.flaw == "closes" and self.seen == 300:
                return None
            if words[0] == b"set":
                value = stream.read(int(words[4]) + 2)[:-2]
                if self.flaw == "is full" and self.seen % 2:
                    return b"SERVER_ERROR out of memory storing object\r\n"
                self.items[words[1]] = (int(words[2]), value)
                return b"STORED\r\n"
            if words[0] == b"incr":
                return self.increment(words[1])
            return b"".join(map(self.fetch, words[1:])) + b"END\r\n"

    def increment(self, key):
        n = int(self.items[key][1]) + 1
        if self.flaw != "loses increments" or self.seen % 10:
            self.items[key] = (0, b"%d" % n)
        if self.flaw == "increments twice" and self.seen % 10 == 0:
            self.items[key] = (0, b"%d" % (n + 1))
        return b"%d\r\n" % n

    def fetch(self, key):
        if key not in self.items:
            return b""
        flags, value = self.items[key]
        if self.seen % 10 == 0:
            if self.flaw == "wrong bytes":
                value = value[:-1] + bytes([value[-1] ^ 1])
            elif self.flaw == "wrong length":
                value = value[:-1]
            elif self.flaw == "wrong flags":
                flags += 1
            elif self.flaw == "a key that was not requested":
                key += b"x"
            elif self.flaw == "value of another key":
                flags, value = self.items[min(self.items)]
            elif self.flaw == "no line end after a value":
                return b"VALUE %s %d %d\r\n%sxx" % (key, flags, len(value), value)
            elif self.flaw == "unexpected answer":
                return b"STORED\r\n"
        return b"VALUE %s %d %d\r\n%s\r\n" % (key, flags, len(value), value)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.listener.close()


class Trace:
    """A file with these lines."""

    def __init__(self, *lines):
        with tempfile.NamedTemporaryFile("w", suffix=".csv", delete=False) as f:
            f.write("".join(line + "\n" for line in lines))
        self.path = f.name

    def __enter__(self):
        return self.path

    def __exit__(self, *_):
        os.unlink(self.path)
