package main

import (
	"context"
	"fmt"
	"os"
	"strconv"
)

const replicas = 3

// version is a value of a register. Concurrent writes can have the same counter, and are then ordered by value.
type version struct{ Counter, Value int }

func (v version) isAfter(other version) bool {
	return v.Counter > other.Counter || v.Counter == other.Counter && v.Value > other.Value
}

// quorum replicates registers with the algorithm of Attiya, Bar-Noy and Dolev.
func quorum() {
	size, err := strconv.Atoi(os.Getenv("QUORUM"))
	must(err)
	db := openStore()
	serve(map[string]handler{
		"merge": route(func(_ context.Context, key string, offered version) (any, error) {
			var stored version
			db.view(func(b bucket) { b.load(key, &stored) })
			if offered.isAfter(stored) {
				db.update(func(b bucket) {
					if b.load(key, &stored); offered.isAfter(stored) {
						b.save(key, offered)
					}
				})
			}
			return stored, nil
		}),
		"write": route(func(_ context.Context, key string, value int) (any, error) {
			latest, err := exchange(size, key, version{})
			if err == nil {
				_, err = exchange(size, key, version{latest.Counter + 1, value})
			}
			return nil, err
		}),
		"read": route(func(_ context.Context, key string, _ any) (any, error) {
			latest, err := exchange(size, key, version{})
			if err != nil || latest.Counter == 0 {
				return nil, err
			}
			// Without this write, a later read could return an older version.
			_, err = exchange(size, key, latest)
			return latest.Value, err
		}),
	})
}

// exchange offers a version to all replicas, and returns the latest one that the first quorum had.
func exchange(size int, key string, offered version) (latest version, err error) {
	type reply struct {
		stored version
		err    error
	}
	replies := make(chan reply, replicas)
	for i := 0; i < replicas; i++ {
		go func(url string) {
			var r reply
			r.err = post(url, offered, &r.stored)
			replies <- r
		}(fmt.Sprintf("http://api-%d:8000/merge/%s", i, key))
	}
	for i := 0; i < replicas; i++ {
		r := <-replies
		if r.err != nil {
			err = r.err
			continue
		}
		if r.stored.isAfter(latest) {
			latest = r.stored
		}
		if size--; size == 0 {
			return latest, nil
		}
	}
	return latest, err
}
