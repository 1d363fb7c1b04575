"""The certificates of the tests of TLS, and clients that use them."""

import os
import socket
import ssl

import certs
from server import DEADLINE, Conn

WORDS = tuple(filter(None, os.environ.get("TLS_WORDS", "").split(",")))  # for all servers
BLOCKS = "memcached shakes hands on the thread that accepts"


class World:
    """The certificates of all tests."""

    def __init__(self):
        self.ours, self.theirs = certs.Authority("Ours"), certs.Authority("Theirs")
        self.node = self.ours.issue("node.example")
        self.other = self.ours.issue("other.example")
        self.client = self.ours.issue("client.example")
        self.expired = self.ours.issue("late.example", days=-1)
        self.foreign = self.theirs.issue("client.example")

    def words(self, *more):
        """-o for a server that shows the node's certificate."""
        return ("-o", ",".join(("ssl_chain_cert=" + self.node.cert, "ssl_key=" + self.node.key)
                               + WORDS + more))


certs.program_exists()
WORLD = World()


def connect(server, shows=None, port=None, **how):
    """Returns a Conn under TLS. The server's certificate must be for 127.0.0.1 and from our CA."""
    context = certs.context(WORLD.ours, *(shows[:2] if shows else ()))
    for name, value in how.items():
        setattr(context, name, value)
    sock = socket.create_connection(("127.0.0.1", port or server.port), DEADLINE)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    try:
        return Conn(context.wrap_socket(sock, server_hostname="127.0.0.1"))
    except BaseException:
        sock.close()
        raise


def meets(server, shows=None, port=None, **how):
    """What comes of it: "in" or "out"."""
    try:
        with connect(server, shows, port, **how) as c:
            return "in" if c.ask(b"mn\r\n") == b"MN\r\n" else "out"
    except (ssl.SSLError, ConnectionError):
        return "out"
