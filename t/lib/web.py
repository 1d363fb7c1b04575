"""Requests to a node's HTTP port."""

import contextlib
import http.client
import json
import socket
import threading

from server import DEADLINE, wait_until


def port_of(node):
    """Where a node serves HTTP."""
    return node.ports["HTTP"][0]


def ask(node, method, path, body=None, headers=None, conn=None):
    """Status, headers and body of one request: an object if the body is JSON, else bytes."""
    own = conn or http.client.HTTPConnection("127.0.0.1", port_of(node), timeout=DEADLINE)
    if isinstance(body, dict):
        body = json.dumps(body)
    own.request(method, path, body, headers or {})
    answer = own.getresponse()
    data = answer.read()
    if not conn:
        own.close()
    if answer.getheader("Content-Type") == "application/json" and data:
        data = json.loads(data)
    return answer.status, answer, data


def status(*args, **more):
    """The status alone."""
    return ask(*args, **more)[0]


class Stream:
    """One that is shown events; they are read in a thread of their own."""

    def __init__(self, node, path, headers=None):
        self.conn = http.client.HTTPConnection("127.0.0.1", port_of(node), timeout=DEADLINE)
        self.conn.request("GET", path, headers=headers or {})
        self.answer = self.conn.getresponse()
        self.events = []
        self.ended = threading.Event()
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        name = None
        with contextlib.suppress(Exception):
            while True:
                line = self.answer.readline().decode()
                if not line:
                    break
                if line.startswith("event: "):
                    name = line[7:-1]
                elif line.startswith("data: "):
                    self.events.append((name, json.loads(line[6:])))
        self.ended.set()

    def has(self, name, **members):
        """Waits for an event with these members."""
        return wait_until(lambda: any(
            n == name and all(data.get(k) == v for k, v in members.items())
            for n, data in list(self.events)))

    def close(self):
        """Goes away."""
        with contextlib.suppress(OSError):
            self.conn.sock.shutdown(socket.SHUT_RDWR)
        self.answer.close()
        self.conn.close()
