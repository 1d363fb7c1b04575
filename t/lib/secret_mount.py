"""Runs a server with certificates, logins and settings that a test can replace."""

import os
import re
import tempfile
import time
from base64 import b64encode
from contextlib import closing
from http.client import HTTPSConnection
from pathlib import Path

import certs
import tap
from server import DEADLINE, Server, wait_until
from web import port_of


class Node(Server):
    """An unprivileged server with its files laid out as Kubernetes mounts a Secret."""

    def __init__(self):
        self.ca = certs.Authority()
        self.folder = Path(self.ca.dir)
        self.texts = {"users": "probe:pw\napp:first\n", "conf": "max_items = 100\n"}
        self.swap(**self.pair("first"))
        for name in self.texts:
            (self.folder / name).symlink_to("..data/" + name)
        self.users, self.conf, self.crt, self.key = (self.folder / name for name in self.texts)
        super().__init__(
            *(("-u", "daemon") if os.geteuid() == 0 else ()),
            *("-v", "-l", "notls:127.0.0.1", "-Z", "--http=127.0.0.1:0", "-Y", self.users),
            *("--config", self.conf, "--tls-cert", self.crt, "--tls-key", self.key),
            "--failed-logins=0",
            user=False,
            login=b"set a 0 0 8\r\nprobe pw\r\n",
        )

    def pair(self, name, **life):
        issued = self.ca.issue(name, **life)
        return {"crt": Path(issued.cert).read_text(), "key": Path(issued.key).read_text()}

    def swap(self, **texts):
        """Replaces all files at once."""
        self.texts.update(texts)
        version = Path(tempfile.mkdtemp(dir=self.folder))
        version.chmod(0o755)
        for name, text in self.texts.items():
            (version / name).write_text(text)
        (self.folder / "..next").symlink_to(version)
        (self.folder / "..next").replace(self.folder / "..data")

    def https(self):
        context = certs.context(self.ca)
        return closing(HTTPSConnection(self.host, port_of(self), context=context, timeout=DEADLINE))

    def subject(self):
        with self.https() as web:
            web.connect()
            return web.sock.getpeercert()["subject"][0][0][1]

    def not_loaded(self):
        with self.https() as web:
            web.request(
                "GET", "/metrics", headers={"Authorization": b"Basic " + b64encode(b"probe:pw")}
            )
            return int(re.search(rb"\nmagpie_files_not_loaded (\d)", web.getresponse().read())[1])

    def admits(self, password):
        with self.socket() as sock:
            sock.sendall(f"set a 0 0 {4 + len(password)}\r\napp {password}\r\n".encode())
            return sock.recv(100) == b"STORED\r\n"

    def expect(self, name, subject, password, max_items, not_loaded=0):
        """Waits until the server uses these."""

        def state():
            time.sleep(0.2)  # each round costs two TLS handshakes
            count = self.not_loaded()
            items = int(re.search(rb"max_items (\d+)", self.once(b"stats settings all\r\n"))[1])
            return self.subject(), self.admits(password), items, count

        want = (subject, True, max_items, not_loaded)
        tap.ok(wait_until(lambda: state() == want), name, (state(), self.stderr()))

    def expect_once(self, *texts):
        for text in texts:
            tap.ok(self.logs(text) and self.stderr().count(text) == 1, text, self.stderr())
