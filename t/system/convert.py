#!/usr/bin/python3
"""`magpiectl config convert` turns memcached's configuration files into magpie.conf."""

import json
import os
import subprocess
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402

CTL = os.path.abspath(os.environ.get("MAGPIECTL", "./magpiectl"))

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
    ("an empty file", "", []),
]

INVALID = [
    ("-m 64\n\n--frob", "-:3: '--frob' is not a memcached option"),
    ("-l\n-m 64", "-:1: '-l' needs a value"),
    ("--daemon=no", "-:1: '--daemon' takes no value"),
    ("port = 1", "-:1: 'port' is not a memcached option"),
    ('PORT=1\nOPTIONS="-o ext_path=/x:1g"\nUSER=x', "-:2: option -o ext_path"),
    ('OPTIONS="-l $HOST"', "-:1: cannot expand '$'"),
    ('\nOPTIONS="-M\n\n', '-:2: missing closing "'),
    ("SIZE=1", "-:1: unknown variable"),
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
                (0, sorted(want), 0), name, done.stderr)
    tap.is_(json.loads(config("convert", "-t 2", "--json").stdout),
            {"file": "-", "ok": True, "config": "threads = 2\n"}, "--json")


def errors_name_their_line():
    """A file with an error prints no settings."""
    for text, want in INVALID:
        done = config("convert", text)
        tap.is_((done.returncode, done.stdout, done.stderr[:len(want)]), (1, "", want),
                repr(text[:40]), done.stderr)
    tap.is_(json.loads(config("convert", "\n-t", "--json").stdout),
            {"file": "-", "ok": False, "line": 2, "error": "'-t' needs a value"}, "--json")


if __name__ == "__main__":
    tap.run([valid_files_convert, errors_name_their_line])
