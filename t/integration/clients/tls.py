#!/usr/bin/python3
"""Speaks TLS with one library of clients, named first, and then with a server that it must not
believe: its authority is another one.
"""

import importlib
import ssl
import sys

NAME, GOOD_CA, OTHER_CA, HOST, PORT = sys.argv[1:5] + [int(sys.argv[5])]
try:
    LIBRARY = importlib.import_module(NAME)
except ImportError:
    sys.exit(77)


def pymemcache(authority):
    """Text."""
    client = LIBRARY.Client((HOST, PORT), timeout=60,
                            tls_context=ssl.create_default_context(cafile=authority))
    client.set("pymemcache", "v" * 100000, noreply=False)
    return len(client.get("pymemcache"))


def bmemcached(authority):
    """The binary protocol; this client reports an untrusted server as down."""
    client = LIBRARY.Client("%s:%d" % (HOST, PORT),
                            tls_context=ssl.create_default_context(cafile=authority))
    client.set("bmemcached", "v" * 100000, compress_level=0)
    return len(client.get("bmemcached") or "")


def redis(authority):
    """Redis' protocol."""
    client = LIBRARY.Redis(HOST, PORT, ssl=True, ssl_ca_certs=authority)
    client.set("redis", "v" * 100000)
    return len(client.get("redis"))


def main():
    """With both."""
    for authority, want in ((GOOD_CA, 100000), (OTHER_CA, 0)):
        try:
            got = globals()[NAME](authority)
        except Exception as error:  # each library has its own
            got = 0
            print("# %s" % (error,))
        print("%sok %s - got %r" % ("" if got == want else "not ",
                                    "its authority" if want else "another authority", got))


if __name__ == "__main__":
    main()
