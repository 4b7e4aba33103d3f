# A leader hands over only when its commands are decided, so that no client is left in doubt.
cluster 3
until leader 0
propose w to 0
advance 100ms
forget
starve accepted for 100ms
propose x to 0
advance 10ms
operator 0 transfer 2
advance 50ms
show
  n0 leads 1.0  promised 1.0   applied: w
  n1 follows    promised 1.0   applied: w
  n2 follows    promised 1.0   applied: w
until leader 2
advance 100ms
answers
  x from n0: done
show
  n0 follows    promised 2.2   applied: w x
  n1 follows    promised 2.2   applied: w x
  n2 leads 2.2  promised 2.2   applied: w x
reached took-over
