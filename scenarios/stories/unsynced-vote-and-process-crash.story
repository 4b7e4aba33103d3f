# The process crashes when a vote is written and its barrier is in flight. The kernel keeps running, so the next
# incarnation can read the vote. It makes the vote durable before it reports it, and no leader has counted it before.
cluster 3
until leader 0
propose a to 0
advance 100ms
forget
cut 0 1 | 2
disk 1 by 20ms for 200ms
propose x to 0
until 0 accepts slot 3
advance 30ms
answers
  none
crash 1
restart 1
advance 500ms
events
    210ms n0 proposes x at 3 under 1.0
    210ms n0 accepts slot 3 under 1.0
    323ms n1 restarts, promised 1.0, 4 votes
    406ms n1 accepts slot 3 under 1.0
    407ms n0 learns that slot 3 is decided
    456ms n1 learns that slot 3 is decided
answers
  x from n0: done
