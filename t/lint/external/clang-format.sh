#!/bin/sh
# New C files are formatted as .clang-format says.  With -i (make format), formats them.
set -eu
# shellcheck source=t/lint/new_files.sh
. "${top_srcdir:-.}/t/lint/new_files.sh"
# Other versions break some lines differently.
require clang-format-22 'apt-get install clang-format-22'
[ $# -gt 0 ] || set -- --dry-run -Werror
new_files '\.[ch]$' | run_on_files clang-format-22 "$@"
