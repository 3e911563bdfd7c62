package inspect

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
)

// undoRecord has the revisions that undos have written lately. No history tells them from those of
// a client that has put an earlier value back. If one is missing, an undo only skips more keys, so
// errors are ignored. The methods are safe for concurrent use, and do nothing on nil.
type undoRecord struct {
	store kv.RecordStore

	load  sync.Once
	known []kv.Revision

	mu      sync.Mutex
	unsaved []kv.Revision // guarded by mu
}

const (
	// undosMax is the number of revisions in the record.
	undosMax  = 4096
	saveTries = 3
)

func (r *undoRecord) read(ctx context.Context) (list []kv.Revision, version uint64, _ error) {
	record, err := r.store.Record(ctx, kv.RecordUndos, 0)
	for rest := record.Data; len(rest) >= 8; rest = rest[8:] {
		list = append(list, kv.Revision(binary.BigEndian.Uint64(rest)))
	}
	return list, record.Version, err
}

// has reports whether an earlier undo has written a revision.
func (r *undoRecord) has(ctx context.Context, rev kv.Revision) bool {
	if r == nil {
		return false
	}
	r.load.Do(func() {
		r.known, _, _ = r.read(ctx)
		slices.Sort(r.known)
	})
	_, found := slices.BinarySearch(r.known, rev)
	return found
}

func (r *undoRecord) add(rev kv.Revision) {
	if r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.unsaved = append(r.unsaved, rev)
	}
}

// save stores the revisions that were added.
func (r *undoRecord) save(ctx context.Context) {
	if r == nil {
		return
	}
	r.mu.Lock()
	added := r.unsaved
	r.unsaved = nil
	r.mu.Unlock()
	for try := 0; try < saveTries && len(added) > 0; try++ {
		if err := r.append(ctx, added); !errors.Is(err, kv.ErrConflict) {
			return
		}
	}
}

func (r *undoRecord) append(ctx context.Context, added []kv.Revision) error {
	list, version, err := r.read(ctx)
	if err != nil {
		return err
	}
	list = append(list, added...)
	var data []byte
	for _, rev := range list[max(len(list)-undosMax, 0):] {
		data = binary.BigEndian.AppendUint64(data, uint64(rev))
	}
	_, err = r.store.ReplaceRecord(ctx, kv.RecordUndos, version, data)
	return err
}
