package raftlog

import (
	"slices"
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
)

// Remove deletes a group. With SyncFull the removal is durable on return. The group's
// records become garbage.
func (l *Log) Remove(shard kv.ShardID) error {
	if err := l.Append([]Record{{Shard: shard, Remove: true}}); err != nil {
		return err
	}
	return l.Sync()
}

// RemoveLater makes the next Append delete a group, before its own records. It does not
// wait for the disk.
func (l *Log) RemoveLater(shard kv.ShardID) { l.removals.add(shard) }

// FinishRemoval makes a removal requested with RemoveLater durable. It does no I/O if it
// already is.
func (l *Log) FinishRemoval(shard kv.ShardID) error {
	if !l.removals.has(shard) {
		return nil
	}
	if err := l.Append(nil); err != nil {
		return err
	}
	return l.Sync()
}

// removals tracks RemoveLater requests until they are synced.
type removals struct {
	mu     sync.Mutex
	shards []kv.ShardID
	// written is how many of them Append has taken.
	written int
}

func (r *removals) add(shard kv.ShardID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.shards = append(r.shards, shard)
}

func (r *removals) has(shard kv.ShardID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Contains(r.shards, shard)
}

// before prepends the unwritten removals to recs.
func (r *removals) before(recs []Record) []Record {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.written == len(r.shards) {
		return recs
	}
	var all []Record
	for _, shard := range r.shards[r.written:] {
		all = append(all, Record{Shard: shard, Remove: true})
	}
	r.written = len(r.shards)
	return append(all, recs...)
}

// synced drops the removals that have been written.
func (r *removals) synced() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.shards, r.written = r.shards[r.written:], 0
}
