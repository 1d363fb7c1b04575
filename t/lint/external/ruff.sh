#!/bin/sh
# Ruff finds nothing in new Python files; ruff.toml has the rules.
set -eu
# shellcheck source=t/lint/new_files.sh
. "${top_srcdir:-.}/t/lint/new_files.sh"
require ruff contrib/install-linters
new_scripts py 'python3?' | run_on_files ruff check --no-cache
