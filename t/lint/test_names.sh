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

# Prints "test NAME" for each test.  The names have these forms:
#     text, text.noreply          a script of t/system, and a function in it
#     t/cluster/quorum.join       a scenario of t/cluster
#     store/replica/merge.newer_wins      a test of t/unit
#     t/sim/nodes                 a program of t/sim or t/stress
test_names() {
    for script in t/system/*.py; do
        module=${script##*/}
        echo "test ${module%.py}"
        sed -n "s|^def \([a-z0-9_]*\)(.*|test ${module%.py}.\1|p" "$script"
    done
    for script in t/cluster/*.py; do
        scenarios "$script" | sed "s|^|test ${script%.py}.|"
    done
    for program in t/unit/*/*.c t/unit/*/*/*.c t/unit/*/*/*/*.c; do
        module=${program#t/unit/}
        sed -n "s|^Test([a-z0-9_]*, \([a-z0-9_]*\)[,)].*|test ${module%.c}.\1|p" "$program"
    done
    for program in t/sim/*.c t/stress/*.c; do
        echo "test ${program%.c}"
    done
}
