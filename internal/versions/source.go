// Package versions reads the keys of a store or of a file, with their history and their leases.
// Backups, snapshots, claims, restores of tenants, rewinds and imports all read through it
// (decision 76).
//
// It owns the paging of ranges, the reading of a watch, the retries of both, and the sorting from
// one order into the other. It knows no file format that is stored.
//
//	a running store ── Store ──────────┐            ┌── Keys: by key, at one revision
//	a backup ───────── Table ──────────┼── Source ──┼── ByRevision: all versions, oldest first
//	etcd's file ────── etcdfile.File ──┘            └── Leases
//
// Invariants:
//
//  1. Applying what ByRevision visits leads to the keys that Keys visits.
//  2. The history has no gap. If a compaction overtakes a reader, it gets kv.ErrCompacted.
//  3. Memory is bounded by a page, a revision, the buffer of a sort, and the leases.
//  4. It waits and runs tasks only through a sched.Runtime, so the simulator can run it.
package versions

import (
	"context"

	"github.com/miruvor/miruvor/internal/kv"
)

// Source has some keys as of one revision, with the history that leads there. One goroutine uses it
// at a time. A method stops at the first error of visit, and returns that.
type Source interface {
	// Head says which revisions the source has.
	Head() Head
	// Keys visits the keys of a range as of Head.Revision, ascending, in pages that are not empty.
	// The visitor may keep them.
	Keys(ctx context.Context, keys kv.Range, visit func([]kv.KeyValue) error) error
	// ByRevision visits the versions of one revision after the other: first the keys that were last
	// written before Head.Floor, then all changes. The events are valid only during the call.
	ByRevision(ctx context.Context, visit func([]kv.Event) error) error
	// Leases visits the leases, in stored order. A file has those that it was written with. A store
	// has those that it lists now, and those of the keys that were visited before.
	Leases(ctx context.Context, visit func(*kv.Lease) error) error
	// Close releases the source's watch and temporary files.
	Close()
}

// Head describes a Source.
type Head struct {
	// Revision is the revision of the keys.
	Revision kv.Revision
	// Floor is where a copy of the source must be compacted, because changes before it are missing.
	// It is 0 if none is missing, and Revision+1 if the source has no history.
	Floor kv.Revision
	// Bytes is the size of the keys and values of all versions. It is 0 for a store.
	Bytes int64
}

// Last returns the revision that a copy of the source has once it is compacted at Floor.
func (h Head) Last() kv.Revision { return max(h.Revision, h.Floor) }

// Temp says where temporary files go. The zero Temp is the system's directory.
type Temp struct {
	Dir string
	// HasRoom, unless nil, is called whenever a file has grown by a page. Its error ends the work.
	HasRoom func() error
}

// Check returns the error of HasRoom.
func (t Temp) Check() error {
	if t.HasRoom == nil {
		return nil
	}
	return t.HasRoom()
}
