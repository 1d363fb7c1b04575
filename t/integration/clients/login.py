#!/usr/bin/python3
"""Logs in with one library of clients, named first: with the password and without."""

import importlib
import sys

NAME, HOST, PORT = sys.argv[1], sys.argv[2], int(sys.argv[3])
try:
    LIBRARY = importlib.import_module(NAME)
except ImportError:
    sys.exit(77)


def pylibmc(password):
    """libmemcached: SASL."""
    client = LIBRARY.Client(["%s:%d" % (HOST, PORT)], binary=True, username="bob",
                            password=password)
    return client.set("pylibmc", "v") and client.get("pylibmc")


def bmemcached(password):
    """SASL; it takes a refusal for a server that is down."""
    client = LIBRARY.Client("%s:%d" % (HOST, PORT), "bob", password)
    return client.set("bmemcached", "v") and client.get("bmemcached")


def pymemcache(password):
    """Text; the first set is the login."""
    client = LIBRARY.Client((HOST, PORT))
    client.set("login", "bob " + password, noreply=False)
    client.set("pymemcache", "v", noreply=False)
    return client.get("pymemcache").decode()


def redis(password):
    """AUTH."""
    client = LIBRARY.Redis(HOST, PORT, username="bob", password=password)
    client.set("redis", "v")
    return client.get("redis").decode()


def main():
    """With both."""
    for password, want in (("s3cret", "v"), ("wrong", None)):
        try:
            got = globals()[NAME](password)
        except Exception as error:  # each library has its own
            got = None
            print("# %s: %r" % (password, error))
        good = got == want if want else not got
        print("%sok %s - got %r" % ("" if good else "not ", "the right password" if want
                                    else "a wrong one", got))


if __name__ == "__main__":
    main()
