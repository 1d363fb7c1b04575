#!/bin/sh
# Clusters of each release before the last one are upgraded node by node under load, too.
set -eu
export PYTHONPATH="${top_srcdir:?}/t/lib"
commits=$(python3 -c 'import releases; print(*list(releases.RELEASES.values())[:-1])')
for commit in $commits; do
    results=$(TESTS='' RELEASE_COMMIT=$commit python3 "$top_srcdir/t/release/upgrade.py") || bad=1
    printf '%s\n' "# from $commit" "$results"
    case $results in *'# SKIP'*) skipped=77 ;; esac
done
exit "${bad:-${skipped:-0}}"
