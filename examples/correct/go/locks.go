package main

import (
	"context"
	"time"

	"github.com/gomodule/redigo/redis"
)

// Each script returns nil if it refuses.
const (
	acquireScript = `if redis.call('EXISTS', 'lock') == 1 then return nil end
		local token = redis.call('INCR', 'tokens')
		redis.call('SET', 'lock', token, 'PX', 1000)
		return token`
	writeScript = `if tonumber(ARGV[1]) < tonumber(redis.call('GET', 'last-writer') or 0) then return nil end
		redis.call('SET', 'last-writer', ARGV[1])
		return 1`
	releaseScript = `if redis.call('GET', 'lock') ~= ARGV[1] then return nil end
		return redis.call('DEL', 'lock')`
)

// locks serves a lock in Redis that expires by its wall clock, and a resource that checks the fencing token.
func locks() {
	pool := redis.Pool{MaxIdle: 2, MaxActive: 4, Wait: true, Dial: func() (redis.Conn, error) {
		return redis.Dial("tcp", "redis:6379", redis.DialConnectTimeout(time.Second),
			redis.DialReadTimeout(time.Second), redis.DialWriteTimeout(time.Second))
	}}
	run := func(source string) handler {
		script := redis.NewScript(0, source)
		return route(func(ctx context.Context, _ string, token int) (any, error) {
			connection, err := pool.GetContext(ctx)
			if err != nil {
				return nil, err
			}
			defer connection.Close()
			result, err := redis.Int(script.Do(connection, token))
			if err == redis.ErrNil {
				return nil, errRefused
			}
			return result, err
		})
	}
	serve(map[string]handler{"acquire": run(acquireScript), "write": run(writeScript), "release": run(releaseScript)})
}
