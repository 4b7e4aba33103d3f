# A leader hands over only when its commands are decided, so that no client is left in doubt.
cluster 3
until leader 0
advance 100ms
forget
starve accepted for 100ms
propose x to 0
advance 10ms
operator 0 transfer 2
advance 50ms
show
until leader 2
advance 100ms
answers
show
reached took-over
