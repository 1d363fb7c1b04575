#!/bin/sh
# The files of `make install DESTDIR=` do the main job and include the whole manual, whose links
# lead to installed files.  `make uninstall` removes them all.
set -eu
unset MAKEFLAGS MFLAGS
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT

make -s -C "$top_builddir" install DESTDIR="$root"
bin=$(dirname "$(find "$root" -type f -name magpied)")
ls "$bin/magpiectl" "$bin/magpie-bench"
PATH=$bin:$PATH "$top_srcdir/t/package/main-job"
manual=$(dirname "$(find "$root" -name install.md)")
for page in "$top_srcdir"/doc/*.md; do
    cmp "$page" "$manual/${page##*/}"
done
env top_srcdir="${manual%/*}" "$top_srcdir/t/lint/manual"
make -s -C "$top_builddir" uninstall DESTDIR="$root"
! find "$root" ! -type d | grep .
