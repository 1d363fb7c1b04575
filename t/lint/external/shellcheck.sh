#!/bin/sh
# ShellCheck finds nothing in new shell scripts.
set -eu
# shellcheck source=t/lint/new_files.sh
. "${top_srcdir:-.}/t/lint/new_files.sh"
require shellcheck 'apt-get install shellcheck'
new_scripts sh 'sh|bash' | run_on_files shellcheck --external-sources
