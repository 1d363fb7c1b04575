#!/bin/sh
# MkDocs builds the manual without a warning, and each link of the site finds its page and heading.
set -eu
top=${top_srcdir:-.}
# shellcheck source=t/lint/new_files.sh
. "$top/t/lint/new_files.sh"
require mkdocs 'apt-get install mkdocs'
site=$(mktemp -d)
trap 'rm -rf "$site"' EXIT
export PYTHONDONTWRITEBYTECODE=1
mkdocs build --strict --site-dir "$site" > "$site.log" 2>&1 || bad=1
grep -v '^INFO  *-  \(Clean\|Building\|Documentation built\)' "$site.log" && bad=1
rm -f "$site.log"

cd "$site"
for page in *.html dev/*.html; do
    grep -o 'href="[^":]*#[^"]\{1,\}"' "$page" | sed 's/^href="//; s/"$//' | sort -u |
        while IFS='#' read -r file anchor; do
            [ -z "$file" ] && target=$page || target=$(dirname "$page")/$file
            grep -qF "id=\"$anchor\"" "$target" || echo "$page: $file#$anchor: no such heading"
        done
done | grep . && bad=1
exit "${bad:-0}"
