"""A client of memcached's UDP protocol that sends one request at a time."""

import socket
import struct

from server import DEADLINE


class Udp:
    """A UDP client: one request at a time."""

    def __init__(self, port):
        self.sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.sock.settimeout(DEADLINE)
        self.sock.connect(("127.0.0.1", port))
        self.id = 0

    def send(self, body):
        """A request."""
        self.id += 1
        self.sock.send(struct.pack(">4H", self.id, 0, 1, 0) + body)

    def ask(self, body, end):
        """All datagrams until one that ends so, joined; their headers must be in order."""
        self.send(body)
        return self.until(end)

    def until(self, end):
        """The answer to the last request that was sent."""
        got = b""
        while not got.endswith(end):
            data = self.sock.recv(65536)
            if struct.unpack(">H", data[:2])[0] != self.id:
                raise ValueError("an answer to another request: %r" % data[:60])
            got += data[8:]
        return got
