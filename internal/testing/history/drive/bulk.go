package drive

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/miruvor/miruvor/internal/testing/history"
)

const (
	// Half of the bulkKeys lie before the keys of other clients, and half behind them. So they are
	// in several shards, and the other clients' lists stay short.
	bulkKeys = 400
	// bulkRun is how many neighbouring keys a call uses at most.
	bulkRun = 60
	// bulkValueBytes is the length of the longest values.
	bulkValueBytes = 100 << 10
)

// Bulk writes, lists and deletes hundreds of keys, some with long values.
type Bulk struct {
	History *history.History
	Target  Target
	// ID is unique among the clients.
	ID  int
	Rng *rand.Rand
	// Pause is the time between the starts of calls, if they take less.
	Pause time.Duration

	values int
}

// Run makes calls until ctx ends, and waits for the last one.
func (b *Bulk) Run(ctx context.Context) {
	tick := time.NewTicker(b.Pause)
	defer tick.Stop()
	for ctx.Err() == nil {
		call := &history.Call{Client: b.ID, Request: b.draw()}
		Issue(context.WithoutCancel(ctx), b.History, b.Target, call)
		pause(ctx, tick)
	}
}

func bulkKey(i int) string { return fmt.Sprintf("%c/%03d", "Ax"[2*i/bulkKeys], i) }

func (b *Bulk) draw() history.Request {
	first := b.Rng.IntN(bulkKeys - bulkRun)
	end := first + 1 + b.Rng.IntN(bulkRun)
	switch n := b.Rng.IntN(10); {
	case n < 3:
		return one(b.put(first, true))
	case n < 6:
		return one(history.Action{Kind: history.Get, From: bulkKey(first), To: bulkKey(end)})
	case n < 7:
		return one(history.Action{Kind: history.Get, From: bulkKey(0), To: bulkKey(bulkKeys - 1)})
	}
	// The value of the first put tells whether a call without an answer took effect.
	req := history.Request{Then: []history.Action{b.put(first, true)}}
	deletes := b.Rng.IntN(5) == 0
	for i := first + 1; i < end; i++ {
		a := b.put(i, false)
		if deletes {
			a = history.Action{Kind: history.Delete, From: a.From, PrevKV: true}
		}
		req.Then = append(req.Then, a)
	}
	return req
}

func (b *Bulk) put(key int, long bool) history.Action {
	b.values++
	value := fmt.Sprintf("%d.%d", b.ID, b.values)
	if long {
		value += fmt.Sprintf("*%d", bulkValueBytes>>b.Rng.IntN(8))
	}
	return history.Action{Kind: history.Put, From: bulkKey(key), Value: value, PrevKV: long}
}

// expand returns the bytes that a value of the history stands for. "name*length" is a long value,
// which the history has no room for.
func expand(value string) string {
	_, number, _ := strings.Cut(value, "*")
	length, err := strconv.Atoi(number)
	if err != nil || length < 0 || length > bulkValueBytes {
		return value
	}
	long := make([]byte, 0, length)
	for len(long) < length { // with offsets, so that parts can't change places unnoticed
		long = strconv.AppendInt(append(append(long, value...), ' '), int64(len(long)), 36)
	}
	return string(long[:length])
}

// contract is the inverse of expand. It keeps a damaged value as it is, which no call has written.
func contract(stored []byte) string {
	text := string(stored)
	if value, _, isLong := strings.Cut(text, " "); isLong && expand(value) == text {
		return strings.Clone(value)
	}
	return text
}
