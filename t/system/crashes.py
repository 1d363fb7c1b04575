#!/usr/bin/python3
"""A crash leaves a report that can be read without the program, and the next start counts it."""

import os
import pathlib
import re
import shutil
import signal
import struct
import subprocess
import sys
import tempfile
import time

sys.dont_write_bytecode = True
sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))

import tap  # noqa: E402
from cluster import free_ports  # noqa: E402
from server import DEADLINE, PROGRAM, Server, exits, wait_until  # noqa: E402

DAY = 86400


def run_until(end, *args, **more):
    """Starts a server and ends it by a signal. Returns its "stats node" and its standard error."""
    server = Server("-t1", *args, **more)
    try:
        with server.conn() as c:
            rows = c.stats(b"node")
        server.stop(end)
        return rows, server.stderr()
    finally:
        server.kill()
        shutil.rmtree(server.dir)


def stripped_program_names_its_functions_and_its_build():
    with tempfile.TemporaryDirectory() as place:
        program = place + "/magpied"
        subprocess.run(["strip", "-o", program, PROGRAM], check=True)
        notes = subprocess.check_output(["readelf", "-n", program], text=True)
        rows, report = run_until(signal.SIGABRT, "-o", "drop_privileges", program=program)
    tap.ok(f"Build ID: {rows['build_id']}\n" in notes, "the build ID is the linker's", rows)
    tap.is_(rows["commit"], re.compile(r"[0-9a-f]{7,}(-dirty)?|unknown"), "the commit")
    build = f"(commit {rows['commit']}, build ID {rows['build_id']})"
    tap.ok(build in report, "the report has both", report)
    tap.ok(re.search(r"^panic_handle\S* \[", report, re.M), "it names a static function", report)
    tap.ok("magpied(+0x" not in report, "and has no bare offset", report)


def daemon_without_a_log_writes_its_report_to_a_file():
    with tempfile.TemporaryDirectory() as place:
        folder = pathlib.Path(place)
        args = ["-d", "-P", folder / "pid", "-s", folder / "socket", "-o", "drop_privileges"]
        code, said = exits(*args, env={"TMPDIR": place, "MAGPIE_HTTP": "no"})
        tap.ok(code == 0, "it starts", said)
        tap.is_(list(folder.glob("magpied-crash-*")), [], "a start creates no file")
        os.kill(int((folder / "pid").read_text()), signal.SIGABRT)
        found = wait_until(
            lambda: [p for p in folder.glob("magpied-crash-*") if "panic_handle" in p.read_text()]
        )
        tap.is_([p.stat().st_mode & 0o777 for p in found], [0o600], "a crash creates a private one")


def crashes_count_until_a_clean_stop():
    for where in ("MAGPIE_DATA_DIR", "RUNTIME_DIRECTORY"):
        with tempfile.TemporaryDirectory() as place:
            ends = (signal.SIGKILL, signal.SIGABRT, signal.SIGTERM, signal.SIGTERM)
            runs = [run_until(end, env={where: place})[0] for end in ends]
        tap.is_([rows["crashes"] for rows in runs], ["0", "1", "2", "0"], where)
        tap.between(int(runs[2]["last_crash"]), 0, 2 * DEADLINE, "the last one was just now")
        tap.is_(runs[3]["last_crash"], "-", "and is cleared")


def crashes_count_without_any_folder_of_its_own():
    port, nowhere = free_ports(2)
    for role in ([], ["--weight=0", f"--join=127.0.0.1:{nowhere}"]):
        with tempfile.TemporaryDirectory() as place:
            def crashes(end, *args, place=place, role=role):
                env = {"TMPDIR": place, "RUNTIME_DIRECTORY": None}
                return run_until(end, "-p", port, *role, *args, env=env)[0]["crashes"]
            tap.is_([crashes(signal.SIGKILL), crashes(signal.SIGABRT)], ["0", "1"], f"{role}")
            tap.is_(crashes(signal.SIGTERM, "-m8"), "0", "another server gets the port")
            tap.is_([crashes(signal.SIGTERM), crashes(signal.SIGTERM)], ["2", "0"], "a clean stop")
            tap.is_(list(pathlib.Path(place).glob("*/*")), [], "leaves no file")


def folder_that_others_control_is_not_used():
    for why, prepare in (
        ("all may write in it", lambda path: (path.mkdir(), path.chmod(0o777))),
        ("it is a link", lambda path: path.symlink_to(path.parent)),
    ):
        with tempfile.TemporaryDirectory() as place:
            folder = pathlib.Path(place, f"magpied-{os.geteuid()}")
            prepare(folder)
            env = {"TMPDIR": place, "RUNTIME_DIRECTORY": None}
            with Server("-p", *free_ports(1), env=env) as server:
                tap.ok(b"crashes_unknown" in server.once(b"stats findings\r\n"), why)
                tap.is_(list(folder.glob("running*")), [], "it gets no file")


def marker_may_hold_any_bytes():
    now = int(time.time())
    for content, count, why in (
        (b"", "1", "a full disk leaves an empty marker"),
        (b"\xff" * 5000, "1", "garbage adds no crash"),
        (struct.pack("<2I", now - DAY + 3600, now - DAY - 60), "2", "a crash counts for a day"),
        (struct.pack("<I", now) * 16, "16", "the count has a limit"),
        (struct.pack("<I60x4s", now, b"exit"), "1", "an exit with an error adds no crash"),
    ):
        with tempfile.TemporaryDirectory() as place:
            pathlib.Path(place, ".running").write_bytes(content)
            tap.is_(run_until(signal.SIGKILL, "--data-dir", place)[0]["crashes"], count, why)


def marker_of_a_running_process_is_no_crash():
    with tempfile.TemporaryDirectory() as place:
        env = {"RUNTIME_DIRECTORY": place}
        with Server(env=env) as first, first.conn() as c:
            c.stats()
            tap.is_(run_until(signal.SIGTERM, env=env)[0]["crashes"], "0", "a second process")
            tap.is_(len(os.listdir(place)), 1, "leaves the marker of the first alone")


if __name__ == "__main__":
    tap.run(
        [
            stripped_program_names_its_functions_and_its_build,
            daemon_without_a_log_writes_its_report_to_a_file,
            crashes_count_until_a_clean_stop,
            crashes_count_without_any_folder_of_its_own,
            folder_that_others_control_is_not_used,
            marker_may_hold_any_bytes,
            marker_of_a_running_process_is_no_crash,
        ]
    )
