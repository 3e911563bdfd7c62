// Package drive puts load on a cluster and records the results.
//
// It owns clients that make random calls on few keys, so that they get in each other's
// way, clients with short timeouts or much data, keepers of leases, and watches that start,
// stop and resume. They use a Target: etcd's API through clientv3, or any kv.Store.
//
//	Client ── draws a Request ──▶ Target.Send ──▶ history.Call ─┐
//	Watcher ── begins a Watch ──▶ Target.Follow ──▶ Watch.Tell ─┴▶ History
//
// The caller starts all goroutines; every function here returns when its context ends.
package drive

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/miruvor/miruvor/internal/testing/history"
)

// Patience is the timeout of a call.
const Patience = 2 * time.Second

// Target is a way to a cluster. It may be used from any goroutine.
type Target interface {
	// Send makes a call, and fills in its outcome. If the outcome is Refused, the call
	// must not have written anything.
	Send(ctx context.Context, c *history.Call)
	// Follow watches until ctx ends or the watch does, and passes all responses to w.
	// From time to time it requests progress.
	Follow(ctx context.Context, h *history.History, w *history.Watch, rng *rand.Rand)
}

// Keys returns the keys in use: two for each letter.
func Keys() []string {
	var keys []string
	for c := keyFirst; c < keyEnd; c++ {
		keys = append(keys, fmt.Sprintf("%c/0", c), fmt.Sprintf("%c/1", c))
	}
	return keys
}

// All keys are in [keyFirst, keyEnd).
const (
	keyFirst = 'a'
	keyEnd   = 'i'
)

// anyKey returns one of Keys.
func anyKey(rng *rand.Rand) string {
	return fmt.Sprintf("%c/%d", keyFirst+rng.IntN(keyEnd-keyFirst), rng.IntN(2))
}

// Splits returns the keys that split n shards, 1 to 8, each with keys in use.
func Splits(n int) []string {
	var splits []string
	for i := 1; i < n; i++ {
		splits = append(splits, string(rune(keyFirst+i*(keyEnd-keyFirst)/n)))
	}
	return splits
}

// Issue makes a call and records it.
func Issue(ctx context.Context, h *history.History, to Target, c *history.Call) {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	c.Begin = h.Now()
	to.Send(ctx, c)
	c.End = h.Now()
	h.Record(c)
}

// Mark returns a put by the test itself. Values must not be used twice.
func Mark(key, value string) *history.Call {
	return &history.Call{
		Client:  history.Harness,
		Request: one(history.Action{Kind: history.Put, From: key, Value: value}),
	}
}

// Look returns a read of all keys in use by the test itself.
func Look() *history.Call {
	return &history.Call{
		Client: history.Harness,
		Request: one(history.Action{
			Kind: history.Get, From: string(keyFirst), To: string(keyEnd),
		}),
	}
}

// Clear returns a delete of the keys that Look reads.
func Clear() *history.Call {
	c := Look()
	c.Then[0].Kind = history.Delete
	return c
}

// Every rushEvery, all clients except keepers hurry for rushTime, with rushPause
// between calls, to provoke bugs that need many concurrent requests.
const (
	rushEvery = 3 * time.Second
	rushTime  = 300 * time.Millisecond
	rushPause = time.Millisecond
)

// beat waits for the next tick, or less in a rush.
func beat(ctx context.Context, h *history.History, tick *time.Ticker) {
	if h.Now()%rushEvery < rushTime {
		tick = time.NewTicker(rushPause)
		defer tick.Stop()
	}
	pause(ctx, tick)
}

// pause waits for the next tick.
func pause(ctx context.Context, tick *time.Ticker) {
	select {
	case <-tick.C:
	case <-ctx.Done():
	}
}
