#!/usr/bin/python3
"""Client libraries under TLS."""

import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import scripts  # noqa: E402
import tap  # noqa: E402
from server import REFERENCE, Server, program_exists  # noqa: E402

SCRIPT = os.path.join(os.path.dirname(os.path.abspath(__file__)), "clients", "tls.py")


def libraries():
    """They work with the node's authority, and refuse the node with another one."""
    ours, theirs = certs.Authority("Ours"), certs.Authority("Theirs")
    node = ours.issue("node.example")
    with Server("-Z", *(() if REFERENCE else ("--resp-port=-1",)), "-o",
                "ssl_chain_cert=%s,ssl_key=%s" % (node.cert, node.key)) as s:
        ports = {"pymemcache": s.port, "bmemcached": s.port}
        if not REFERENCE:
            ports["redis"] = s.ports["RESP INET"][0]
        for name, port in ports.items():
            report = []
            scripts.run(report, name, "its Debian package", "/usr/bin/python3", SCRIPT,
                        [name, ours.cert, theirs.cert, "127.0.0.1", port],
                        dict(os.environ, PYTHONDONTWRITEBYTECODE="1"))
            scripts.show(report)


if __name__ == "__main__":
    program_exists()
    certs.program_exists()
    tap.run((libraries,))
