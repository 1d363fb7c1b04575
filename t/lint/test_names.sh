# shellcheck shell=sh
# Lists the tests, for the linters that check references to them.  Source it in the top folder.

# Prints the scenarios of a script that `make check` runs: those in QUICK, or else those that its
# last lines name.
scenarios() {
    if grep -q '^QUICK = ' "$1"; then
        sed -n '/^QUICK = /,$ { p; /\]$/q; }' "$1"
    else
        sed -n '/^def main(/,$p; /^if __name__/,$p' "$1"
    fi | tr -c 'a-z0-9_' '\n' | grep -xF "$(sed -n 's/^def \([a-z0-9_]*\)(.*/\1/p' "$1")"
}

# Prints "test NAME" for each test of the short check, and "long NAME" for the others.  The names
# have these forms:
#     text, text.noreply          a script of t/system, and a function in it
#     t/cluster/quorum.join       a scenario of t/cluster
#     store/merge.newer_wins      a test of t/unit
#     t/sim/nodes                 a program of t/sim or t/stress
#     t/scenarios/links.relay     a function of t/scenarios, t/integration or t/release; or its script
test_names() {
    # shellcheck disable=SC2016,SC2086 # the program is for awk
    find t/system t/scenarios t/integration t/release -maxdepth 1 -name '*.py' -exec ${AWK:-awk} '
        FNR == 1 {
            name = substr(FILENAME, 1, length(FILENAME) - 3)
            print name = sub(/^t\/system\//, "", name) ? "test " name : "long " name
        }
        sub(/^def /, "") && sub(/\(.*/, "") { print name "." $0 }' {} +
    for script in t/cluster/*.py; do
        scenarios "$script" | sed "s|^|test ${script%.py}.|"
    done
    grep -r '^Test(' t/unit --include='*.c' |
        sed -n '/LONG_ONLY/ s/^/long /; /^long/! s/^/test /
            s|t/unit/\(.*\)\.c:Test([a-z0-9_]*, \([a-z0-9_]*\)[,)].*|\1.\2|p'
    for program in t/sim/*.c t/stress/*.c; do
        echo "test ${program%.c}"
    done
}
