"""Three nodes and a gateway, each with its own users, pools and configuration; and a probe of the
rights that a login has there."""

import contextlib
import pathlib
import signal
import tempfile

from cluster import Cluster, poll
from logins import login
from server import Conn

GATEWAY = 3
KEYS = b"shop:k", b"shop:secret:k", b"blog:k", b"wiki:k", b"other"
ALL = frozenset([*((verb, key) for verb in "rw" for key in KEYS), ("admin", b"")])


def users(*names):
    return "".join(f"{name}:pw\n" for name in names)


def writes(*keys):
    return {(verb, key) for verb in "rw" for key in keys}


def connect(server, name):
    """Returns a connection that has logged in, or None."""
    conn = Conn(server.socket())
    if conn.ask(login(b"pw", name.encode())) == b"STORED\r\n":
        return conn
    conn.close()
    return None


def rights_of(conn):
    """Returns what the connection can do.  It can read only keys that exist."""
    found = set()
    if conn is None:
        return found
    with contextlib.suppress(ConnectionError, EOFError):
        for key in KEYS:
            for verb, request in ("w", b"ms %s 1\r\nx\r\n"), ("r", b"mg %s\r\n"):
                if conn.ask(request % key) == b"HD\r\n":
                    found.add((verb, key))
        if conn.ask(b"verbosity 0\r\n") == b"OK\r\n":
            found.add(("admin", b""))
    return found


def rights(server, name):
    conn = connect(server, name)
    with conn or contextlib.nullcontext():
        return rights_of(conn)


class Site(contextlib.ExitStack):
    """The login root is in all files.  Like those of the chart, the gateway has no pools_file."""

    def __init__(self, users, pools, conf="", disks=False, count=3):
        super().__init__()
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.gateway = self.cluster = None
        self.places = [*range(count), GATEWAY]
        self.write(users=users, pools=pools, conf=conf)
        files = {name: f"{self.folder}/{name}%d" for name in ("users", "pools", "conf", "data")}
        self.cluster = self.enter_context(Cluster(
            count, "-t", "1", auth_file=files["users"], pools_file=files["pools"],
            config=files["conf"], data_dir=files["data"] if disks else None, failed_logins=0,
            login=login(b"pw", b"root")))
        self.callback(lambda: self.gateway and self.kill(GATEWAY))
        self.start(GATEWAY)
        assert self.has("root", ALL)

    def server(self, index):
        return self.gateway if index == GATEWAY else self.cluster and self.cluster.nodes[index]

    def running(self):
        return [index for index in self.places if self.server(index)]

    def write(self, *places, **files):
        """Replaces files at these places, or at all, and tells their processes."""
        for index in places or self.places:
            for name, text in files.items():
                (self.folder / "next").write_text(text)
                (self.folder / "next").chmod(0o600)
                (self.folder / "next").rename(self.folder / f"{name}{index}")
            if self.server(index):
                self.server(index).proc.send_signal(signal.SIGHUP)

    def start(self, index):
        if index != GATEWAY:
            self.cluster.restart(index)
            return
        self.gateway = self.cluster.gateway(
            f"--auth-file={self.folder}/users{index}", f"--config={self.folder}/conf{index}",
            "--failed-logins=0", login=login(b"pw", b"root"))

    def kill(self, index):
        if index != GATEWAY:
            self.cluster.kill(index)
            return
        with self.gateway:
            self.gateway = None

    def seen(self, name, *places):
        """Returns the login's rights at each of these places, or at all that run."""
        servers = [self.server(index) for index in places or self.running()]
        rights(servers[0], "root")  # stores the keys
        return [rights(server, name) for server in servers]

    def has(self, name, wanted, *places):
        """Waits until it has exactly these rights there."""
        return poll(lambda: all(found == wanted for found in self.seen(name, *places)))
