# Runs the script $1 of a release, with the functions by which it states what it expects.
set -eu

fail() {
    cat stdout stderr >&2
    echo "\`$command\` printed the above, and should $1" >&2
    exit 1
}

# exits CODE COMMAND..
exits() {
    expected=$1
    shift
    command=$*
    code=0
    "$@" >stdout 2>stderr || code=$?
    [ "$code" = "$expected" ] || fail "exit with $expected, not with $code"
}

# prints PATTERN..: each pattern matches a line of the last command.
prints() {
    for pattern; do
        grep -Eq -e "$pattern" stdout stderr || fail "print a line like $pattern"
    done
}

# ends_with PATTERN: it matches the last line of that command's standard output.
ends_with() {
    tail -n 1 stdout | grep -Eq -e "$1" || fail "end with a line like $1"
}

. "$1"
