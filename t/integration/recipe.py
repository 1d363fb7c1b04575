#!/usr/bin/python3
"""Runs the examples of doc/security.md with loopback addresses and temporary directories.

The test starts the nodes itself, in place of scp and systemctl."""

import doctest
import glob
import os
import re
import shutil
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
TOP = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")
sys.path.insert(0, os.path.join(TOP, "t", "lib"))

import certs  # noqa: E402
import pages  # noqa: E402
import tap  # noqa: E402
from cluster import free_row  # noqa: E402
from server import Server, program_exists  # noqa: E402

NET = "127.%d.%d." % (os.getpid() >> 8 & 127, os.getpid() & 255)  # in place of 10.0.0.
PYTHON = "/usr/bin/python3"  # has Debian's libraries


def localize(text, home):
    """Replaces the page's addresses, directories and user."""
    text = re.sub(r"^(scp|systemctl) .*\n", "", text, flags=re.M).replace("10.0.0.", NET)
    text = text.replace("-o magpie", "-o %d" % os.getuid())
    text = text.replace("-g magpie", "-g %d" % os.getgid())
    return text.replace("/var/lib/magpie", home + "/lib").replace("/etc/magpie", home + "/etc")


def node(home, number, port):
    """Starts a node with its own copy of the key file, as on its own machine."""
    keys = shutil.copy(home + "/lib/.cluster.keys", "%s/lib/%d.keys" % (home, number))
    return Server("--config", home + "/etc/magpie.conf", "-p", port, "--cluster-keys", keys,
                  host=NET + str(number))


def ask(folder, port, text):
    """Runs the Python session."""
    if not glob.glob("/usr/lib/python3/dist-packages/pymemcache"):
        tap.skip("from an application", "no python3-pymemcache")
        return
    text = text.replace("10.0.0.", NET).replace("11211", str(port))
    lines = doctest.DocTestParser().get_examples(text)
    program = "".join("got = %s\nif got is not None: print(repr(got))\n" % line.source.strip()
                      if line.want else line.source for line in lines)
    done = subprocess.run([PYTHON, "-c", program], cwd=folder, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, timeout=60, check=False)
    tap.is_(done.stdout.decode(), "".join(line.want for line in lines), "from an application",
            done.stderr.decode()[-1000:])


def recipe():
    """Sets the cluster up with keys alone, then with peer certificates too."""
    def blocks(language):
        return "".join(pages.blocks("doc/security.md", language))

    with tempfile.TemporaryDirectory(prefix="magpie-t-") as home:
        said = pages.shell(home, "set -e\n%s\nopenssl verify -x509_strict -CAfile ca.pem node.pem"
                           % localize(blocks("sh"), home))
        tap.ok(said.endswith("node.pem: OK\n"), "the files pass strict verification", said)
        for more in "", blocks("ini"):
            with open(home + "/etc/magpie.conf", "a") as file:
                file.write(localize(more, home))
            port = free_row(1, "0.0.0.0")
            with node(home, 1, port), node(home, 2, port), node(home, 3, port):
                pages.check(home + "/magpie", re.sub(r"10\.0\.0\.(\d)", r"%s\1:%d" % (NET, port),
                                                     blocks("console")))
                ask(home + "/magpie", port, blocks("pycon"))


if __name__ == "__main__":
    program_exists()
    certs.program_exists()
    tap.run([recipe])
