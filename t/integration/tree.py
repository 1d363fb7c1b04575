#!/usr/bin/python3
"""Adds files to a copy of the source tree: the build must list them, and the linters read them."""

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

SKIPPED = 77
WORKFLOW = "on: push\njobs:\n  a:\n    runs-on: ubuntu-24.04\n    steps:\n      - %s: make\n"
# The linter, a new file, a text that passes, one that fails, and the finding.
FINDINGS = [
    ("clang-format", "t/unit/base/new.c", "int x;\n", "int  x;\n", "clang-format-violations"),
    ("ruff", "t/system/new.py", "x = 1\n", "import os\n", "imported but unused"),
    ("ruff", "contrib/new", "#!/usr/bin/python3\n", "#!/usr/bin/python3\nx=1\n", "whitespace"),
    ("mypy", "doc/gen/new.py", "def f() -> None: ...\n", "def f(): ...\n", "no-untyped-def"),
    ("shellcheck", "t/lint/new", '#!/bin/sh\nls "$1"\n', "#!/bin/sh\nls $1\n", "SC2086"),
    ("eslint", "src/admin/page/new.js", "document.close();\n", "process.exit();\n", "no-undef"),
    ("actionlint", ".github/workflows/new.yml", WORKFLOW % "run", WORKFLOW % "ran", "syntax-check"),
]
VERSION_COPIES = ["compose.yaml", "contrib/container/node.yaml", "contrib/container/Containerfile",
                  "contrib/helm/magpie/Chart.yaml", "contrib/kubernetes/magpie.yaml",
                  "contrib/rpm/magpie.spec", "NEWS", "debian/changelog"]


