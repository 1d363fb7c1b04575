# shellcheck shell=sh
# Finds the files that are newer than release 0.2.0, for the linters that read only those.
# A linter sources this file, which changes to the top of the source tree.
cd "${top_srcdir:-.}" || exit 1
baseline=5a675a3
linters=$PWD/build-check/linters
PATH=$linters/conda/bin:$linters/npm/node_modules/.bin:$PATH

# An unpacked tarball may lie inside a clone, so the history must be that of this very folder.
has_history() {
    [ -e .git ] && git cat-file -e "$baseline^{commit}" 2>/dev/null
}

# Prints the new files whose path matches, committed or not.  A file that was moved stays old.
new_files() { # extended regular expression
    {
        git ls-tree -r --name-only $baseline | sed 's/^/old\t/'
        git log --reverse --topo-order -M --diff-filter=R --name-status --format= $baseline..HEAD
        git diff -M --diff-filter=R --name-status HEAD
        git ls-files --deleted | sed 's/^/old\t/'
        git ls-files --cached --others --exclude-standard | sed 's/^/now\t/'
    } | pattern=$1 awk -F '\t' '
        $1 == "old" { old[$2] = 1 }
        $1 ~ /^R/ && $2 in old { old[$3] = 1; delete old[$2] }
        $1 == "now" && !($2 in old) && $2 ~ ENVIRON["pattern"] && $2 !~ /\/(corpus|vendor)\// {
            print $2
        }'
}

# Prints the new files that have the suffix, or no suffix and a first line that names the program.
new_scripts() { # suffix, extended regular expression for the interpreter
    new_files "\\.$1\$"
    new_files '(^|/)[^./]+$' | while read -r file; do
        if [ -f "$file" ] && head -n 1 "$file" | grep -qaE "^#!.*[/ ]($2)( |\$)"; then
            echo "$file"
        fi
    done
}

skip() { # reason
    echo "SKIPPED: $1"
    exit 77
}

# Skips the test unless the program and the history are there.
require() { # program, how to install it
    command -v "$1" > /dev/null || skip "$1 is missing: $2"
    has_history || skip "the git history back to $baseline is missing, which tells the new files"
}

# Runs a command with the files of the standard input as further arguments, if there are any.
run_on_files() { # options of xargs, command...
    files=$(cat)
    echo "$(printf '%s' "$files" | grep -c '') new files"
    printf '%s' "$files" | xargs -r -d '\n' "$@"
}
