# The leader's accepts are sent before its own vote is written, and it crashes at that moment. The followers are a
# quorum without it: x is chosen, and only its proposer has no vote for it (bug class of crashes inside a turn).
cluster 3
until leader 0
propose a to 0
advance 100ms
forget
crash 0 power after 1
propose x to 0
until 2 accepts slot 3
restart 0
advance 5ms
# It recovers only slots 0 to 2, without its own vote for x.
events
    210ms n0 proposes x at 3 under 1.0
    211ms n2 accepts slot 3 under 1.0
    211ms n1 accepts slot 3 under 1.0
    211ms n0 restarts, promised 1.0, 3 votes
until leader
  n1
advance 100ms
events slot 3
    316ms n0 learns that slot 2 is decided
    722ms n1 prepares 2.1 from slot 3
    724ms n1 accepts slot 3 under 2.1
    725ms n2 accepts slot 3 under 2.1
    725ms n0 accepts slot 3 under 2.1
    726ms n1 learns that slot 3 is decided
    775ms n0 learns that slot 3 is decided
    775ms n2 learns that slot 3 is decided
show
  n0 follows    promised 2.1   applied: a x
  n1 leads 2.1  promised 2.1   applied: a x
  n2 follows    promised 2.1   applied: a x
