"""Scripts of real clients: each prints a line "ok", "not ok" or "skip" for what it tries."""

import os
import re
import shutil
import subprocess

import tap

SILENCE = 120  # s without a line, after which a script counts as stuck


def _finish(command, environment):
    """Runs a script for as long as it reports steps: on a busy machine, its thousands of round
    trips take minutes.  Returns a CompletedProcess."""
    environment = dict(os.environ if environment is None else environment, PYTHONUNBUFFERED="1")
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, env=environment) as script:
        printed = b""
        while True:
            try:
                output = script.communicate(timeout=SILENCE)
                return subprocess.CompletedProcess(command, script.returncode, *output)
            except subprocess.TimeoutExpired as late:
                if (late.output or b"") == printed:
                    script.kill()
                    raise TimeoutError("%s is stuck after %r" % (command, printed[-200:])) from None
                printed = late.output


def run(report, name, package, interpreter, path, args, environment):
    """Runs one; report gets (passed, name, why) for each of its lines, passed None for a skip."""
    if shutil.which(interpreter) is None:
        report.append((None, name, "there is no %s" % interpreter))
        return
    done = _finish([interpreter, path] + [str(a) for a in args], environment)
    if done.returncode == 77:
        report.append((None, name, "missing: %s" % package))
        return
    for line in done.stdout.decode("utf-8", "replace").splitlines():
        found = re.match(r"(not )?ok (.*)", line)
        if line.startswith("skip "):
            report.append((None, name + ": " + line[5:].partition(" - ")[0],
                           line.partition(" - ")[2]))
        if found:
            what, _, why = found.group(2).partition(" - ")
            report.append((not found.group(1), "%s: %s" % (name, what), why))
    report.append((done.returncode == 0, name + ": the script ends well",
                   done.stderr.decode("utf-8", "replace")[-2000:]))


def show(report):
    """Has run()'s report count."""
    for passed, name, why in report:
        if passed is None:
            tap.skip(name, why)
        else:
            tap.ok(passed, name, why)
