# An isolated leader with a slow clock serves reads as long as its lease lasts, during which no other node can be elected.
# When the next leader has acknowledged a write, the old one no longer answers from its own state (I36).
cluster 3 leases
until leader 0
propose a to 0
advance 500ms
forget
drift 0 by -100000000
cut 0 | 1 2
advance 50ms
read from 0
advance 10ms
answers
  read from n0: [a]
until leader 2
propose b to 2
advance 20ms
read from 0
advance 20ms
answers
  b from n2: done
  read from n0: not the leader
