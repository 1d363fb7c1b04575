# shellcheck shell=sh disable=SC2034 # the scripts use the variables
# Defines what the steps of a release share.  doc/dev/releasing.md lists the steps.
top=$(cd "$(dirname "$0")/../.." && pwd)
version=$("$top/contrib/version")
architectures=${ARCHITECTURES:-amd64 arm64}
PATH=$top/build-check/release-tools/bin:$PATH

# The files that users download, and the images that wait for their push.
out=$(realpath -m "${RELEASE_DIR:-$top/build-release}")
files=$out/files
images=$out/images

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' INT TERM HUP

fail() {
    echo "$0: $*" >&2
    exit 1
}

usage() {
    sed -n 's/^# usage:/usage:/p' "$0" >&2
    exit 2
}

require() { # file, the step that makes it
    [ -s "$1" ] || fail "$1 is missing; run contrib/release/$2"
}

# Changes into a fresh copy of the tarball, so that no other file can reach a release.
enter_sources() {
    require "$files/magpie-$version.tar.gz" tarball
    tar -xzf "$files/magpie-$version.tar.gz" -C "$work" --no-same-owner
    cd "$work/magpie-$version" || exit
}

# Sets image and charts.  Registries refuse the capital letters that the name of an owner may have.
set_names() { # REGISTRY/OWNER
    prefix=$(echo "$1" | tr '[:upper:]' '[:lower:]')
    echo "$prefix" | grep -qxE '[a-z0-9-]+[.:][a-z0-9.:-]+(/[a-z0-9][a-z0-9._-]*)+' ||
        fail "'$1' does not have the form REGISTRY/OWNER, such as ghcr.io/example"
    image=$prefix/magpie
    charts=$prefix/charts
}

# Fails unless all containers of the packaged chart have the image of this release.
check_chart() {
    helm template "$files/magpie-$version.tgz" --set gateway.enabled=true > "$work/rendered"
    named=$(sed -n 's/^[ -]*image: "\(.*\)"$/\1/p' "$work/rendered" | sort -u)
    [ "$named" = "$image:$version" ] || fail "the chart names $named instead of $image:$version"
}
