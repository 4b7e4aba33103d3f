# The first process of a suite. Its arguments are the suite's command; `messages.rs` describes the messages.
#
# Runners redirect and close descriptors, so their hooks reopen 8 and 9 of this process.
exec 8<&0 9>&1 2>&1 </dev/null
send() { printf '\n[suite] %s\n' "$*"; }

if [ -n "$SEEDFAST_JUNIT" ]; then
    # The pattern is expanded, but not split at spaces.
    IFS=
    send ready
    while read -r selection <&8; do
        rm -f $SEEDFAST_JUNIT
        (eval 'exec "$@"' "$selection" 8<&- 9>&-)
        status=$?
        for report in $SEEDFAST_JUNIT; do
            [ -f "$report" ] && send report && cat "$report"
        done
        send "exit $status"
    done
else
    send "descriptors /proc/$$/fd"
    ("$@" 8<&- 9>&-)
    send "exit $?"
    # The command has only listed the tests of some programs. The driver puts one of those in place of this path.
    while read -r directory <&8; do
        cd "$directory" && (/opt/seedfast/selected 8<&- 9>&-)
        send "exit $?"
    done
fi
