#!/usr/bin/python3
"""The assertions of t/lib/quick pass and fail exactly where Criterion's do."""

import itertools
import os
import re
import subprocess
import sys
import tempfile

sys.dont_write_bytecode = True
LIB = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib")
sys.path.insert(0, LIB)

import tap  # noqa: E402

INTEGERS = ("chr", "i32", "i64", "int", "llong", "long", "sz", "u8", "u16", "u32", "u64", "uint")
OPERANDS = {**dict.fromkeys(INTEGERS, ("-1", "0", "1LL << 32")), "str": ('"a"', "text", '"c"'),
            "dbl": ("0", "0.5", "0.0 / 0"), "flt": ("0", "0.5"), "ptr": ("0", "text")}
CRITERIA = [f"{name}({tag}, {a}, {b})" for name in ("eq", "ne", "lt", "le", "ge")
            for tag, values in OPERANDS.items() for a, b in itertools.product(values, repeat=2)]
CRITERIA += [f"zero({tag}, {a})" for tag in OPERANDS if tag != "str" for a in OPERANDS[tag]]
CRITERIA += ["0", "1", "2", "not(0)", "not(2)", "not(zero(int, 0))", "not(zero(int, 1))",
             "lt(int, n++, n++)", *(f"epsilon_eq(dbl, {a}, 2, 0.5)" for a in (1, 1.5, 2.5, 3))]
SOURCE = "\n".join([
    "#include <criterion/criterion.h>", "#include <criterion/new/assert.h>",
    'Test(a, passes) { cr_assert(eq(int, 1, 1), "never"); }',
    'Test(a, ends) { cr_assert(eq(int, 6 * 7, 1), "in round %d", 9);', "cr_expect(0); }",
    'Test(a, is_fatal) { cr_fatal("why");', "cr_expect(0); }",
    'Test(a, goes_on) { int n = 0; char text[] = "a";',
    *(f"cr_expect({criterion});" for criterion in CRITERIA), "}"])


def run(*flags):
    """Returns the exit code, the failed tests and lines, and all output."""
    with tempfile.TemporaryDirectory(prefix="magpie-t-") as folder:
        subprocess.run(["cc", "-w", *flags, "-xc", "-", "-lcriterion", "-o", folder + "/test"],
                       input=SOURCE, text=True, check=True)
        done = subprocess.run([folder + "/test", "--jobs", "1"], capture_output=True, text=True,
                              errors="replace", check=False)
    lines = {SOURCE.split("\n")[int(n) - 1] for n in re.findall(r"<stdin>:(\d+)", done.stderr)}
    return done.returncode, lines | set(re.findall(r"FAIL\] a::\w+", done.stderr)), done.stderr


def verdicts_are_those_of_criterion():
    _, theirs, _ = run()
    code, ours, said = run("-I", LIB + "/quick")
    tap.between(len(theirs), len(CRITERIA) // 4, len(CRITERIA) * 3 // 4, "Criterion fails some")
    tap.is_((code, sorted(ours ^ theirs)), (1, []), "the same assertions and tests fail")
    tap.ok(re.search(r"6 \* 7, 1\) in round 9\n.* 42\n", said), "with message and values", said)


tap.run([verdicts_are_those_of_criterion])
