# shellcheck shell=sh
# Reads Markdown pages for the linters. The caller sets LC_ALL=C.

# Prints a page without its fenced blocks.
# shellcheck disable=SC2016 # the backticks are a fence
prose() {
    sed '/^ *```/,/^ *```/d' "$1"
}

# Prints the anchor of each heading, as GitHub derives it.
anchors() {
    prose "$1" | sed -n 's/^##* //p' | tr 'A-Z ' 'a-z-' | tr -cd 'a-z0-9_\n-'
}
