#!/bin/sh
# Starts a small PostgreSQL. With an argument, it creates the database instead, and runs that SQL in it.
set -e
export PATH="/usr/lib/postgresql/15/bin:$PATH" PGDATA=/data/postgres
if [ $# = 1 ]; then
    rm -rf $PGDATA
    initdb --no-sync --wal-segsize 1 --auth trust --locale C
    echo "host all all all trust" >>$PGDATA/pg_hba.conf
    printf '%s\n' "$1" "ALTER DATABASE template0 IS_TEMPLATE false" "DROP DATABASE template0" \
        "ALTER DATABASE template1 IS_TEMPLATE false" "DROP DATABASE template1" |
        postgres --single -c exit_on_error=on postgres
    exit
fi
# PostgreSQL detects a stale lock file, but refuses one that a crash has left without a process id.
grep -qsax '[0-9][0-9]*' $PGDATA/postmaster.pid || rm -f $PGDATA/postmaster.pid
exec postgres -h 0.0.0.0 -k '' -c shared_buffers=1MB -c max_connections=30 -c jit=off \
    -c idle_in_transaction_session_timeout=5s -c tcp_keepalives_idle=5 -c tcp_keepalives_interval=1
