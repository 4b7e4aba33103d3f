# n2 requests the pieces of a snapshot, gets no response and crashes, and so does the peer that it asked. It fetches the
# snapshot from the other peer, whose snapshot is at the same slot.
cluster 3 snapshots 4
until leader 0
propose a to 0
advance 100ms
cut 0 1 | 2
propose b to 0
advance 10ms
propose c to 0
advance 10ms
propose d to 0
advance 10ms
propose e to 0
advance 10ms
propose f to 0
advance 200ms
forget
mend
starve piece to 2 for 60ms
advance 80ms
crash 2
crash 0 power
restart 2
until 2 installs
until leader 1
advance 300ms
events n2
    529ms n2 restarts, promised 1.0, 3 votes
    775ms n2 has a durable snapshot below slot 8
    775ms n2 trims its log below slot 8
    775ms n2 installs a snapshot below slot 8
   1078ms n2 promises 2.1, no votes
   1080ms n2 accepts slot 8 under 2.1
   1130ms n2 learns that slot 8 is decided
show
  n0 down
  n1 leads 2.1  promised 2.1   applied: a b c d e f
  n2 follows    promised 2.1   applied: a b c d e f
