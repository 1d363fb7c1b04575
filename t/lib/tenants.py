"""Pools with tenants, and clients of all protocols that log in as one of them."""

import base64
import contextlib
import pathlib
import signal
import tempfile

import packets
import resp
import web
from logins import login, plain

# Only the keys of "bank" have the word "secret".
POOLS = """\
default users=rest
shop    prefix=shop: prefix=shop:secret:open: users=shop,both
bank    prefix=secret: prefix=shop:secret: users=bank,both
news    prefix=news: users=bank readers=shop,guest
"""
USERS = "shop", "bank", "both", "rest", "guest", "admin"
DENIED = b"CLIENT_ERROR access denied"


class Files:
    """A pools_file and an auth_file."""

    def __init__(self, folder):
        self.folder = pathlib.Path(folder)
        self.pools, self.users = self.folder / "pools", self.folder / "users"
        self.options = f"--pools-file={self.pools}", f"--auth-file={self.users}"
        self.settings = {"pools_file": str(self.pools), "auth_file": str(self.users),
                         "require_login": "no"}

    def change(self, text, *nodes):
        """Replaces the pools, and tells the nodes."""
        self.pools.write_text(text)
        for node in nodes:
            node.proc.send_signal(signal.SIGHUP)


@contextlib.contextmanager
def files(pools=POOLS):
    """Yields Files in which each of USERS has the password "pw"."""
    with tempfile.TemporaryDirectory() as folder:
        made = Files(folder)
        made.folder.chmod(0o777)
        made.change(pools)
        made.users.write_text("".join(name + ":pw\n" for name in USERS))
        yield made


class User:
    """Connects to a server under a name; None: without a login."""

    def __init__(self, server, name=None):
        self.server, self.index, self.name = server, server.index, name and name.encode()
        self.headers = {}
        if name:
            self.headers["Authorization"] = "Basic " + base64.b64encode(self.name + b":pw").decode()

    def conn(self):
        """Returns a connection of the text protocols."""
        conn = self.server.conn()
        assert not self.name or conn.ask(login(b"pw", self.name)) == b"STORED\r\n"
        return conn

    def say(self, request):
        """Returns all replies to a request of the text protocols."""
        with self.conn() as conn:
            conn.send(request)
            return conn.finish()

    def binary(self, request):
        """Returns the packets that answer a request."""
        first = plain(b"\0%s\0pw" % self.name) if self.name else packets.packet("noop")
        return packets.answers(self.server.once(first + request))[1:]

    def redis(self, *lines):
        """Sends commands at once, and returns the reply to each."""
        with resp.connect(resp.port_of(self.server)) as conn:
            assert not self.name or resp.ask(conn, b"AUTH", self.name, b"pw") == b"+OK\r\n"
            conn.send(b"".join(resp.encode(*line.split()) for line in lines))
            return [resp.answer(conn) for _ in lines]

    def http(self, method, path, body=None):
        """Returns the status and the body."""
        return web.ask(self.server, method, path, body, self.headers)[::2]
