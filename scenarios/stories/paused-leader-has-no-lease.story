# A leader is paused, and its lease runs out. The first thing that it finds afterwards is a read, and it has not noticed its
# successor yet. The lease is checked when the read is processed, so the state without `b` is not returned (I36).
cluster 3 leases
until leader 0
propose a to 0
advance 500ms
forget
cut 0 | 1 2
pause 0 for 3s
read from 0
until leader 2
propose b to 2
advance 4s
answers
  b from n2: done
  read from n0: not the leader
