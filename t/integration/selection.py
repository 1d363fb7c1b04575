#!/usr/bin/python3
"""contrib/check-select finds the base of a change, and chooses the checks for what it touches."""

import contextlib
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
TOP = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TOP / "t/lib"))

import tap  # noqa: E402

ENV = {name: value for name, value in os.environ.items()
       if not name.startswith("GIT_") and name != "CHECK_BASE"}
HOUR = 3600
# A changed file, its text, and words that it must select.
ROWS = [
    ("src/store/evict/evict.c", "", {"analyze:src/store/evict/evict.c", "tsan", "cost",
                                     "sanitizers:t/unit/store/evict"}),
    ("src/membership/a.h", "", {"seeds", "t/release/upgrade.py", "t/scenarios/partitions.py"}),
    ("src/ctl/a.c", "/* Tested in t/scenarios/a.py. */", {"t/scenarios/a.py"}),
    ("t/scenarios/b.py", "", {"t/scenarios/b.py"}),
    ("t/lib/helper.py", "", {"t/scenarios/a.py"}),
    ("t/unit/base/a.c", "", {"analyze:t/unit/base/a.c", "sanitizers:t/unit/base/a.c"}),
    ("contrib/helm/magpie/values.yaml", "", {"t/integration/chart.py"}),
]


def git(top, *words, hour=0):
    date = "%d +0000" % (1700000000 + hour * HOUR)
    subprocess.run(["git", "-C", top, "-c", "user.name=t", "-c", "user.email=t@localhost", *words],
                   env={**ENV, "GIT_COMMITTER_DATE": date}, check=True, capture_output=True)


def write(top, path, text=""):
    (top / path).parent.mkdir(parents=True, exist_ok=True)
    (top / path).write_text(text)


def commit(top, path, hour):
    write(top, path)
    git(top, "add", "-A")
    git(top, "commit", "-m", path, hour=hour)


def selected(top, **env):
    return set(subprocess.run([top / "contrib/check-select"], env={**ENV, **env}, check=True,
                              capture_output=True, text=True).stdout.split())


def analyzed(top, **env):
    return sorted(word[8:] for word in selected(top, **env) if word.startswith("analyze:"))


@contextlib.contextmanager
def clone(*options):
    """Yields a fresh clone with two commits that came a day after the others."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as name:
        origin, top = pathlib.Path(name, "origin"), pathlib.Path(name, "clone")
        write(origin, "t/scenarios/a.py", "import helper\n")
        for path in "contrib/check-select", "contrib/check-table":
            write(origin, path)
            shutil.copy(TOP / path, origin / path)
        git(origin, "init", "-b", "main")
        for path, hour in ("t/unit/store/evict/a.c", 0), ("old.c", 1), ("a.c", 24), ("b.c", 26):
            commit(origin, path, hour)
        git(name, "clone", *options, origin.as_uri(), top)
        yield top


def base_is_found():
    with clone() as top:
        tap.is_(analyzed(top), ["a.c", "b.c"], "in a fresh clone, the last four hours count")
        tap.is_(analyzed(top, CHECK_BASE="HEAD~3"), ["a.c", "b.c", "old.c"], "CHECK_BASE decides")
        write(top, "edited.c")
        tap.is_(analyzed(top), ["a.c", "b.c", "edited.c"], "an untracked file hides no commit")
        git(top, "add", "edited.c")
        tap.is_(analyzed(top), ["edited.c"], "an edit on top of origin/main is the whole change")
        commit(top, "first.c", 50)
        commit(top, "second.c", 90)
        tap.is_(analyzed(top), ["edited.c", "first.c", "second.c"], "so are commits of any age")


def sanitizers_and_upgrade_run_without_a_base():
    wanted = {"t/release/upgrade.py", *("sanitizers:t/" + folder
                                        for folder in ("unit", "fuzz", "system", "cluster"))}
    with clone("--depth=1") as top:
        tap.is_(selected(top), wanted, "in a shallow clone")
        tap.is_(selected(top, CHECK_BASE="0" * 40), wanted, "with a commit that is not there")
        shutil.rmtree(top / ".git")
        tap.is_(selected(top), wanted, "without git's history")


def changed_files_select_their_checks():
    with clone() as top:
        for path, text, wanted in ROWS:
            write(top, path, text)
            tap.is_(wanted - selected(top, CHECK_BASE="HEAD"), set(), path)
            (top / path).unlink()
        write(top, "doc/a.md")
        tap.is_(selected(top, CHECK_BASE="HEAD"), set(), "a document selects nothing")
        (top / "old.c").unlink()
        tap.is_(selected(top), set(), "nor does a removed file")
        git(top, "mv", "t/scenarios/a.py", "t/scenarios/moved.py")
        tap.is_(selected(top), set(), "nor does one that was only moved")


if __name__ == "__main__":
    if not shutil.which("git"):
        tap.skip_all("git is missing")
    tap.run([base_is_found, sanitizers_and_upgrade_run_without_a_base,
             changed_files_select_their_checks])
