# The keys that this release added, known failures and regressions.
. ./common

mkdir bound
exits 0 seedfast replay keys.toml 1
client '' 'echo kept >/data/file'
exits 0 seedfast replay one.toml 0 --files copied --files-of one-0:/data
exits 0 grep -qr kept copied
exits 0 seedfast run one.toml --fresh --seeds 1 --jobs 1 --rerun 0 --json
prints '"first_seed":[0-9]'

client 'judges.rule.never = "bad"' 'echo bad order 12' && campaign 1
prints '^ +if known +.*\^rule: bad order #\$'
campaign 1 --json
prints '"new_failures":1' '"kind":"rule: bad order #"' '"known_line":"'
client 'judges.rule.never = "bad"
known = { later = "^rule: bad order #$", gone = ["absent"] }' 'echo bad order 12' && holds
prints 'not seen' 'mostly-known'
holds --json
prints '"known_failures":1' '"new_failures":0' '"known":"later"' '"reason":"gone"' '"pattern":"absent"'

# restart CODE FLAG..: runs the regressions and one seed of restart.toml.
restart() {
    code_of_campaign=$1
    shift
    exits "$code_of_campaign" seedfast run restart.toml --seeds 0..1 --jobs 1 --rerun 0 --no-shrink --json "$@"
}
restart 1
exits 0 seedfast keep seedfast-failures/restart-0.repro
exits 0 cp kept.regression seedfast-regressions/restart/*.regression
restart 1
prints '"regressions":\[\{' '"file":"' '"result":"failed"'
restart 1 --no-regressions
prints '"regressions":\[\]'
sed -i 's/echo restarted/echo recovered/' restart.toml
restart 0
prints '"result":"held"'
