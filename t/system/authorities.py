#!/usr/bin/python3
"""Certificates are trusted exactly as the CA file says, with its revocation lists."""

import base64
import os
import pathlib
import signal
import socket
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import keyrings  # noqa: E402
import tap  # noqa: E402
from cluster import CTL, free_ports  # noqa: E402
from server import DEADLINE, NotStarted, Server, program_exists, wait_until  # noqa: E402

program_exists()
certs.program_exists()
ROOT = certs.Authority("root", 30)
OURS, SIBLING = (certs.Authority(name, 30, parent=ROOT) for name in ("ours", "sibling"))
TEAM = certs.Authority("team", 30, parent=OURS)
ENDED = certs.Authority("ended", -1, 9, ROOT)


def write(name, *parts):
    path = pathlib.Path(keyrings.path(name))
    path.write_bytes(b"".join(pathlib.Path(one).read_bytes() for one in parts))
    return str(path)


def part(name, content):
    pathlib.Path(keyrings.path(name)).write_bytes(content)
    return keyrings.path(name)


def issue(name, *chain):
    """A file with key, certificate and the whole chain."""
    own = chain[0].issue(name, ("127.0.0.1", "magpie"))
    return write(name, own.both, *(authority.cert for authority in chain))


SHOWN = {
    "ours": issue("ours", OURS, ROOT),
    "fired": issue("fired", OURS, ROOT),
    "team": issue("team", TEAM, OURS),
    "sibling": issue("sibling", SIBLING, ROOT),
    "ended": issue("ended", ENDED),
}
FIRED, OUTDATED = OURS.revoke(SHOWN["fired"]), OURS.revoke(days=-1)
NO_OURS = ROOT.revoke(OURS.cert)
LINES = pathlib.Path(FIRED).read_bytes().splitlines(keepends=True)
BARE = b"".join(LINES[1:-1])
DAMAGED = {
    "a list in DER": base64.b64decode(BARE),
    "a list in bare base64": BARE,
    "a list without its start": b"".join(LINES[2:]),
    "a list that ends in its first line": LINES[0][:15],
}
TEXT = part("text", "# -----BEGIN\nMICROSEC Főtanúsítvány\r\n====\n\tSerial: 0a:1b\n".encode())
# The CA file, the certificates that it admits, and the findings.
ROWS = (
    ("a root", [ROOT.cert], "ours fired team sibling", ""),
    ("an intermediate", [OURS.cert], "ours fired team", ""),
    ("a lower one", [TEAM.cert, ENDED.cert], "team", ""),
    ("a list for one of two CAs", [OURS.cert, SIBLING.cert, FIRED], "ours team sibling", ""),
    ("a list of a CA that clients show", [ROOT.cert, FIRED], "ours team sibling", ""),
    ("an outdated list", [OURS.cert, OUTDATED], "ours team", "crl_outdated"),
    ("a revoked intermediate", [ROOT.cert, NO_OURS], "sibling", ""),
    ("one that the file has", [TEAM.cert, OURS.cert, SIBLING.cert, NO_OURS], "sibling", ""),
    ("a stray key", [SIBLING.cert, SIBLING.key], "sibling", "ca_block_ignored"),
    ("text between blocks", [TEXT, OURS.cert, TEXT, FIRED, TEXT], "ours team", ""),
    *(
        (name, [ca.cert, part(name, content)], admitted, "ca_block_ignored")
        for (name, content), (ca, admitted) in zip(  # each row differs from the one before
            DAMAGED.items(), 2 * [(SIBLING, "sibling"), (TEAM, "team")]
        )
    ),
)


def asks(port, shown, request, session=None, context=None):
    """Returns the answer and the session, or two None."""
    context = context or certs.context(None, shown)
    try:
        with context.wrap_socket(socket.socket(), session=session) as sock:
            sock.settimeout(DEADLINE)
            sock.connect(("127.0.0.1", port))
            sock.sendall(request)
            return sock.recv(100) or None, sock.session
    except OSError:
        return None, None


def server_admits_what_tls_ca_says_after_each_reload():
    port, ca = free_ports(1)[0], write("ca", ROOT.cert)
    options = "-l", f"127.0.0.1,mtls:127.0.0.1:{port}", "--http=mtls:127.0.0.1:0", "-t1"
    with Server(*options, f"--tls-cert={SHOWN['sibling']}", f"--tls-ca={ca}") as s:
        context = certs.context(None, SHOWN["fired"])
        session = asks(port, None, b"version\r\n", context=context)[1]

        def seen():
            ways = (port, b"version\r\n"), (s.ports["HTTP"][0], b"GET /health HTTP/1.0\r\n\r\n")
            said = s.once(b"stats findings\r\n").decode()
            return [
                *(" ".join(n for n in SHOWN if asks(to, SHOWN[n], what)[0]) for to, what in ways),
                " ".join(name for name in ("crl_outdated", "ca_block_ignored") if name in said),
            ]

        for name, parts, admitted, findings in ROWS:
            write("ca", *parts)
            s.proc.send_signal(signal.SIGHUP)
            wanted = [admitted, admitted, findings]
            wait_until(lambda wanted=wanted: seen() == wanted, 10)
            tap.is_(seen(), wanted, name)
        tap.is_(asks(port, None, b"version\r\n", session, context)[0], None, "no session resumes")


def magpiectl_trusts_what_its_ca_says():
    with Server("-Z", f"--tls-cert={SHOWN['fired']}", "-t1") as s:
        for name, parts, admitted, findings in ROWS:
            words = "-s", f"127.0.0.1:{s.port}", "--tls", "--ca", write("ca", *parts), "version"
            done = subprocess.run([CTL, *words], capture_output=True, text=True, check=False)
            got = done.returncode == 0, "warning: --ca" in done.stderr
            tap.is_(got, ("fired" in admitted, bool(findings)), name)


def node_starts_only_if_peer_ca_admits_it():
    """It tries a handshake with itself."""
    keyrings.ctl("keys", "new", keys := keyrings.path("keys"))
    options = "--cluster=yes", f"--cluster-port={free_ports(1)[0]}", f"--cluster-keys={keys}"
    for name, parts, admitted, _ in ROWS:
        try:
            with Server(*options, "--peer-cert", SHOWN["fired"], "--peer-ca", write("ca", *parts)):
                starts = True
        except NotStarted:
            starts = False
        tap.is_(starts, "fired" in admitted, name)


tap.run(
    [
        server_admits_what_tls_ca_says_after_each_reload,
        magpiectl_trusts_what_its_ca_says,
        node_starts_only_if_peer_ca_admits_it,
    ]
)
