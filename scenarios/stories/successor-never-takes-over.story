# The successor crashes after it has volunteered. The leader refuses commands for one election timeout, and then serves
# again under its old ballot.
cluster 3
until leader 0
propose w to 0
advance 100ms
forget
starve take-over for 100ms
operator 0 transfer 2
advance 50ms
crash 2
propose x to 0
advance 700ms
propose y to 0
advance 100ms
answers
  x from n0: overloaded
  y from n0: done
show
  n0 leads 1.0  promised 1.0   applied: w y
  n1 follows    promised 1.0   applied: w y
  n2 down
reached handover-given-up
