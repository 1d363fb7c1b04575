#!/usr/bin/python3
"""What the process may do once it runs, and what others can learn from it."""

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
from server import REFERENCE, SANITIZED, Server, program_exists, wait_until  # noqa: E402

ROOT = os.geteuid() == 0
NOBODY = pwd.getpwnam("nobody")


def states(pid):
    """/proc's status of every thread, a dict each."""
    for task in os.listdir("/proc/%d/task" % pid):
        with open("/proc/%d/task/%s/status" % (pid, task)) as lines:
            yield dict(line.rstrip("\n").split(":\t", 1) for line in lines if ":\t" in line)


def root_is_dropped():
    """Root is given up, with all that came with it."""
    if not ROOT:
        tap.skip("root is given up", "not root")
        return
    with Server("-u", "nobody", "-t", "2", user=False) as s:
        s.once(b"mn\r\n")  # all threads run
        for state in states(s.pid):
            name = state["Name"]
            tap.is_(state["Uid"].split(), [str(NOBODY.pw_uid)] * 4, "%s is nobody" % name)
            tap.is_(state["Gid"].split(), [str(NOBODY.pw_gid)] * 4,
                    "%s has that user's group" % name)
            tap.is_(state["Groups"].split(), [], "%s has no other" % name)
            tap.is_({int(state[c], 16) for c in ("CapInh", "CapPrm", "CapEff", "CapAmb")}, {0},
                    "%s has no capability" % name)


def system_calls_are_filtered():
    """No thread can gain rights, or call what a node does not need."""
    with Server("-v", "-t", "2") as s:
        s.once(b"mn\r\n")
        all_states = list(states(s.pid))
        tap.is_({state["NoNewPrivs"] for state in all_states}, {"1"}, "no new privileges")
        if "cannot be filtered" in s.stderr():
            tap.skip("system calls are filtered", "not in this build")
            return
        tap.ok(len(all_states) > 3, "there are threads")
        tap.is_({state["Seccomp"] for state in all_states}, {"2"}, "system calls are filtered")
        tap.is_({state.get("Speculation_Store_Bypass") for state in all_states} &
                {"thread force mitigated", "thread mitigated"}, set(),
                "which does not slow the process down")
    with Server("-o", "no_drop_privileges") as s:
        tap.is_({state["Seccomp"] for state in states(s.pid)}, {"0"}, "unless that is refused")


def looks_into(pid):
    """Whether another process of the same user may read the memory of this one."""
    child = os.fork()
    if child == 0:
        code = 2
        try:
            if ROOT:
                os.setgroups([])
                os.setgid(NOBODY.pw_gid)
                os.setuid(NOBODY.pw_uid)
            with open("/proc/%d/mem" % pid, "rb"):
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


def world_readable_token_warns():
    """A token in a world-readable file causes a warning."""
    with tempfile.NamedTemporaryFile("w") as file:
        file.write("http_token = hush\n")
        file.flush()
        for mode in (0o640, 0o644):
            os.chmod(file.name, mode)
            with Server("--config=" + file.name) as s:
                tap.is_("is world-readable; run chmod 640" in s.stderr(),
                        mode == 0o644, "a token in a file of mode %o" % mode)


def main():
    """Every function of this file."""
    program_exists()
    if REFERENCE:
        tap.skip_all("memcached's processes have other ways")
    tap.run((root_is_dropped, system_calls_are_filtered, process_is_not_dumpable_by_default,
             root_only_file_warns_at_start, secrets_do_not_leak, world_readable_token_warns))


main()
