# Only the leader has voted for a stop-sign when it is cut off. The others elect a leader and decide another value in
# that slot. A configuration that took effect when it was accepted would now exist beside theirs.
cluster 3
until leader 0
propose w to 0
advance 100ms
forget
operator 0 remove 1
advance 1ms
starve accept for 100ms
advance 2ms
cut 0 | 1 2
until leader 2
propose x to 2
advance 100ms
mend
advance 1s
events configuration
    211ms n0 proposes configuration 1 of [0, 2]
show
  n0 follows    promised 1.0   applied: w x
  n1 follows    promised 2.2   applied: w x
  n2 leads 2.2  promised 2.2   applied: w x
