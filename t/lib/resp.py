"""Redis' protocol from a client's side: commands to bytes, and answers as the bytes they are."""

import socket

from server import DEADLINE, Conn

PORT = "--resp-port=-1"


def encode(*words):
    """A command as Redis' libraries send it."""
    parts = [b"*%d\r\n" % len(words)]
    for word in words:
        word = word if isinstance(word, bytes) else str(word).encode()
        parts.append(b"$%d\r\n%s\r\n" % (len(word), word))
    return b"".join(parts)


def answer(conn):
    """One whole answer, raw; cut short if the connection ends."""
    line = conn.line()
    kind, rest = line[:1], line[1:-2]
    if kind in b"$=" and line and rest != b"-1":
        return line + conn.exact(int(rest) + 2)
    if kind in b"*~%" and line and rest != b"-1":
        count = int(rest) * (2 if kind == b"%" else 1)
        return line + b"".join(answer(conn) for _ in range(count))
    return line


def ask(conn, *words):
    """The raw answer to one command."""
    conn.send(encode(*words))
    return answer(conn)


def port_of(server):
    """Where a server of ours listens to clients of Redis."""
    return server.ports["RESP INET"][0]


def connect(port):
    """A connection to a port of this machine."""
    sock = socket.create_connection(("127.0.0.1", port), DEADLINE)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return Conn(sock)


def said(port, data):
    """Everything that is answered to data until the connection ends."""
    with connect(port) as conn:
        try:
            conn.send(data)
        except OSError:
            pass  # it has heard enough
        return conn.finish()
