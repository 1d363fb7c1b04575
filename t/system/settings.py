#!/usr/bin/python3
"""Every setting is wherever an operator looks for it: a node that runs, --help, the manuals, and a
file that is checked."""

import os
import re
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
TOP = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
sys.path.insert(0, os.path.join(TOP, "t", "lib"))

import tap  # noqa: E402
from server import PROGRAM, Server  # noqa: E402

CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))
# New name: released name, and a value that is not the default.
RENAMED = {"remove_dead_after": ("auto_forget", "7m"),
           "rereplicate_after": ("replace_after", "9s"),
           "resync_rate": ("copy_rate", "3m")}


def says(*args):
    """What a program prints; its exit code as well."""
    done = subprocess.run(args, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60,
                          check=False)
    return done.returncode, done.stdout.decode()


def manuals(names):
    """Those that were made: they need scdoc."""
    for page, form in (("magpied.1", "--%s"), ("magpie.conf.5", "%s")):
        path = os.path.join(os.path.dirname(PROGRAM), "doc", page)
        if not os.path.exists(path):
            tap.skip(page, "not made: no scdoc")
            continue
        with open(path) as file:
            text = file.read().replace("\\", "")
        missing = [name for name in names if
                   form % (name.replace("_", "-") if "-" in form else name) not in text]
        tap.is_(missing, [], page)


def both_names_set_a_renamed_setting():
    """From every source; "stats settings all" shows the value under both names."""
    old = dict(RENAMED.values())
    new = {name: value for name, (_, value) in RENAMED.items()}
    both = {**old, **new}
    for kind, given in (("old", old.items()), ("new", new.items())):
        with tempfile.NamedTemporaryFile("w", suffix=".conf") as file:
            file.writelines("%s = %s\n" % pair for pair in given)
            file.flush()
            for source, args, env in (
                    ("a file", ["--config", file.name], {}),
                    ("the environment", [], {"MAGPIE_" + k.upper(): v for k, v in given}),
                    ("--x_y", ["--%s=%s" % pair for pair in given], {}),
                    ("--x-y, over the environment",
                     ["--%s=%s" % (k.replace("_", "-"), v) for k, v in given],
                     {"MAGPIE_" + k.upper(): "5m" for k in both})):
                with Server(*args, env=env) as server, server.conn() as conn:
                    shown = conn.stats(b"settings all")
                tap.is_({k: shown.get(k) for k in both}, both, "%s names in %s" % (kind, source))


def main():
    """The names of a running node, looked for everywhere else."""
    with Server("--http-token=hush") as server, server.conn() as conn:
        shown = conn.stats(b"settings all")
    names = sorted(set(shown) - set(dict(RENAMED.values())))
    tap.is_(shown["http_token"], "(secret)", "a secret is not told")
    tap.is_([name for name in ("memory_limit", "replicas", "data_dir", "http") if
             name not in shown], [], "stats settings all")
    with open(os.path.join(TOP, "doc", "settings.md")) as file:
        tap.is_(sorted(re.findall(r"^\| `(\w+)` \|", file.read(), re.M)), names, "doc/settings.md")
    said = says(PROGRAM, "--help")[1]
    tap.is_([name for name in names if "--%s=" % name.replace("_", "-") not in said], [],
            "--help")
    manuals(names)
    with tempfile.NamedTemporaryFile("w", suffix=".conf") as file:
        for name, value in shown.items():
            if name not in ("config", "http_token") and value:
                file.write('%s = "%s"\n' % (name, value))
        file.flush()
        tap.is_(says(CTL, "config", "check", file.name)[0], 0, "config check takes them all",
                says(CTL, "config", "check", file.name)[1])
        file.write("replicaz = 2\n")
        file.flush()
        code, text = says(CTL, "config", "check", file.name)
        tap.ok(code == 1 and "replicaz" in text, "and no other", text)
    both_names_set_a_renamed_setting()
    tap.done()


if __name__ == "__main__":
    main()
