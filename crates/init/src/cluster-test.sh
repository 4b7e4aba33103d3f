#!/bin/bash
# Sends requests during and after the faults, and fails if a service does not recover.
# Replace it with a test, in any language, that also writes data and reads it back.

# For HOST:PORT/PATH, this needs an HTTP status below 500. For HOST:PORT, it needs a connection.
request() {
    local address=${1%%/*} status
    exec 3<>"/dev/tcp/${address/://}" || return
    [[ $1 == */* ]] || return 0
    printf 'GET /%s HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n' "${1#*/}" >&3
    read -r _ status _ <&3 && cat <&3 >/dev/null || return
    echo "$1 answered $status"
    [[ $status == [1-4]* ]]
}
export -f request

: "${1:?name the services in cluster.toml, each as HOST:PORT/PATH}"
# The rounds take longer than `faults_for`, so the last ones check the recovery.
for _ in {1..16}; do
    for target; do
        failures=0
        # A partition is silent, so every request needs a timeout.
        until timeout 2 bash -c 'request "$0"' "$target"; do
            if ((++failures == 15)); then
                echo "$target has failed $failures times in a row"
                exit 1
            fi
            sleep 1
        done
    done
    sleep 0.25
done
