#!/usr/bin/python3 -B
"""Runs the end-to-end tests of each release since 0.4.0, unchanged, against this build.

usage: run.py [--jobs N] [VERSION...] [FOLDER or SCRIPT...]     in a build folder

A check may fail only if differences.txt lists it, and a listed check must fail. The tests run in
a checkout of their release, with its helpers and its manual. Their logs are in released/VERSION/.
Tested in t/release/released_judge.py.
"""

import argparse
import concurrent.futures
import dataclasses
import os
import pathlib
import re
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "lib"))

import releases  # noqa: E402
import tap  # noqa: E402

RELEASES = releases.since("0.4.0")
FOLDERS = ("t/scenarios", "t/cluster", "t/system")  # the slowest first
KINDS = ("wording", "internal", "corrected", "race")
HANG_SECONDS = 1800


@dataclasses.dataclass(frozen=True)
class Difference:
    """A check of a release that is expected to fail. In its name, * stands for any text."""

    kind: str
    version: str
    script: str
    check: str

    def covers(self, name: str) -> bool:
        return re.fullmatch(".*".join(map(re.escape, self.check.split("*"))), name) is not None


def parse_differences(text: str) -> list[Difference]:
    """Reads the format of differences.txt. Raises ValueError for a row without a reason."""
    found = []
    kind = None
    for line in text.splitlines():
        row = re.fullmatch(r" +([\d.,]+) +(t/\S+) +(\S.*)", line)
        if row and kind:
            found += [Difference(kind, version, row[2], row[3]) for version in row[1].split(",")]
        elif not line or line.startswith("#"):
            kind = None
        elif reason := re.match(rf"({'|'.join(KINDS)}): \S", line):
            kind = reason[1]
        elif not kind or line.startswith(" "):
            raise ValueError(f"neither a reason nor a check below a reason: {line}")
    return found


def faults(output: str, code: int, listed: list[Difference]) -> list[str]:
    """Judges the output and the exit code of one script. Returns a line for each fault."""
    checks = re.findall(r"(?m)^(not )?ok \d+ - (.*)$", output)
    failed = [name for is_failed, name in checks if is_failed]
    plan = re.search(r"(?m)^1\.\.(\d+)", output)
    found = [f"fails: {name}" for name in failed if not any(one.covers(name) for one in listed)]
    found += [f"is listed, but does not fail: {one.check}"
              for one in listed if one.kind != "race" and not any(map(one.covers, failed))]
    found += [f"is skipped: {line}"
              for line in re.findall(r"(?m)^(?:ok \d+ - |1\.\.0 )(.*(?<!\\)# SKIP.*)$", output)]
    if not plan or int(plan[1]) != len(checks) or code != (1 if failed else 0):
        found.append(f"broke off after {len(checks)} checks, with exit code {code}")
    return found


def check_out(commit: str, tree: pathlib.Path) -> None:
    """Makes a clone, because some tests build yet older releases from its history."""
    releases.run(["git", "clone", "--shared", "--no-checkout", releases.SOURCE, tree], ".")
    releases.run(["git", "checkout", "--detach", commit], tree)


def run_script(path: pathlib.Path, log: pathlib.Path) -> int:
    """Returns the exit code. The servers of a script end with it."""
    env = {name: value for name, value in os.environ.items() if name != "TESTS"}
    env["top_srcdir"] = str(path.parents[2])
    log.parent.mkdir(parents=True, exist_ok=True)
    with log.open("wb") as out:
        command = ["timeout", "--foreground", "--kill-after=10", str(HANG_SECONDS),
                   sys.executable, "-B", str(path)]
        return subprocess.run(command, env=env, stdin=subprocess.DEVNULL, stdout=out, stderr=out,
                              check=False).returncode


def scripts_of(tree: pathlib.Path) -> list[str]:
    return [str(path.relative_to(tree))
            for folder in FOLDERS for path in sorted((tree / folder).glob("*.py"))]


def run_all(work: pathlib.Path, wanted: list[tuple[str, str]], listed: list[Difference],
            jobs: int) -> None:
    """Reports one check for each pair of version and script, as soon as the script ends."""
    def judge(version: str, script: str) -> tuple[str, list[str], pathlib.Path]:
        log = pathlib.Path("released", version, script).with_suffix(".log").resolve()
        code = run_script(work / version / script, log)
        own = [one for one in listed if (one.version, one.script) == (version, script)]
        return f"{version} {script}", faults(log.read_text(errors="replace"), code, own), log

    pool = concurrent.futures.ThreadPoolExecutor(jobs)
    try:
        for done in concurrent.futures.as_completed([pool.submit(judge, *one) for one in wanted]):
            name, found, log = done.result()
            tap.ok(not found, name, "\n".join([*found, f"log: {log}"]))
    finally:
        pool.shutdown(cancel_futures=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--jobs", type=int, default=2 * len(os.sched_getaffinity(0)) + 1)
    parser.add_argument("words", nargs="*", help="versions, folders and scripts; default: all")
    args = parser.parse_args()
    versions = [word for word in args.words if word in RELEASES] or list(RELEASES)
    paths = [word.rstrip("/") for word in args.words if word not in RELEASES] or list(FOLDERS)
    listed = parse_differences((HERE / "differences.txt").read_text())
    with tempfile.TemporaryDirectory(prefix="magpie-released-") as folder:
        work = pathlib.Path(folder)
        work.chmod(0o755)  # some tests give up root
        known = []
        for version, commit in RELEASES.items():
            check_out(commit, work / version)
            known += [(version, script) for script in scripts_of(work / version)]
        tap.is_({(one.version, one.script) for one in listed} - set(known), set(),
                "the listed scripts exist")
        wanted = []
        for path in paths:
            found = [(version, script) for version, script in known
                     if version in versions and path in (script, os.path.dirname(script))]
            wanted += [one for one in found if one not in wanted]
            if not found:
                tap.ok(False, f"there are tests in {path}")
        run_all(work, wanted, listed, args.jobs)
    tap.done()


if __name__ == "__main__":
    main()
