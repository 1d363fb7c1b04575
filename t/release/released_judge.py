#!/usr/bin/python3
"""Tests how t/released/run.py judges the output of a release's script."""

import os
import sys

sys.dont_write_bytecode = True
HERE = os.path.dirname(os.path.abspath(__file__))
sys.path[:0] = [os.path.join(HERE, "..", "lib"), os.path.join(HERE, "..", "released")]

import tap  # noqa: E402
from run import faults, parse_differences  # noqa: E402

LISTED = "wording: A reason\nof two lines.\n    0.4.0 t/system/text.py port * is [named]\n"
RACE = LISTED.replace("wording", "race")
PASSES = "ok 1 - port 7 is [named]\n1..1\n"
FAILS = "not " + PASSES


def only_listed_checks_may_fail():
    for why, listed, output, code, count in (
            ("all checks pass", "", PASSES, 0, 0),
            ("a listed check fails", LISTED, FAILS, 1, 0),
            ("an unlisted check fails", "", FAILS, 1, 1),
            ("a longer name is another check", LISTED, FAILS.replace("]", "] too"), 1, 2),
            ("a listed check passes", LISTED, PASSES, 0, 1),
            ("a listed check is gone", LISTED, "ok 1 - other\n1..1\n", 0, 1),
            ("a race is lost", RACE, FAILS, 1, 0),
            ("a race is won", RACE, PASSES, 0, 0),
            ("the script breaks off", LISTED, FAILS.replace("1..1\n", ""), 1, 1),
            ("the script crashes at its end", "", PASSES, -11, 1),
            ("a check is skipped", "", "ok 1 - a # SKIP no root\n1..1\n", 0, 1),
            ("the script is skipped", "", "1..0 # SKIP no root\n", 0, 1)):
        found = faults(output, code, parse_differences(listed))
        tap.is_(len(found), count, why, found)


def check_without_a_reason_is_refused():
    for text in (LISTED.split("\n", 2)[2], LISTED.replace("wording", "other"),
                 LISTED.replace("\n ", "\n\n ")):
        try:
            tap.ok(False, repr(text), parse_differences(text))
        except ValueError:
            tap.ok(True, repr(text))


if __name__ == "__main__":
    tap.run([only_listed_checks_may_fail, check_without_a_reason_is_refused])
