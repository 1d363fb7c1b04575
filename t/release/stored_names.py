#!/usr/bin/python3
"""The lists of t/data/names have all names of the released programs: none was taken out.

usage: stored_names.py [VERSION]   (in a build folder; with a version, writes that release's list)
"""

import collections
import functools
import os
import sys

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import released_names  # noqa: E402
import releases  # noqa: E402
import tap  # noqa: E402


def names_of(version, rounds):
    """Returns {kind: names}, as the release's own programs give them."""
    commit = releases.RELEASES[version]
    folder = os.path.dirname(releases.magpied(commit))
    found = released_names.at_rest(folder, releases.root_of(commit),
                                   functools.partial(releases.source_file, commit))
    if version not in releases.since("0.3.0"):
        del found["commands"], found["documented statistics"]  # their pages have another form
    with released_names.running(folder, version) as ask:
        for _ in range(rounds):
            for kind, names in ask().items():
                found.setdefault(kind, set()).update(names)
    return found


def unlisted(version, versions, rounds=1):
    """Returns {kind: names} of a release that the lists of these versions lack."""
    listed = collections.defaultdict(set)
    for other in versions:
        for kind, names in released_names.stored(other).items():
            listed[kind] |= names
    return {kind: names - listed[kind] for kind, names in names_of(version, rounds).items()}


def lists_have_all_released_names():
    for version in releases.RELEASES:
        for kind, names in unlisted(version, releases.RELEASES).items():
            tap.is_(sorted(names), [], "all %s of %s are listed" % (kind, version))


def write(version):
    versions = list(releases.RELEASES)
    added = unlisted(version, versions[:versions.index(version)], rounds=5)
    (released_names.FOLDER / (version + ".txt")).write_text("\n".join(
        "# %s\n%s\n" % (kind, "\n".join(sorted(names)))
        for kind, names in sorted(added.items()) if names))


if __name__ == "__main__":
    for wanted in releases.RELEASES.values():
        releases.root_of(wanted)
    if sys.argv[1:]:
        write(sys.argv[1])
    else:
        tap.run([lists_have_all_released_names])
