#!/usr/bin/python3
"""Secrets stay out of sight, and files that only root can read cause a warning.  Needs root."""

import base64
import os
import pwd
import secrets
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from core import dumped  # noqa: E402
from server import SANITIZED, Server, program_exists, wait_until  # noqa: E402

ROOT = os.geteuid() == 0
NOBODY = pwd.getpwnam("nobody")


def root_only_file_warns_at_start():
    """A file that only root can read is complained of at the start, and not when it changes."""
    if not ROOT:
        tap.skip("files of root", "not root")
        return
    with tempfile.NamedTemporaryFile("w") as file:
        file.write("user:password\n")
        file.flush()
        for owner, want in ((0, True), (NOBODY.pw_uid, False)):
            os.chown(file.name, owner, -1)
            with Server("-v", "-u", "nobody", "--auth-file=" + file.name, user=False) as s:
                wait_until(lambda: " serves, " in s.stderr())
                tap.is_("cannot read " + file.name in s.stderr(), want,
                        "the log warns of files %s the user" % ("not for" if want else "of"))


def places(server):
    """Where others could read what a process was told: (name, text) each."""
    with server.conn() as c:
        yield "stats settings", repr(c.stats(b"settings")).encode()
    yield "the log", server.stderr().encode()
    for name in ("cmdline", "environ"):
        with open("/proc/%d/%s" % (server.pid, name), "rb") as text:
            yield name, text.read()
    if not SANITIZED:  # a sanitizer keeps what was freed
        yield from dumped(server.pid)


def hidden(name, secret, *args, env=None):
    """A node is told a secret, which has these forms: no other process learns it."""
    with Server("-vv", "--http=127.0.0.1:0", *args, env=env) as s:
        s.once(b"mn\r\n")
        tap.is_([place for place, text in places(s) if any(form in text for form in secret)], [],
                "nowhere to be read: " + name)


def secrets_do_not_leak():
    """A secret is not told, however it came: by "ps", the log, the statistics, or a core file."""
    if not ROOT:
        tap.skip("secrets stay secret", "only root may inspect other processes")
        return
    token = [b"hush" + secrets.token_hex(12).encode() for _ in range(4)]
    text = [one.decode() for one in token]
    key = secrets.token_bytes(32)
    with tempfile.NamedTemporaryFile("w") as file, tempfile.NamedTemporaryFile("wb") as ring:
        file.write("# %s\nhttp_token = %s\n" % ("x" * 9000, text[0]))
        file.flush()
        ring.write(base64.b64encode(key) + b"\n")
        ring.flush()
        hidden("a token of a file", token[:1], "--config=" + file.name)
        hidden("a token of a variable", token[1:2], env={"MAGPIE_HTTP_TOKEN": text[1]})
        hidden("a token of an argument", token[2:3], "--http_token=" + text[2])
        hidden("a token that is an argument", token[3:], "--http-token", text[3])
        hidden("a cluster's key", [key, base64.b64encode(key)], "--cluster", "--cluster_port=0",
               "--cluster_keys=" + ring.name)


if __name__ == "__main__":
    program_exists()
    tap.run((root_only_file_warns_at_start, secrets_do_not_leak))
