package replica

import "github.com/miruvor/miruvor/internal/kv"

// Load has the sizes of a replica's queues and state.
type Load struct {
	// Requests counts the unanswered transactions and reads, Txns the transactions
	// among them. TxnBytes is about the transactions' size.
	Requests, Txns int
	TxnBytes       int
	// LogBytes is the size of the shard's entries in the log.
	LogBytes int64
	// Locks counts the transactions over several shards that hold locks here,
	// LockWaiters the requests that wait for them. Settled counts the transactions that
	// this shard aborted since the replica was opened, because their coordinators were
	// silent.
	Locks, LockWaiters int
	Settled            int64
	// Clearing counts the ranges that are being deleted in parts.
	Clearing int
	// Remembered counts the keys whose newest version is cached.
	Remembered int
	// Leading reports whether this replica leads and serves.
	Leading bool
	// Compacted is the compaction floor. Sweeping tells that versions below it are
	// still to be deleted. Swept is the floor of the last completed sweep since the
	// replica was opened: it lags while the floor is not closed or a read runs below
	// it. SweptVersions and SweptBytes count the deletions since the replica was
	// opened.
	Compacted, Swept          kv.Revision
	Sweeping                  bool
	SweptVersions, SweptBytes int64
}

// PutWhileClearing counts the keys that were put into ranges while these are being
// deleted.
func (r *Replica) PutWhileClearing() int {
	n := 0
	for _, h := range r.locks.order {
		if h.clear != nil {
			n += h.clear.put.Len()
		}
	}
	return n
}

// Load returns the sizes of queues and state. It is cheap.
func (r *Replica) Load() Load {
	return Load{
		Clearing: r.clearings.len(),
		Requests: r.queue.len() + r.reads.len(), Txns: r.queue.len(),
		TxnBytes: r.queue.bytes,
		LogBytes: r.cfg.Log.Bytes(), Locks: len(r.locks.order), Leading: r.role.serving,
		LockWaiters: len(r.prepares.waiting) + len(r.queue.blocked) +
			r.reads.countWaiting(forLocks),
		Settled: r.recovery.aborted, Remembered: r.derived.CachedKeys(),
		Compacted: r.state.compacted, Sweeping: r.compaction.sweep.busy,
		Swept:         r.compaction.sweep.ended(),
		SweptVersions: r.compaction.sweep.versions, SweptBytes: r.compaction.sweep.bytes,
	}
}

// LiveKeys returns the number of the shard's keys that this replica has counted.
func (r *Replica) LiveKeys() int64 { return r.derived.LiveKeys() }
