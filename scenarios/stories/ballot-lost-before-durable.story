# A candidate crashes before its own promise is durable. It has not sent a prepare, so its next incarnation may use the
# same ballot: no other node has received it.
cluster 3
disk 0 by 20ms for 1s
# The other nodes are prevented from campaigning.
starve pre-vote-reply to 1 for 2s
starve pre-vote-reply to 2 for 2s
advance 194ms
# Pre-votes were granted; 1.0 is being written.
crash 0 power
events
    158ms n0 prepares 1.0 from slot 0
    158ms n0 promises 1.0, no votes
    159ms n1 promises 1.0, no votes
    159ms n2 promises 1.0, no votes
    160ms n0 leads 1.0
    160ms n0 proposes a no-op at 0 under 1.0
    161ms n1 accepts slot 0 under 1.0
    161ms n2 accepts slot 0 under 1.0
    162ms n0 learns that slot 0 is decided
restart 0
until leader 0
events n0
    290ms n0 restarts, promised 1.0, 1 votes
    742ms n0 prepares 2.0 from slot 0
    742ms n0 promises 2.0, votes 0@1.0
    744ms n0 leads 2.0
    744ms n0 proposes a no-op at 0 under 2.0
    744ms n0 proposes a no-op at 1 under 2.0
show
  n0 leads 2.0  promised 2.0   applied:
  n1 follows    promised 2.0   applied:
  n2 follows    promised 2.0   applied:
