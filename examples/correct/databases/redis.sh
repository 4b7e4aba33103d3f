#!/bin/sh
# Starts a Redis that keeps every acknowledged write. Further arguments are options of the server.
set -e
cd /data
# Redis creates this directory without syncing its name.
[ -d appendonlydir ] || { mkdir appendonlydir && sync .; }
for log in appendonlydir/*.incr.aof; do
    [ -s "$log" ] || continue
    # Redis refuses a log with a torn end. Its manual prescribes this repair.
    echo y | redis-check-aof --fix "$log"
    # After a crash or a failed sync, the page cache can hold records that the disk lacks. This writes them again.
    dd if="$log" of="$log" bs=64K conv=notrunc,fsync status=none
done
exec redis-server --protected-mode no --save '' --appendonly yes --appendfsync always "$@"
