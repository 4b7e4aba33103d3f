# Promises are lost for two seconds: no node becomes leader, and nothing is decided. The first candidate repeats its
# ballot until its voters stop waiting for it. Afterwards a leader is elected.
cluster 3
starve promise for 2s
advance 2s
events prepares
    103ms n0 prepares 1.0 from slot 0
    410ms n0 prepares 1.0 from slot 0
   1014ms n0 prepares 1.0 from slot 0
   1586ms n1 prepares 2.1 from slot 0
until leader
  n1
advance 100ms
propose a to 1
advance 100ms
show
  n0 follows    promised 2.1   applied: a
  n1 leads 2.1  promised 2.1   applied: a
  n2 follows    promised 2.1   applied: a
