# The exit codes, and the lines that scripts look for. The runs of the toy protocol never change.

exits 0 seedfast --version
prints '^seedfast [0-9]+\.[0-9]+\.[0-9]+'
exits 2 seedfast run absent
prints '^error: '

exits 0 seedfast run toy --seeds 0..10 --jobs 1 --shard 1/2 --out part
ends_with '^HELD  5 seeds'
exits 2 seedfast merge part
prints '^MISSING  shard 2/2'
ends_with '^INCOMPLETE  5 seeds'
exits 0 seedfast explore toy -k 1 --deviations power --jobs 1
ends_with '^HELD  '

bundle=found/toy-double-vote-26.repro
exits 1 seedfast run toy-double-vote --seeds 0..100 --jobs 1 --out found --junit junit.xml
prints '^BROKEN  .*toy-double-vote, seed 26' '^ +replay it +seedfast replay toy-double-vote 26$' "^ +its bundle +$bundle$"
ends_with '^BROKEN  1 of 27 seeds: T1 in toy-double-vote'
exits 0 cat junit.xml
prints '<testsuite name="toy-double-vote" .*failures="1"' '<property name="seeds" value="27"/>' '<failure '
exits 1 seedfast merge found --annotate
prints '^::error '

exits 0 seedfast replay toy 1 --verbose
prints '^HELD  toy, seed 1' '^ +trace +df7d0a15f9b30ba63533742797c39e09 ' '^ +0\.004620414s n1 +/1 +durable +1\.1 '
exits 1 seedfast replay $bundle --check
prints '^BROKEN  .*toy-double-vote, seed 26' '^ +trace +482ac804dce0a57b23d2717f7da92c7d '
exits 0 seedfast shrink $bundle --jobs 1
prints '^SHRUNK  .*toy-double-vote, seed 26' '^ +replay it +seedfast replay seedfast-failures/toy-double-vote-26-shrunk.repro$'

exits 1 seedfast fixed $bundle --jobs 1
ends_with '^NOT FIXED  '
sed s/toy-double-vote/toy/ $bundle >mended.repro
exits 0 seedfast fixed mended.repro --jobs 1 --variations 5 --rate 50/100
ends_with '^FIXED  '
