# The models that this release added.
. ./common

# operation FUNCTION ARGUMENT RESULT: prints an invocation and its completion.
operation() {
    printf '{"process":0,"type":"%s","f":"%s","value":%s}\n' invoke "$1" "$2" ok "$1" "$3"
}
# judged MODEL WRITE VALUE READ ARGUMENT RIGHT WRONG: after the write, a read may return only the first result.
judged() {
    { operation "$2" "$3" "$3" && operation "$4" "$5" "$6"; } >history
    exits 0 seedfast check history --model "$1"
    { operation "$2" "$3" "$3" && operation "$4" "$5" "$7"; } >history
    exits 1 seedfast check history --model "$1"
}
judged broadcast broadcast 7 read null '[7]' '[]'
judged pn-counter add -2 read null -2 0
judged sequential write 1 read 1 '[1,["1_1","1_0"]]' '[1,["1_1",null]]'
judged multi-register txn '[["write","x",1]]' txn '[["read","x",null]]' '[["read","x",1]]' '[["read","x",2]]'
for model in consistent-view cursor-stability monotonic-atomic-view read-atomic update-atomic; do
    judged $model txn '[["append","x",1]]' txn '[["r","x",null]]' '[["r","x",[1]]]' '[["r","x",[2]]]'
done

operation echo 1 '{"echo":1}' >history
exits 0 seedfast check history --model echo
operation echo 1 '{"echo":2}' >history
exits 1 seedfast check history --model echo

{ operation write 1 1 && operation write 2 2; } >history
operation read null '[1,2]' >>history
exits 0 seedfast check history --model comments
operation read null '[2]' >>history
exits 1 seedfast check history --model comments

operation send '[["send","x",7]]' '[["send","x",[0,7]]]' >history
operation poll '[["poll"]]' '[["poll",{"x":[[0,7]]}]]' >>history
exits 0 seedfast check history --model kafka
operation send '[["send","x",8]]' '[["send","x",[0,8]]]' >>history
exits 1 seedfast check history --model kafka

# This adapter logs each request, and refuses all but the setup.
cat >adapter.sh <<'END'
while read -r line; do
    echo "$line" >&2
    case $line in
    *'"f":"setup"'*) echo '{"type":"ok"}' ;;
    *) echo '{"type":"fail","error":"refused"}' ;;
    esac
done
END
cat >one.toml <<'END'
faults = []
workload.one = { command = "sh adapter.sh", files = ["adapter.sh"], kind = "cas-register", cas_from_null = true }
judges.rule.never = '"value":[null,'
END
breaks rule
