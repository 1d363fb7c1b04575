#!/usr/bin/python3
"""`magpiectl config convert` turns memcached's configuration files into magpie.conf.

Every file that people edit is read with any line end.
"""

import json
import os
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from server import NotStarted, Server  # noqa: E402

CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))
HTTP = "http = no  # memcached took no HTTP port; remove this line for the dashboard"

VALID = [
    ("Debian's defaults",
     "# memcached's file\n-d\nlogfile /var/log/memcached.log\n# -v\n-m 64\n-p 11211\n-u memcache\n"
     "-l 127.0.0.1\n-l ::1\n-P /var/run/memcached/memcached.pid\n",
     ["memory_limit = 64m", "port = 11211", "listen = 127.0.0.1,::1"]),
    ("Red Hat's defaults",
     'PORT="11211"\nUSER="memcached"\nMAXCONN="1024"\nCACHESIZE="64"\nOPTIONS="-l 127.0.0.1,::1"\n',
     ["memory_limit = 64m", "port = 11211", "listen = 127.0.0.1,::1", "max_connections = 1024"]),
    ("SUSE's variables", 'MEMCACHED_PARAMS="-l 127.0.0.1"\nMEMCACHED_USER=m\nMEMCACHED_GROUP=m\n',
     ["listen = 127.0.0.1"]),
    ("the last OPTIONS wins, also over PORT", "OPTIONS=-M\nexport OPTIONS='-p 2'\nPORT=1\nUSER=",
     ["port = 2"]),
    ("continued lines", 'OPTIONS="-t 2 \\\n -M"', ["evict = no", "threads = 2"]),
    ("grouped letters, CRLF", "-vvm2048 # big\r\n", ["memory_limit = 2g", "verbosity = 2"]),
    ("long options and -o", "--threads=2 --conn-limit 9\n-o modern,idle_timeout=5",
     ["max_connections = 9", "threads = 2", "idle_timeout = 5s"]),
    ("-U sets the TCP port", "-U 5000", ["port = 5000", "udp_port = 5000"]),
    ("a value that needs quotes", "-D \\#", ['detail_prefix = "#"', "detail_enabled = yes"]),
    ("extstore", "-o ext_path=/a:9G,ext_wbuf_size=16,ext_threads=4\n-o ext_path=/b:1g:compact",
     ["flash_path = /a:9G,/b:1g:compact"
      "  # must be writable by the service, as /var/cache/magpie is", "flash_threads = 4"]),
    ("an empty file", "", []),
    ("a redirection", 'OPTIONS="-t 8 >> /var/log/memcached.log 2>&1 -M"',
     ["threads = 8", "evict = no"]),
    ("a pipe to a program with options", 'OPTIONS="-t 8 2>&1 |/bin/logger -t cache &"',
     ["threads = 8"]),
    ("an argument behind an option", "-M yes\n-t 2 >/dev/null", ["evict = no", "threads = 2"]),
    ("abbreviated long options", "--thr=2 --conn 9", ["max_connections = 9", "threads = 2"]),
    ("what systemd reads", "; comment\nLOGFILE=/var/log/m\nOPTIONS=-t 2 -M\nPORT=1\n",
     ["threads = 2", "evict = no", "port = 1"]),
    ("CR line ends", "# comment\r-m 512\r-t 2\r", ["memory_limit = 512m", "threads = 2"]),
    ("a byte order mark, a line continued by CRLF", '\ufeffOPTIONS="-t \\\r\n2"', ["threads = 2"]),
    ("the port of the dashboard", "-p 8080", ["port = 8080"]),
]

INVALID = [
    ("-m 64\n\n--frob", "-:3: '--frob' is not a memcached option"),
    ("-l\n-m 64", "-:1: '-l' needs a value"),
    ("--daemon=no", "-:1: '--daemon' takes no value"),
    ("port = 1", "-:1: 'port' is not a memcached option"),
    ('PORT=1\nOPTIONS="-o proxy_config=x"\nUSER=x', "-:2: option -o proxy_config"),
    ('OPTIONS="-l $HOST"', "-:1: cannot expand '$'"),
    ('\nOPTIONS="-M\n\n', '-:2: missing closing "'),
    ("SIZE=1", "-:1: unknown variable"),
    ("PORT=1\nLISTENON=127.0.0.1", "-:2: unknown variable"),
    ('OPTIONS="-l  -U 0"', "-:1: '-l' needs a value"),
    ('OPTIONS="-l >> /var/log/m"', "-:1: '-l' needs a value"),
    ("-l :11211", "-: listen (-l)"),
    ("--disable", "-:1: '--disable' is not a memcached option"),
    ("-M\r-t", "-:2: '-t' needs a value"),
    ("\nPORT=abc", "-:2: "),
    ("-m 2 -I 2m", "-: "),
    ("-s 'a\"b'", "-: unix_socket: "),
    ("-l " + "x" * 5000, "-:1: value is longer"),
    ("-m\0", "-: not a text file"),
]


