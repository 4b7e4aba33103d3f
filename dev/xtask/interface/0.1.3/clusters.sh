# The keys that this release added, and its violations and warnings.
. ./common

mkdir shared
printf 1 | tee one.txt >shared/one.txt
printf 2 >two.txt
exits 0 seedfast replay keys.toml 1 --set word=given --set families=crashes,pauses
exits 2 seedfast replay keys.toml 1 --set absent=1
exits 0 seedfast replay rules.toml 1

for rule in 'never_decreases = "slot "' 'unique = { pattern = "(s)lot" }' 'unique = { text = "slot", field = "a" }' \
    'agree = { text = "slot", field = "a", value = "b" }'; do
    client "judges.rule = { $rule }" 'echo slot 2 a=1 b=1; echo slot 1 a=1 b=2'
    breaks rule
done
client 'judge.own.command = "! grep -q bad"' 'echo bad' && breaks own
client 'test.own.command = "false"' true && breaks own
client 'max_output = "1KiB"' 'seq 1000' && breaks 'output limit'

# A warning fails only a strict campaign.
client 'judges.rule.unique = "absent"' 'echo line' && holds
prints '^WARNING  .*\(no-match; one.toml, seed 0\)' '^ +remedy +'
ends_with '^HELD  .*warning'
campaign 1 --strict
ends_with '^DOUBTFUL  '
holds --json --html page.html
prints '"evidence":\{"' '"warnings":\[\{' '"kind":"no-match"' '"scenario":"one.toml"' '"subject":"' '"what":"' '"remedy":"' \
    '"example":' '"seed":0' '"strict":false'
exits 0 grep -qi '<html' page.html
client 'strict = true
judges.rule.unique = "absent"' 'echo line' && campaign 1
client 'strict = true
allow_warnings = "no-match"
judges.rule.unique = "absent"' 'echo line' && holds

# A script replaces the drawn faults, and `shrink --script` prints one.
cat >one.toml <<'END'
numbers.COUNT = [1, 5]
server.db.command = "test -e /data/started && echo restarted; : >/data/started; exec sleep 1000"
client.user.command = "sleep 3"
judges.rule.never = "restarted"

[script]
seed = 7
numbers = { COUNT = 2 }
steps = [
    { at = "500ms", kind = "partition", groups = [["db-0"], ["user-0"]], lasts = "200ms" },
    { at = "1s", fault = "kill", on = "db-0", lasts = "100ms" },
]
END
breaks rule
exits 0 seedfast shrink one.toml 0 --jobs 1 --script
prints '^\[script\]$' '^steps = \[' '^seed = ' '^end = '
exits 1 seedfast replay one.toml 0 --pcap traffic.pcap
exits 0 test -s traffic.pcap

# The test templates of Antithesis.
cat >one.toml <<'END'
faults = []
faults_for = "1s"
[server.db]
command = "sleep 1000"
files."/opt/antithesis/test/v1/main/singleton_driver_fail" = "#!/bin/sh\nexit 1\n"
END
campaign 1
prints singleton_driver_fail

exits 0 seedfast schema
prints '"\$schema"' '"faults_for"'
exits 0 seedfast completions bash
exits 0 seedfast help --man
prints '^\.TH '
