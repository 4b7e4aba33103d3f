# The power fails when a vote is written and its barrier is in flight. The vote may be lost. The leader has not counted
# it; it sends the accept again, and only then the client gets a response (bug S01, for votes).
cluster 3 seed 3
until leader 0
propose a to 0
advance 100ms
forget
cut 0 1 | 2
disk 1 by 20ms for 200ms
propose x to 0
until 0 accepts slot 3
advance 5ms
answers
  none
crash 1 power
restart 1
advance 500ms
events
    210ms n0 proposes x at 3 under 1.0
    210ms n0 accepts slot 3 under 1.0
    297ms n1 restarts, promised 1.0, 3 votes
    306ms n1 learns that slot 2 is decided
    392ms n1 accepts slot 3 under 1.0
    393ms n0 learns that slot 3 is decided
    406ms n1 learns that slot 3 is decided
answers
  x from n0: done
