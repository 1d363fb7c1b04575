#!/bin/sh
# ESLint finds nothing in new JavaScript files; eslint.config.js has the rules.
set -eu
# shellcheck source=t/lint/new_files.sh
. "${top_srcdir:-.}/t/lint/new_files.sh"
# The configuration needs the packages that are installed beside this one.
require "$linters/npm/node_modules/.bin/eslint" contrib/install-linters
export NODE_PATH="$linters/npm/node_modules"
new_files '\.[cm]?js$' | run_on_files eslint --max-warnings 0
