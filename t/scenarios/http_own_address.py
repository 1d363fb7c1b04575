#!/usr/bin/python3
"""HTTP clients at an address of this machine other than loopback's. Needs a network namespace."""

import http.client
import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import certs  # noqa: E402
import tap  # noqa: E402
from netns import private_address  # noqa: E402
from server import DEADLINE, REFERENCE, Server, program_exists  # noqa: E402
from web import port_of, status  # noqa: E402


def at_home(*options):
    """A client that connects to the machine's own address counts as local, with or without TLS."""
    with private_address() as own:
        if own is None:
            tap.skip("a client at the machine's own address", "no network namespace")
            return
        with Server("-l", "127.0.0.1", "--http=0.0.0.0:0", *options) as s:
            kind = http.client.HTTPSConnection if options else http.client.HTTPConnection
            more = {"context": certs.context(None)} if options else {}
            conn = kind(own, port_of(s), timeout=DEADLINE, **more)
            tap.is_(status(s, "POST", "/cluster/drain", conn=conn), 409,
                    "a client at the node's own address may drain it, if there is a cluster")
            conn.close()


if __name__ == "__main__":
    program_exists()
    certs.program_exists()
    if REFERENCE:
        tap.skip_all("memcached has no HTTP")
    tap.guarded(at_home)
    tap.guarded(at_home, "-Z", "-o", "ssl_chain_cert=" + certs.Authority().issue("node-1").both)
    tap.done()
