package main

import (
	"errors"
	"fmt"
	"log"
	"time"
)

// object is a message of etcd's JSON gateway, in which keys are bytes and numbers are strings.
type object = map[string]any

const etcd = "http://etcd:2379/v3/"

// scheduler runs a periodic job on the one instance that holds a lease of etcd.
func scheduler() {
	for {
		log.Printf("not the leader: %v", lead())
		time.Sleep(time.Second)
	}
}

// lead tries to become the leader, and runs the job until an error.
func lead() error {
	var lease struct{ ID string }
	if err := post(etcd+"lease/grant", object{"TTL": 2}, &lease); err != nil {
		return err
	}
	term, err := putIfLeaderIs("0", object{"key": []byte("leader"), "lease": lease.ID})
	for err == nil {
		var run string
		if run, err = putIfLeaderIs(term, object{"key": []byte("last-run")}); err == nil {
			fmt.Printf("run %s in term %s\n", run, term)
			time.Sleep(500 * time.Millisecond)
			err = post(etcd+"lease/keepalive", lease, &object{})
		}
	}
	return err
}

// putIfLeaderIs writes only if the key of the leader was created at the revision term, and returns the new revision.
func putIfLeaderIs(term string, put object) (string, error) {
	var reply struct {
		Header    struct{ Revision string }
		Succeeded bool
	}
	fence := object{"key": []byte("leader"), "target": "CREATE", "create_revision": term}
	err := post(etcd+"kv/txn", object{"compare": []object{fence}, "success": []object{{"request_put": put}}}, &reply)
	if err == nil && !reply.Succeeded {
		err = errors.New("the lease has another holder")
	}
	return reply.Header.Revision, err
}
