# A quorum has voted for a stop-sign, and the leader crashes before it learns that. The next leader has to complete the
# change, and proposes nothing after it. The removed leader learns of it when it returns, and does not campaign again.
cluster 3
until leader 0
propose w to 0
advance 100ms
forget
operator 0 remove 0
advance 3ms
starve accepted for 100ms
advance 20ms
crash 0
advance 1s
propose x to 2
advance 100ms
restart 0
advance 2s
events configuration
    211ms n0 proposes configuration 1 of [1, 2]
    932ms n2 proposes configuration 1 of [1, 2]
    934ms n2 enters configuration 1 of [1, 2]
    935ms n1 enters configuration 1 of [1, 2]
   1370ms n0 enters configuration 1 of [1, 2]
show
  n0 follows    promised 1.0   applied: w x
  n1 follows    promised 3.2   applied: w x
  n2 leads 3.2  promised 3.2   applied: w x
reached stop-sign-adopted
