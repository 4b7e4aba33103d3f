#!/bin/bash
# Keeps the set in Redis, with a connection for each operation.
MEMBERS="return {ok = '[' .. table.concat(redis.call('smembers', 'numbers'), ',') .. ']'}"
trap '' PIPE
while read -r operation; do
    case $operation in
        *'"setup"'*) request=ping ;;
        *'"add"'*) request="sadd numbers ${operation//[^0-9]/}" ;;
        *'"read"'*) request="eval \"$MEMBERS\" 0" ;;
    esac
    if ! exec 3<>/dev/tcp/redis/6379; then
        echo '{"type": "fail", "error": "no connection"}'
    elif ! { echo "$request" >&3 && read -r -d $'\r' reply <&3; }; then
        echo '{"type": "info", "error": "no reply"}'
    else
        case $reply in
            -*) echo "{\"type\": \"info\", \"error\": \"${reply%% *}\"}" ;;
            +\[*) echo "{\"type\": \"ok\", \"value\": ${reply#+}}" ;;
            *) echo '{"type": "ok"}' ;;
        esac
    fi
done
