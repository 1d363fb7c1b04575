#!/usr/bin/python3
"""Every name that a release offers to programs exists in this build too."""

import os
import pathlib
import sys
import tempfile

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import released_names  # noqa: E402
import releases  # noqa: E402
import tap  # noqa: E402
from server import PROGRAM, wait_until  # noqa: E402


def released_names_remain():
    build = os.path.dirname(PROGRAM)
    wanted = {(version, kind): names for version in releases.RELEASES
              for kind, names in released_names.stored(version).items()}
    missing = {key: set(names) for key, names in wanted.items()}

    def all_are_found(found):
        for (_, kind), names in missing.items():
            names -= {name for name in names if kind in found and
                      (name in found[kind] or released_names.is_alias(name))}
        return not any(names for (_, kind), names in missing.items() if kind in found)

    with tempfile.TemporaryDirectory(prefix="magpie-root-") as root:
        releases.run(["make", "install", "DESTDIR=" + root], build)
        all_are_found(released_names.at_rest(
            build, root, lambda path: pathlib.Path(releases.SOURCE, path).read_text()))
    with released_names.running(build, list(releases.RELEASES)[-1]) as ask:
        wait_until(lambda: all_are_found(ask()))
    for (version, kind), names in missing.items():
        tap.ok(not names, "the %d %s that %s has added remain" %
               (len(wanted[version, kind]), kind, version), "missing:\n" + "\n".join(sorted(names)))


if __name__ == "__main__":
    tap.run([released_names_remain])
