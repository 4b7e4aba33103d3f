# The fault of single-server changes in Raft (Ongaro, raft-dev, July 2015): two leaders in a row each begin a change
# that the other has not seen, and the majorities of the two results do not intersect. Here a majority of the old voters
# decides each change, so only one of them takes effect.
cluster 4
until leader 0
propose w to 0
advance 100ms
forget
cut 0 | 1 2 3
operator 0 remove 3
until leader 3
advance 100ms
operator 3 remove 0
advance 100ms
cut 0 2 | 1 3
propose x to 3
advance 2s
propose y to 0
advance 100ms
mend
advance 1s
events configuration
    209ms n0 proposes configuration 1 of [0, 1, 2]
   1212ms n3 proposes configuration 1 of [1, 2, 3]
   1215ms n3 enters configuration 1 of [1, 2, 3]
   1216ms n1 enters configuration 1 of [1, 2, 3]
   1216ms n2 enters configuration 1 of [1, 2, 3]
   1516ms n0 enters configuration 1 of [1, 2, 3]
answers
  x from n3: done
  y from n0: not the leader
show
  n0 follows    promised 1.0   applied: w
  n1 follows    promised 3.3   applied: w x
  n2 follows    promised 3.3   applied: w x
  n3 leads 3.3  promised 3.3   applied: w x
