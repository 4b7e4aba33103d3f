# A directory after `--`, and a damaged regression of another scenario.
exits 0 seedfast init --no-trial -- new
exits 0 test -f new/cluster.toml

mkdir -p seedfast-regressions/unrelated
echo damaged >seedfast-regressions/unrelated/one.regression
exits 0 seedfast run toy --seeds 0..1 --jobs 1
