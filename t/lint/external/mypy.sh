#!/bin/sh
# New Python files outside t/ have annotations, and their types are right.
set -eu
# shellcheck source=t/lint/new_files.sh
. "${top_srcdir:-.}/t/lint/new_files.sh"
require mypy 'apt-get install mypy'
# One at a time, since scripts of different folders may have the same name.
new_scripts py 'python3?' | sed '/^t\//d' |
    run_on_files -n 1 mypy --strict --follow-imports=silent --cache-dir=/dev/null
