#!/usr/bin/python3
"""Tests magpiectl's profile: what wins over it, and which servers get its login."""

import contextlib
import os
import pathlib
import re
import socket
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import free_row  # noqa: E402
from pages import CTL  # noqa: E402
from server import DEADLINE, Server, program_exists  # noqa: E402


@contextlib.contextmanager
def site():
    """Yields a home with a profile, the server that it names, and one with the same logins."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as top:
        home = pathlib.Path(top)
        folder = home / ".config/magpie"
        folder.mkdir(parents=True)
        (home / "users").write_text("admin:first\nguest:second\n")
        (folder / "password").write_text("first\n")
        with Server("-Y", home / "users") as own, Server("-Y", home / "users") as other:
            (folder / "magpiectl.conf").write_text(
                f"\ufeff# comment\r\n\nserver = 127.0.0.1:{own.port}\r\n  user=admin\n"
                "password_file = password", encoding="utf-8")
            yield home, f"127.0.0.1:{own.port}", f"127.0.0.1:{other.port}"


def ctl(home, *words, lines="", **variables):
    """Returns the exit code and all output."""
    done = subprocess.run([CTL, *map(str, words)], env={"HOME": str(home), **variables},
                          input=lines, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          timeout=DEADLINE, check=False)
    return done.returncode, done.stdout


def options_and_variables_win():
    """A wrong password shows which one was sent."""
    with site() as (home, own, _):
        profile = str(home / ".config/magpie/magpiectl.conf")
        tap.is_((ctl(home, "set", "k", "v"), ctl(home, "-s", own, "get", "k")),
                ((0, ""), (0, "v")), "the profile gives the server and the login")
        for name, value in ("MAGPIECTL_PROFILE", profile), ("XDG_CONFIG_HOME", f"{home}/.config"):
            tap.is_(ctl(home / "none", "get", "k", **{name: value}), (0, "v"), name)
        tap.is_(ctl(home, "-s", own, "get", "k", MAGPIECTL_PROFILE="")[0], 3, "empty: no profile")
        tap.is_(ctl(home, "get", "k", CACHE_PASSWORD="wrong")[0], 3, "CACHE_PASSWORD")
        tap.is_(ctl(home, "get", "k", "--password-file", home / "users")[0], 3, "--password-file")
        tap.is_(ctl(home, "get", "k", "--user", "guest", CACHE_PASSWORD="second"), (0, "v"),
                "--user")
        tap.is_(ctl(home, "get", "k", "--user", "guest")[1], re.compile(r".*wants a password.*\n"),
                "another user does not get the password")


def profile_has_the_syntax_of_the_daemon():
    """Each row has the lines for the password."""
    with site() as (home, own, _):
        folder = home / ".config/magpie"
        (folder / "pass#word").write_text("first\n")
        for lines in ("password_file = password  # mine", 'password-file = "password"',
                      "password_file=password\ntls = off", 'password_file = "pass#word"\t#',
                      "password_file = pass#word"):
            (folder / "magpiectl.conf").write_text(
                f'server = "{own}" # a\nuser = admin # b\n{lines}')
            tap.is_(ctl(home, "set", "k", "v"), (0, ""), repr(lines))


def unlisted_server_gets_no_login():
    """The other server would accept the login, so each success would show a leak."""
    with site() as (home, own, other):
        login = "--user", "admin", "--password-file", home / ".config/magpie/password"
        for how, (code, said) in {
            "-s": ctl(home, "-s", other, "set", "k", "v"),
            "MAGPIE_SERVER": ctl(home, "set", "k", "v", MAGPIE_SERVER=other),
            "a line of the shell": ctl(home, "shell", lines=f"-s {other} set k v\n"),
            "the source of warm-from": ctl(home, "warm-from", other),
            "the same in the shell": ctl(home, "shell", lines=f"warm-from {other}\n"),
            "another name of the server": ctl(home, "-s", "localhost" + own[9:], "set", "k", "v"),
        }.items():
            tap.ok(code == 3 and re.search("--user|unauthenticated", said), how, said)
        tap.is_(ctl(home, "shell", lines="set k v\nget k\n"), (0, "v\n"), "the shell has it")
        tap.is_(ctl(home, "warm-from", other, *login)[0], 0, "options apply to both servers")
        tap.is_(ctl(home, "shell", *login, lines=f"-s {other} set k v\n"), (0, ""), "in a shell")


def broken_profile_stops_only_verbs_with_a_server():
    """The error names the line."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as home:
        path = pathlib.Path(home, "profile")
        named = {"MAGPIECTL_PROFILE": str(path)}
        tap.is_(ctl(home, "-s", path, "status", **named)[1],
                f"magpiectl: {path}: No such file or directory\n", "a named file must exist")
        for line in "pasword_file = x", "tls = maybe", "server =", "server":
            path.write_text(f"user = admin\n{line}\n")
            tap.is_(ctl(home, "-s", path, "status", **named),
                    (2, f"magpiectl: {path}:2: not a setting of a profile\n"), line)
        demo = f"demo --nodes 1 --keys 0 --port {free_row(2) + 1}"
        for words in "help", "keys new", "config check /dev/null", demo:
            code, said = ctl(home, *words.split(), lines="set k v\n", MAGPIE_HTTP="no", **named)
            tap.is_(code, 0, words, said)


