#!/bin/sh
# Starts a Redis that keeps every acknowledged write. Further arguments are options of the server.
set -e
cd /data
for log in appendonlydir/*.incr.aof; do
    [ -s "$log" ] || continue
    # After a failed sync, the page cache can hold records that the disk lacks. A copy writes them again.
    cat "$log" >copy.aof
    # Redis refuses a log with a torn end. Its manual prescribes this repair.
    echo y | redis-check-aof --fix copy.aof
    sync copy.aof
    mv copy.aof "$log"
    sync appendonlydir .
done
exec redis-server --protected-mode no --save '' --appendonly yes --appendfsync always "$@"