def config(action, text, *options):
    """Runs `magpiectl config` on the text."""
    return subprocess.run([CTL, "config", action, "-", *options], input=text, text=True,
                          capture_output=True, timeout=60, check=False)


def valid_files_convert():
    """The result has the same settings and passes `config check`."""
    for name, text, want in VALID:
        done = config("convert", text)
        active = [line for line in done.stdout.splitlines() if not line.startswith("#")]
        tap.is_((done.returncode, sorted(active), config("check", done.stdout).returncode),
                (0, sorted(want + [HTTP]), 0), name, done.stderr)
    tap.is_(json.loads(config("convert", "-t 2", "--json").stdout),
            {"file": "-", "ok": True, "config": "threads = 2\n" + HTTP + "\n"}, "--json")


def errors_name_their_line():
    """A file with an error prints no settings."""
    for text, want in INVALID:
        done = config("convert", text)
        tap.is_((done.returncode, done.stdout, done.stderr[:len(want)]), (1, "", want),
                repr(text[:40]), done.stderr)
    tap.is_(json.loads(config("convert", "\n-t", "--json").stdout),
            {"file": "-", "ok": False, "line": 2, "error": "'-t' needs a value"}, "--json")


def saved(folder, name, lines, end, encoding):
    """Writes a file as an editor would; its path."""
    path = os.path.join(folder, name)
    with open(path, "w", encoding=encoding, newline=end) as file:
        file.write("".join(line + "\n" for line in lines))
    return path


def files_of_any_editor_are_read():
    """A node reads its settings, users, keys and seeds, and magpiectl a password."""
    with tempfile.TemporaryDirectory() as folder:
        key = subprocess.run([CTL, "keys", "new"], capture_output=True, text=True,
                             check=True).stdout.splitlines()[-1]
        keys = saved(folder, "keys", [key], "\n", "utf-8")
        with Server("--cluster=yes", "--cluster-keys", keys) as seed:
            for form in (("\r", "utf-8"), ("\r\n", "utf-8-sig")):
                seeds = ["# seeds", "127.0.0.1:%d" % seed.ports["CLUSTER"][0]]
                settings = ["# settings", "threads =\xa03",
                            "auth_file = " + saved(folder, "users", ["a:1", "  ", "b:2"], *form),
                            "cluster_keys = " + saved(folder, "own", ["# keys", key], *form),
                            "join = file:" + saved(folder, "seeds", seeds, *form)]
                with Server("--config", saved(folder, "conf", settings, *form), "-v") as node:
                    done = subprocess.run(
                        [CTL, "-s", "127.0.0.1:%d" % node.port, "--user", "a", "--password-file",
                         saved(folder, "password", ["1", "rest"], *form), "--timeout", "60",
                         "config", "get", "threads"],
                        capture_output=True, text=True, timeout=60, check=False)
                    tap.ok("3" in done.stdout, "settings, users and password: %r" % (form,), done)
                    tap.ok(node.logs("127.0.0.1:%d" % seed.ports["CLUSTER"][0]),
                           "keys and seeds: %r" % (form,), node.stderr())
        wide = saved(folder, "wide", ["a:1"], "\r\n", "utf-16")
        for options in (["--config", wide], ["-Y", wide], ["--cluster", "--cluster-keys", wide]):
            try:
                with Server(*options):
                    said = "it starts"
            except NotStarted as error:
                said = str(error)
            tap.ok("is in UTF-16" in said, "UTF-16 is named: " + options[-2], said)
    tap.is_(config("check", "# a\rthreads = x\r").stderr[:4], "-:2:", "config check counts CR")


if __name__ == "__main__":
    tap.run([valid_files_convert, errors_name_their_line, files_of_any_editor_are_read])
