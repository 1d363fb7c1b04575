#!/usr/bin/python3
"""Changed certificates, logins and settings are loaded without a signal, unless incomplete."""

import os
import re
import signal
import sys
import tempfile
import time
from base64 import b64encode
from contextlib import closing
from http.client import HTTPSConnection
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import tap  # noqa: E402
from server import DEADLINE, OURS, REFERENCE, Server, program_exists, wait_until  # noqa: E402
from web import port_of  # noqa: E402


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


def swapped_secret_loads_only_what_changed():
    with Node() as s:
        s.once(b"config set max_items=7\r\n")
        s.swap(**s.pair("second"))
        s.expect("a new certificate keeps a live setting", "second", "first", 7)
        tap.ok(not re.search("users loaded|overridden", s.stderr()), "and other files", s.stderr())
        s.swap(users="probe:pw\napp:second", conf="max_items = 200")
        s.expect("replaced files need no final newline", "second", "second", 200)
        s.expect_once("certificates reloaded")


def unfinished_files_wait():
    with Node() as s:
        pair = s.pair("second")
        s.crt.write_text(pair["crt"])
        s.conf.write_text("max_items = 2")
        s.users.resolve().unlink()
        with s.users.open("w") as users:
            print("probe:pw", file=users, flush=True)
            s.expect("halves that parse change nothing", "first", "first", 100, not_loaded=3)
            print("app:second", file=users)
        with s.conf.open("a") as conf:
            conf.write("00\n")
        (s.folder / "next").write_text(pair["key"])
        (s.folder / "next").replace(s.key)
        s.expect("the finished files are loaded", "second", "second", 200)
        s.expect_once("still open", "lost its final newline", "keeping the previous certificates")


def bad_files_change_nothing():
    with Node() as s:
        good = dict(s.texts)
        s.swap(conf="", **s.pair("expired", days=-1))
        s.users.resolve().unlink()
        s.expect("empty, missing and expired", "first", "first", 100, not_loaded=3)
        s.expect_once("conf is empty", "users is missing", "it has expired")
        s.swap(**{**good, "conf": ""})
        s.expect("restored files end the alert", "first", "first", 100, not_loaded=1)
        s.proc.send_signal(signal.SIGHUP)
        s.expect("SIGHUP loads an empty file", "first", "first", 0)


def early_certificate_is_loaded_once_valid():
    with Node() as s:
        s.swap(users="app\n", conf="max_items = 5\nwrong\n", **s.pair("early", age=-5 / 86400))
        s.expect("invalid files do not hold it back", "early", "first", 100, not_loaded=2)
        s.expect_once("keeping the previous users", "nothing changed")


if __name__ == "__main__":
    program_exists()
    certs.program_exists()
    if REFERENCE:
        tap.skip_all(OURS)
    os.umask(0o022)
    tap.run(
        [
            swapped_secret_loads_only_what_changed,
            unfinished_files_wait,
            bad_files_change_nothing,
            early_certificate_is_loaded_once_valid,
        ]
    )
