# Lists the tests of a binary. Its arguments are the command for that.
exec >"$SEEDFAST_SUITE/9" 2>&1
printf '\n[suite] program %s %s\n' "$SEEDFAST_PROGRAM" "$PWD"
lines=$("$@") || {
    printf '%s\n[suite] listed %s\n' "$lines" "$SEEDFAST_PROGRAM"
    exit
}
set -f
IFS='
'
for line in $lines; do
    printf '[suite] listed %s %s\n' "$SEEDFAST_PROGRAM" "$line"
done
