#!/usr/bin/python3
"""What the process may do once it runs, and what others can learn from it."""

import os
import pwd
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from host import thread_states  # noqa: E402
from server import REFERENCE, SANITIZED, Server, program_exists  # noqa: E402

ROOT = os.geteuid() == 0
NOBODY = pwd.getpwnam("nobody")


def root_is_dropped():
    """Any other user is unchanged.  t/scenarios/root.py has the details."""
    with Server("-u", "nobody", user=False) as s:
        tap.is_(s.status("Uid"), NOBODY.pw_uid if ROOT else os.getuid(), "-u changes only root")


def system_calls_are_filtered():
    """No thread can gain rights, or call what a node does not need."""
    ours = next(thread_states(os.getpid()))  # a container has a filter of its own

    def filters(state):
        return int(state["Seccomp_filters"]) - int(ours["Seccomp_filters"])

    with Server("-v", "-t", "2") as s:
        s.logs(" serves, ")
        all_states = list(thread_states(s.pid))
        tap.ok(len(all_states) > 3, "there are threads")
        tap.is_({state["NoNewPrivs"] for state in all_states}, {"1"}, "no new privileges")
        if SANITIZED:  # such a build has no filter
            return
        tap.is_(set(map(filters, all_states)), {1}, "system calls are filtered", s.stderr())
        bypass = "Speculation_Store_Bypass"
        tap.is_({state.get(bypass) for state in all_states}, {ours.get(bypass)},
                "which does not slow the process down")
    with Server("-o", "no_drop_privileges") as s:
        tap.is_(set(map(filters, thread_states(s.pid))), {0}, "unless that is refused")


def looks_into(pid):
    """Whether another process of the same user may read the memory of this one.  It reads the
    environment, because Yama may reserve the rest for a parent."""
    child = os.fork()
    if child == 0:
        code = 2
        try:
            if ROOT:
                os.setgroups([])
                os.setgid(NOBODY.pw_gid)
                os.setuid(NOBODY.pw_uid)
            with open("/proc/%d/environ" % pid, "rb"):
                code = 0
        except PermissionError:
            code = 1
        finally:
            os._exit(code)
    code = os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])
    if code > 1:
        raise RuntimeError("neither yes nor no")
    return code == 0


def process_is_not_dumpable_by_default():
    """Its own user looks into it, and gets a core, only if core files are asked for."""
    user = ("-u", "nobody") if ROOT else ()
    with Server(*user, user=False) as s:
        tap.ok(not looks_into(s.pid), "no other process looks into it")
    with Server("-r", *user, user=False) as s:
        tap.ok(looks_into(s.pid), "with -r a debugger may")


def world_readable_token_warns():
    """A token in a world-readable file causes a warning."""
    with tempfile.NamedTemporaryFile("w") as file:
        file.write("http_token = hush\n")
        file.flush()
        for mode in (0o640, 0o644):
            os.chmod(file.name, mode)
            with Server("-v", "--config=" + file.name) as s:
                s.logs(" serves, ")
                tap.is_("is world-readable; run chmod 640" in s.stderr(),
                        mode == 0o644, "a token in a file of mode %o" % mode)


def main():
    """Every function of this file."""
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached's processes have other ways")
    tap.run((root_is_dropped, system_calls_are_filtered, process_is_not_dumpable_by_default,
             world_readable_token_warns))


main()
