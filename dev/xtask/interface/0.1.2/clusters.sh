# Cluster files, and the lines that programs print for the judges.

mkdir shared
printf '{host}' >shared/text
printf '%s\n' '-----BEGIN CERTIFICATE-----' c2VlZGZhc3Q= '-----END CERTIFICATE-----' >root.pem
printf '%s\n' '#!/bin/sh' 'echo "$(cat third)$ORDER"; cat second' >reader.sh
exits 0 seedfast replay keys.toml 1 --verbose --kind log
prints ' log +\[seedfast\] started$' ' log +\[seedfast\] exited with status 0$' '^HELD  keys.toml, seed 1'

# client SETTING COMMAND: writes one.toml.
client() {
    printf '%s\n' 'faults = []' "$1" '[client.one]' "command = '''$2'''" >one.toml
}
holds() {
    exits 0 seedfast replay one.toml 1 "$@"
}
breaks() {
    exits 1 seedfast run one.toml --seeds 0..1 --jobs 1 --rerun 0 --no-shrink --json
    prints "\"invariant\":\"$1\""
}

for rule in 'never = "a"' 'unique = "slot"' 'agree = "slot"' 'at_end = "absent"' 'eventually = "absent", within = "1s"' \
    'every = "a slot", has = "absent"' 'every = "a slot", follows = "b slot"'; do
    client "judges.rule = { $rule }" 'echo a slot 1; echo b slot 1 >&2'
    breaks rule
done
client 'machine_paths = ["/etc/shells"]' 'test -e /etc/shells' && holds
client '' 'kill -ABRT $$' && breaks crash
client 'settle = "1s"' 'sleep 30' && breaks 'clients finish'
client 'max_descriptors = 4' 'exec 3<&0 4<&0 5<&0; sleep 1' && breaks 'descriptor limit'
client 'absent = 1' true && exits 2 seedfast run one.toml
prints '^error: one.toml, line 2: '

# entries ENTRY..: a client prints these lines of a history, one after the other.
entries() {
    client '' "$(printf 'echo "[history] %s"; sleep 0.01\n' "$@")"
}
entries 'a read - x' 'a ok' 'a write 7 x' 'a ok' 'b write 8 x' 'b failed' 'c read - x' 'c ok 7' 'doubt write 9 x' 'c read - x' 'c ok 9' \
    '1 list - two words' '1 ok ' '2 append 0 two words' '2 ok' '3 append 5 two words' '3 ok' '4 list - two words' '4 ok 0 5'
holds --history history
exits 0 cat history
prints '^\{"index":[0-9]+,"time":[0-9]+,"process":[0-9]+,"type":"invoke","f":"write","key":"register-0","value":7' \
    '"type":"fail","f":"write"' '"type":"ok","f":"append"' '"type":"ok","f":"read","key":"list-1","value":\[0,5\]'
entries 'a write 7 x' 'a ok' 'b read - x' 'b ok' && breaks linearizable
entries 'a write 7 x' 'a failed' 'b read - x' 'b ok 7' && breaks linearizable
entries 'a append 1 x' 'a ok' 'a append 2 x' 'a ok' 'b list - x' 'b ok 2 1' && breaks linearizable
entries 'a ok' && breaks history

# assertion TYPE DISPLAY_TYPE CONDITION: a client reports an assertion as the SDKs of Antithesis do.
assertion() {
    fields='"message":"claim","id":"claim","hit":true,"must_hit":true,"location":{"file":"a.py","begin_line":1}'
    line="{\"antithesis_assert\":{\"assert_type\":\"$1\",\"display_type\":\"$2\",\"condition\":$3,$fields}}"
    client '' "echo '$line' >\$ANTITHESIS_SDK_LOCAL_OUTPUT"
}
assertion always Always true && holds
assertion sometimes Sometimes false && holds
assertion always Always false && breaks claim
