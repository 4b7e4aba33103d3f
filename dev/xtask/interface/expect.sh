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

# holds PROGRAM SEEDS: a correct program raises no alarm and no warning.
holds() {
    exits 0 "$1" run --seeds "0..$2" --strict --no-shrink
    ends_with '^HELD'
}

# eventually COMMAND..: it succeeds within a minute.
eventually() {
    command=$*
    deadline=$(($(date +%s) + 60))
    until "$@" >stdout 2>stderr; do
        [ "$(date +%s)" -lt $deadline ] || fail "succeed within a minute"
        sleep 0.1
    done
}

# port N: prints one of the free ports of loopback, which count from 0.
port() {
    echo "$PORTS" | cut -d ' ' -f $(($1 + 1))
}
# member ID: prints the addresses of a node as in --cluster. Ids 0 to 5 have the ports ID and ID + 6.
member() {
    echo "$1=127.0.0.1:$(port "$1")/$(port $(($1 + 6)))"
}

# start NAME COMMAND..: runs a server until `stop NAME`, or until the script ends.
start() {
    server=$1
    shift
    "$@" >>"$server.log" 2>&1 &
    echo $! >"$server.server"
}
stop() {
    kill -9 "$(cat "$1.server")" || true
    wait "$(cat "$1.server")" || true
    rm "$1.server"
} 2>/dev/null
stop_all() {
    for file in *.server; do
        [ ! -e "$file" ] || stop "${file%.server}"
    done
}

# serve PROGRAM ID..: starts nodes of a protocol on the directories PROGRAM/ID.
serve() {
    program=$1
    shift
    cluster=$(for id; do member "$id"; done | paste -s -d ,)
    for id; do
        start "$program$id" "$program" serve --data "$program/$id" --cluster "$cluster"
    done
}
# responds REQUEST RESPONSE: the nodes of the last `serve` do.
responds() {
    eventually "$program" call --cluster "$cluster" "$1"
    [ "$(cat stdout)" = "$2" ] || fail "print $2"
}

trap stop_all EXIT
trap 'exit 2' INT TERM

. "$1"
