#!/bin/sh
# actionlint finds nothing in the workflows of the hosted CI.
set -eu
# shellcheck source=t/lint/new_files.sh
. "${top_srcdir:-.}/t/lint/new_files.sh"
require actionlint contrib/install-linters
new_files '^\.github/workflows/.*\.ya?ml$' | run_on_files actionlint
