package main

import (
	"encoding/json"
	"log"
	"os"
	"sync"

	bolt "go.etcd.io/bbolt"
)

// store keeps values as JSON in bbolt. It exits after any error, since the state of the disk is then unknown.
type store struct {
	// bbolt shows a commit to readers before its sync has ended, so they wait here.
	mutex sync.RWMutex
	db    *bolt.DB
}

type bucket struct{ *bolt.Bucket }

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func openStore() *store {
	db, err := bolt.Open("/data/store.db", 0o600, nil)
	must(err)
	// This commit also makes durable what an earlier process has written and not synced.
	must(db.Update(func(tx *bolt.Tx) error {
		_, err := tx.CreateBucketIfNotExists([]byte("values"))
		return err
	}))
	directory, err := os.Open("/data")
	must(err)
	defer directory.Close()
	must(directory.Sync())
	return &store{db: db}
}

func (s *store) update(change func(bucket)) {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	must(s.db.Update(func(tx *bolt.Tx) error { change(bucket{tx.Bucket([]byte("values"))}); return nil }))
}

func (s *store) view(read func(bucket)) {
	s.mutex.RLock()
	defer s.mutex.RUnlock()
	must(s.db.View(func(tx *bolt.Tx) error { read(bucket{tx.Bucket([]byte("values"))}); return nil }))
}

func (b bucket) load(key string, value any) {
	if data := b.Get([]byte(key)); data != nil {
		must(json.Unmarshal(data, value))
	}
}

func (b bucket) save(key string, value any) {
	data, err := json.Marshal(value)
	must(err)
	must(b.Put([]byte(key), data))
}
