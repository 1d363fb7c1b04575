"""A file of users, and the requests with which they log in."""

import contextlib
import os
import shutil
import tempfile

from packets import packet

USERS = "bob:s3cret\nalice:hush\ndefault:magpie\n"
MEMCACHED = shutil.which("memcached")
NOOP = packet("noop", opaque=7)


def login(password=b"s3cret", user=b"bob"):
    """memcached's way to log in."""
    token = user + b" " + password
    return b"set x 0 0 %d\r\n%s\r\n" % (len(token), token)


def plain(message, op="sasl_auth", mechanism=b"PLAIN"):
    """SASL's."""
    return packet(op, mechanism, message, opaque=0x1234)


@contextlib.contextmanager
def user_file():
    """Yields a temporary folder, and the path of a file in it that has USERS."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
        os.chmod(folder, 0o755)
        users = os.path.join(folder, "users")
        with open(users, "w") as file:
            file.write(USERS)
        os.chmod(users, 0o600)
        yield folder, users
