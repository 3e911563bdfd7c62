package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/miruvor/miruvor/bench/load"
)

const (
	// writers put and read keys of their own. One more client transacts, and one reads pages.
	writers = 4
	// pause is between two requests of a client, so that the processors have time left.
	pause = 5 * time.Millisecond
	// patience is the timeout of a request.
	patience = 30 * time.Second
	// A value begins with the time at which it was written.
	stampBytes = 8
)

// clients ask the cluster until they are stopped. The first wrong answer ends running, and so
// does a failed request unless nodes are killed.
type clients struct {
	o       *options
	etcd    *clientv3.Client
	keys    load.Keys
	began   time.Time
	waits   waits
	events  events
	running context.Context
	fail    context.CancelCauseFunc
	// stopping ends the requests, but not the watch.
	stopping         chan struct{}
	asking, watching sync.WaitGroup
}

func startClients(
	ctx context.Context, endpoint string, keys load.Keys, o *options,
) (*clients, error) {
	etcd, err := clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, Logger: zap.NewNop()})
	if err != nil {
		return nil, err
	}
	first, err := etcd.Get(ctx, string(keys[0]))
	if err != nil {
		return nil, errors.Join(err, etcd.Close())
	}
	c := &clients{o: o, etcd: etcd, keys: keys, began: time.Now(), stopping: make(chan struct{})}
	c.running, c.fail = context.WithCancelCause(ctx)
	c.watching.Go(func() { c.fail(c.watch(first.Header.Revision + 1)) })
	for i := range writers {
		c.repeat(func() error { return c.putAndGet(i) })
	}
	c.repeat(c.putTwo)
	c.repeat(c.page)
	return c, nil
}

// use sets the nodes that get new requests.
func (c *clients) use(endpoints []string) { c.etcd.SetEndpoints(endpoints...) }

// stop ends the clients, and checks that the watch has had every acknowledged write.
func (c *clients) stop() error {
	close(c.stopping)
	c.asking.Wait()
	for began := time.Now(); c.events.missing() > 0 && time.Since(began) < patience; {
		if sleep(c.running, 10*time.Millisecond) != nil {
			break
		}
	}
	err := context.Cause(c.running)
	if n := c.events.missing(); n > 0 && err == nil {
		err = fmt.Errorf("the watch has missed %d acknowledged writes", n)
	}
	c.fail(nil)
	c.watching.Wait()
	return errors.Join(err, c.etcd.Close())
}

func (c *clients) repeat(ask func() error) {
	c.asking.Go(func() {
		for {
			if err := ask(); err != nil {
				c.fail(err)
			}
			select {
			case <-time.After(pause):
			case <-c.stopping:
				return
			case <-c.running.Done():
				return
			}
		}
	})
}

// do does a request, and notes how long it took. ok is false if it failed.
func (c *clients) do(k kind, op clientv3.Op) (resp clientv3.OpResponse, ok bool) {
	ctx, cancel := context.WithTimeout(c.running, patience)
	defer cancel()
	began := time.Now()
	resp, err := c.etcd.Do(ctx, op)
	c.waits.note(k, time.Since(began), err != nil)
	if err != nil && !c.o.kill {
		c.fail(fmt.Errorf("%s: %w", kindNames[k], err))
	}
	return resp, err == nil
}

// keyOf returns a random key that only this client writes. putTwo is the last client.
func (c *clients) keyOf(client int) string {
	const all = writers + 1
	return string(c.keys[rand.N(len(c.keys)/all)*all+client])
}

func (c *clients) value() []byte {
	value := make([]byte, c.o.valueBytes)
	binary.BigEndian.PutUint64(value, uint64(time.Since(c.began)))
	return value
}

// putAndGet reads what it has just written. A put that failed earlier may take effect in between.
func (c *clients) putAndGet(client int) error {
	key, value := c.keyOf(client), c.value()
	written, ok := c.do(put, clientv3.OpPut(key, string(value)))
	if !ok {
		return nil
	}
	rev := written.Put().Header.Revision
	c.events.acknowledged(rev, 1)
	read, ok := c.do(get, clientv3.OpGet(key))
	if !ok {
		return nil
	}
	kvs := read.Get().Kvs
	if len(kvs) != 1 || kvs[0].ModRevision < rev ||
		kvs[0].ModRevision == rev && !bytes.Equal(kvs[0].Value, value) {
		return fmt.Errorf("%s was put at revision %d, and is then read as %v", key, rev, kvs)
	}
	return nil
}

// putTwo puts two keys in a transaction, which are often in two shards.
func (c *clients) putTwo() error {
	a, b, value := c.keyOf(writers), c.keyOf(writers), string(c.value())
	if a == b {
		return nil
	}
	both := []clientv3.Op{clientv3.OpPut(a, value), clientv3.OpPut(b, value)}
	if resp, ok := c.do(txn, clientv3.OpTxn(nil, both, nil)); ok {
		c.events.acknowledged(resp.Txn().Header.Revision, len(both))
	}
	return nil
}

// page reads a hundred keys, with the number of all that follow.
func (c *clients) page() error {
	const limit = 100
	i := rand.N(len(c.keys) - limit)
	resp, ok := c.do(page,
		clientv3.OpGet(string(c.keys[i]), clientv3.WithFromKey(), clientv3.WithLimit(limit)))
	if !ok {
		return nil
	}
	r, want := resp.Get(), int64(len(c.keys)-i)
	if r.Count != want || len(r.Kvs) != limit || !bytes.Equal(r.Kvs[limit-1].Key, c.keys[i+limit-1]) {
		return fmt.Errorf("a page from %s has %d keys of %d, not %d of %d",
			c.keys[i], len(r.Kvs), r.Count, limit, want)
	}
	return nil
}

// watch follows all keys from a revision on, and notes how old their events are.
func (c *clients) watch(from int64) error {
	last := from
	for resp := range c.etcd.Watch(c.running, "\x00", clientv3.WithFromKey(), clientv3.WithRev(from)) {
		if err := resp.Err(); err != nil {
			return fmt.Errorf("watch: %w", err)
		}
		for _, e := range resp.Events {
			if e.Kv.ModRevision < last {
				return fmt.Errorf("watch: revision %d comes after %d", e.Kv.ModRevision, last)
			}
			last = e.Kv.ModRevision
			written := time.Duration(binary.BigEndian.Uint64(e.Kv.Value))
			c.waits.note(event, time.Since(c.began)-written, false)
			c.events.heard(last)
		}
	}
	return errors.New("the watch has ended")
}

// events compares the acknowledged writes with those that the watch has had.
type events struct {
	mu sync.Mutex
	// want and got have the number of events of each revision.
	want, got map[int64]int
}

func (e *events) acknowledged(rev int64, writes int) { e.add(&e.want, rev, writes) }
func (e *events) heard(rev int64)                    { e.add(&e.got, rev, 1) }

func (e *events) add(to *map[int64]int, rev int64, n int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if *to == nil {
		*to = map[int64]int{}
	}
	(*to)[rev] += n
}

// missing returns the number of acknowledged writes whose events have not come exactly once.
func (e *events) missing() (writes int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for rev, n := range e.want {
		if e.got[rev] != n {
			writes++
		}
	}
	return writes
}
