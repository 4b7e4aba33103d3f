# A power loss destroys promises that were written, but not yet durable. No candidate may have counted them (bug S01).
cluster 5 seed 2
disk 1 by 20ms for 1s
disk 2 by 20ms for 1s
disk 3 by 20ms for 1s
disk 4 by 20ms for 1s
until 0 prepares 1.0
advance 10ms
# Four promises are being written, and none was reported.
events
    107ms n0 prepares 1.0 from slot 0
    107ms n0 promises 1.0, no votes
crash 1 power
crash 2 power
crash 3 power
crash 4 power
restart 1
restart 2
restart 3
restart 4
# Some promises were preserved and some were not. All nodes get a new prepare, and only the new promises count.
until leader 0
events
    200ms n1 restarts, promised 0.0, 0 votes
    208ms n4 restarts, promised 0.0, 0 votes
    210ms n2 restarts, promised 0.0, 0 votes
    212ms n3 restarts, promised 0.0, 0 votes
    329ms n4 promises 1.0, no votes
    337ms n1 promises 1.0, no votes
    338ms n0 leads 1.0
    338ms n0 proposes a no-op at 0 under 1.0
