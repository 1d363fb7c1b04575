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


def source_file(path):
    return pathlib.Path(releases.SOURCE, path).read_text()


def released_names_remain():
    build = os.path.dirname(PROGRAM)
    wanted = {(version, kind): names for version in releases.RELEASES
              for kind, names in released_names.stored(version).items()}
    if b"built without libpcap" in pathlib.Path(build, "magpiectl").read_bytes():
        wanted = {key: names for key, names in wanted.items() if key[1] != released_names.SHADOW}
    missing = {key: set(names) for key, names in wanted.items()}

    def all_are_found(found):
        for (_, kind), names in missing.items():
            names -= {name for name in names if kind in found and
                      (name in found[kind] or released_names.is_alias(name))}
        return not any(names for (_, kind), names in missing.items() if kind in found)

    with tempfile.TemporaryDirectory(prefix="magpie-root-") as root:
        releases.run(["make", "install", "DESTDIR=" + root], build)
        all_are_found(released_names.at_rest(build, root, source_file))
    with released_names.running(build, list(releases.RELEASES)[-1]) as ask:
        wait_until(lambda: all_are_found(ask()))
    for (version, kind), names in missing.items():
        tap.ok(not names, "the %d %s that %s has added remain" %
               (len(wanted[version, kind]), kind, version), "missing:\n" + "\n".join(sorted(names)))


def released_levels_get_no_further_capability():
    """A node of the release announces the level too, and would be sent what it cannot read."""
    def level(capability):
        return int(capability.rpartition(" ")[2])

    released = {name for version in releases.RELEASES
                for name in released_names.stored(version)["capabilities"]}
    last = max(map(level, released))
    added = released_names.capabilities(source_file) - released
    tap.is_(sorted(name for name in added if level(name) <= last), [],
            "each new capability has a level above %d" % last)


if __name__ == "__main__":
    tap.run([released_names_remain, released_levels_get_no_further_capability])