def run(top, *command):
    """Returns the exit status and the output."""
    env = {name: value for name, value in os.environ.items() if not name.startswith("GIT_")}
    done = subprocess.run(command, cwd=top, env={**env, "top_srcdir": str(top)}, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    return done.returncode, done.stdout


def write(top, path, text=""):
    (top / path).parent.mkdir(parents=True, exist_ok=True)
    (top / path).write_text(text)


@contextlib.contextmanager
def folder_with(*paths):
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as name:
        top = pathlib.Path(name)
        for path in paths:
            write(top, path)
            shutil.copy(TOP / path, top / path)
        yield top


def list_sources(top):
    """Returns the variables of the lists, each as its words."""
    code, said = run(top, "build-aux/list-sources")
    assert code == 0, said
    lines = (top / "build-aux/sources.am").read_text().replace("\\\n", "").splitlines()
    return {words[0]: words[2:] for words in map(str.split, lines) if words[1:2] == ["="]}


def new_files_enter_the_lists():
    with folder_with("build-aux/list-sources", "build-aux/list-sources.awk", "src/LAYERS",
                     "t/tests.am", "doc/docs.am") as top:
        for path in ("src/store/slab/new.c", "t/system/new.py", "t/scenarios/new.py",
                     "t/unit/store/one.c", "t/unit/store/two.c"):
            write(top, path)
        write(top, "t/unit/store/new.c", '#include "proto/block.h"\nvoid *__wrap_malloc();\n')
        lists = list_sources(top)
        tap.is_(lists["libstore_a_SOURCES"], ["src/store/slab/new.c"], "a source joins its archive")
        tap.is_(lists["UNIT_RUNNERS"], ["t/unit/store/new.test", "t/unit/store/folder.test"],
                "a folder's unit tests share a program, unless they wrap a function")
        tap.is_(lists["SYSTEM_TESTS"], ["t/system/new.py"], "a scenario stays out of make check")
        tap.is_([word for word in lists["LINK_store"] if word.endswith(".a")],
                ["libstore.a", "libtypes.a", "libbase.a"], "a folder links what src/LAYERS allows")
        tap.ok("$(LINK_proto)" in lists["t_unit_store_new_test_LDADD"], "a test links its includes")
        tap.ok("-Wl,--wrap=malloc" in lists["t_unit_store_new_test_LDFLAGS"], "and its wrappers")

        os.utime(top / "build-aux/sources.am", (1, 1))
        for path in ("src/admin/page.c", "t/unit/store/new.test", "t/unit/store/new.o",
                     "t/lint/a.log"):
            write(top, path)
        list_sources(top)
        tap.is_((top / "build-aux/sources.am").stat().st_mtime, 1,
                "a build inside the tree changes no list")

        write(top, "src/unknown/new.c")
        code, said = run(top, "build-aux/list-sources")
        tap.ok(code != 0 and "src/unknown/new.c" in said, "a file that nothing builds fails", said)


@contextlib.contextmanager
def linters():
    """Yields a folder with only the linters and their rules."""
    scripts = {"t/lint/external/%s.sh" % row[0] for row in FINDINGS}
    with folder_with(".clang-format", "eslint.config.js", "ruff.toml", "t/lint/new_files.sh",
                     *scripts) as top:
        (top / "build-check").symlink_to(TOP / "build-check")
        yield top


def add_history(top):
    """Makes the folder a repository at release 0.2.0, without its files.  False if impossible."""
    return (shutil.which("git") and (TOP / ".git").exists() and
            run(top, "git", "clone", "-q", "--shared", "--bare", str(TOP), ".git")[0] == 0 and
            run(top, "git", "config", "core.bare", "false")[0] == 0 and
            run(top, "git", "reset", "-q", "5a675a3")[0] == 0)


def linters_fail_on_new_files():
    with linters() as top:
        if not add_history(top):
            tap.skip("linters", "the git history is missing")
            return
        for linter, path, good, bad, finding in FINDINGS:
            write(top, path, bad)
            code, said = run(top, "t/lint/external/%s.sh" % linter)
            if code == SKIPPED:
                tap.skip(linter, said.strip())
                continue
            tap.ok(code != 0 and finding in said, "%s rejects a bad %s" % (linter, path), said)
            write(top, path, good)
            code, said = run(top, "t/lint/external/%s.sh" % linter)
            tap.is_(code, 0, "%s accepts a good %s" % (linter, path), said)


def moved_file_stays_old():
    with linters() as top:
        if not add_history(top):
            tap.skip("a moved file", "the git history is missing")
            return
        new = ["sh", "-c", ". t/lint/new_files.sh && new_files ^src/"]
        run(top, "git", "checkout", "src/base/buf.c")
        run(top, "git", "mv", "src/base/buf.c", "src/base/moved.c")
        write(top, "src/base/new.c")
        tap.is_(run(top, *new), (0, "src/base/new.c\n"), "a moved file is not new")
        run(top, "git", "-c", "user.name=t", "-c", "user.email=t@localhost", "commit", "-m", "move")
        write(top, "src/base/moved.c", "rewritten\n")
        tap.is_(run(top, *new), (0, "src/base/new.c\n"), "nor is it after later changes")


def linters_skip_without_history():
    with linters() as top:
        for linter in sorted({row[0] for row in FINDINGS}):
            code, said = run(top, "t/lint/external/%s.sh" % linter)
            tap.ok(code == SKIPPED and "is missing" in said, linter + " says that it skips", said)


def one_command_copies_a_new_version():
    with folder_with("configure.ac", "contrib/version", "t/lint/version", "debian/control",
                     *VERSION_COPIES) as top:
        old = run(top, "contrib/version")[1].strip()
        before = {path: (top / path).read_text() for path in ["configure.ac", *VERSION_COPIES]}
        write(top, "configure.ac", before["configure.ac"].replace(old, "10.20.30"))
        code, said = run(top, "t/lint/version")
        tap.is_((code, [line.split()[0] for line in said.splitlines()]), (1, VERSION_COPIES),
                "lint names each outdated copy")
        run(top, "contrib/version", "--write")
        tap.is_(run(top, "t/lint/version"), (0, ""), "lint accepts the written copies")
        for path in VERSION_COPIES:
            text = (top / path).read_text()
            if path in ("NEWS", "debian/changelog"):
                tap.ok("10.20.30" in text.split("\n")[0] and text.endswith(before[path]),
                       path + " gets an entry and keeps the others", text[:300])
            else:
                tap.is_(text, before[path].replace(old, "10.20.30"), path + " changes its version")
        write(top, "compose.yaml", "image: other\n")
        tap.is_(run(top, "t/lint/version")[0], 1, "lint fails if a copy is gone")


if __name__ == "__main__":
    tap.run([new_files_enter_the_lists, linters_fail_on_new_files, moved_file_stays_old,
             linters_skip_without_history, one_command_copies_a_new_version])