def dead_server_is_replaced_except_for_changes_of_one_node():
    """The profile gets a first server that refuses connections."""
    with site() as (home, own, _), socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        dead, path = f"127.0.0.1:{unused.getsockname()[1]}", home / ".config/magpie/magpiectl.conf"
        login = "user = admin\npassword_file = password\n"
        path.write_text(f"server = {dead}\nserver = {own}\n{login}")
        notice = f"magpiectl: {dead}: Connection refused; using {own}\n"
        for words in "set k v", "keys", "delete k", "config get port", "shell":
            code, said = ctl(home, *words.split(), lines="set k v\n")
            tap.ok(code == 0 and said.startswith(notice) and said.count("using") == 1, words, said)
        for words in "drain", "leave", f"join {dead}", "config set slow_log 1", f"-s {dead} get k":
            tap.is_(ctl(home, *words.split()), (3, f"magpiectl: {dead}: Connection refused\n"),
                    words.replace(dead, "DEAD"))
        tap.is_(ctl(home, "get", "k", MAGPIE_SERVER=dead)[0], 3, "MAGPIE_SERVER names a server too")
        tap.ok("name the node with -s" in ctl(home, "shell", lines="drain\n")[1],
               "a shell that has moved on does not drain")
        remote = dead.replace("127.0.0.1", "127.0.0.2")
        path.write_text(f"server = {remote}\n{login}")
        tap.is_(ctl(home, "drain"), (2, f"magpiectl: name the node with -s, as in -s {remote}\n"),
                "the profile chooses no other machine for a drain")


def released_abbreviations_keep_their_meaning():
    """Newer options start with the same letters."""
    with site() as (home, own, _):
        for words in (f"set k --s {own} v", f"--se={own} get k", "keys --w 1", "keys --l 1",
                      "--u admin get k", f"backup {home}/saved --r 0"):
            code, said = ctl(home, *words.split())
            tap.is_(code, 0, re.search(r"--\w+", words)[0], said)
        for word in "--t", "--nothing":
            tap.ok(ctl(home, "get", "k", word)[1].startswith(f"magpiectl: {word}: no such option"),
                   f"{word} stays an error")


if __name__ == "__main__":
    program_exists()
    tap.run([options_and_variables_win, profile_has_the_syntax_of_the_daemon,
             unlisted_server_gets_no_login,
             broken_profile_stops_only_verbs_with_a_server,
             dead_server_is_replaced_except_for_changes_of_one_node,
             released_abbreviations_keep_their_meaning])
