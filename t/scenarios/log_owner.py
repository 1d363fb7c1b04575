#!/usr/bin/python3
"""A node that gives up root opens its log file as the other user. Needs root."""

import os
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from server import exits, program_exists  # noqa: E402


def belongs_to_its_user():
    """A user that can write the log's folder must not make root open another file there."""
    if os.geteuid() != 0:
        tap.skip("a link to a file of root", "this is not root")
        return
    with tempfile.TemporaryDirectory() as place:
        other = os.path.join(place, "of-root")
        open(other, "w").close()
        os.chmod(other, 0o600)
        os.symlink(other, os.path.join(place, "log"))
        os.chmod(place, 0o777)
        code, text = exits("-u", "nobody", "--log-file=" + os.path.join(place, "log"), user=False)
        tap.ok(code != 0 and "Permission denied" in text, "a link to a file of root", (code, text))
        tap.is_(os.stat(other).st_uid, 0, "it stays root's")


if __name__ == "__main__":
    program_exists()
    tap.run([belongs_to_its_user])
