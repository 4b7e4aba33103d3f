# The correct protocols of this release hold.
holds raft 100
holds craq 100

# Deployed intervals of up to a day, as a timer and counted in ticks.
for interval in timer:5000 timer:300000 timer:86400000 ticks:15000 ticks:300000; do
    export CASE="${interval%:*}" DEPLOYED_MS="${interval#*:}"
    holds protocols 100
done
prints 'setting `interval-ms`'
CASE=announcer holds protocols 100
CASE=chain holds protocols 20
