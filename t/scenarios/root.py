#!/usr/bin/python3
"""A node that root starts becomes the user of -u, and keeps nothing of root's rights."""

import os
import pwd
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from host import thread_states  # noqa: E402
from server import Server, exits, program_exists  # noqa: E402


def every_thread_drops_root():
    user = pwd.getpwnam("nobody")
    with Server("-u", user.pw_name, "-t", "2", user=False) as s:
        s.once(b"mn\r\n")  # all threads run
        for state in thread_states(s.pid):
            name = state["Name"]
            tap.is_(state["Uid"].split(), [str(user.pw_uid)] * 4, name + " is that user")
            tap.is_(state["Gid"].split(), [str(user.pw_gid)] * 4, name + " has that user's group")
            tap.is_(state["Groups"].split(), [], name + " has no other")
            tap.is_({int(state[c], 16) for c in ("CapInh", "CapPrm", "CapEff", "CapAmb")}, {0},
                    name + " has no capability")


def unknown_user_is_refused():
    code, said = exits("-l", "127.0.0.1", "-p", "-1", "-u", "no-such-user-here", user=False)
    tap.ok(code == 67 and "no-such-user-here" in said, "it ends with 67", (code, said))


if __name__ == "__main__":
    program_exists()
    if os.geteuid() != 0:
        tap.skip_all("this is not root")
    tap.run([every_thread_drops_root, unknown_user_is_refused])
