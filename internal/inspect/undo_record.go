package inspect

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// undoRecord has the revisions that undos have written lately. No history tells them from those of
// a client that has put an earlier value back. If one is missing, an undo only skips more keys, so
// errors are ignored. The methods are safe for concurrent use. add and save do nothing on nil.
type undoRecord struct {
	store kv.RecordStore

	load  sync.Once
	known map[kv.Revision]kv.Revision

	mu      sync.Mutex
	unsaved []byte // guarded by mu
}

const (
	// undosMax is the number of revisions in the record.
	undosMax    = 2048
	undoBytes   = 16
	saveTries   = 3
	saveTimeout = 2 * time.Second
)

// spanOf returns the first revision that an earlier undo has taken back by writing rev, 0 if rev is
// no such write.
func (r *undoRecord) spanOf(ctx context.Context, rev kv.Revision) kv.Revision {
	r.load.Do(func() {
		record, _ := r.store.Record(ctx, kv.RecordUndos, 0)
		r.known = map[kv.Revision]kv.Revision{}
		for rest := record.Data; len(rest) >= undoBytes; rest = rest[undoBytes:] {
			written := kv.Revision(binary.BigEndian.Uint64(rest))
			r.known[written] = kv.Revision(binary.BigEndian.Uint64(rest[undoBytes/2:]))
		}
	})
	return r.known[rev]
}

func (r *undoRecord) add(written, first kv.Revision) {
	if r != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.unsaved = binary.BigEndian.AppendUint64(r.unsaved, uint64(written))
		r.unsaved = binary.BigEndian.AppendUint64(r.unsaved, uint64(first))
	}
}

// save stores the revisions that were added.
func (r *undoRecord) save(ctx context.Context) {
	if r == nil {
		return
	}
	// The next undo must know the writes of one that was interrupted.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), saveTimeout)
	defer cancel()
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

func (r *undoRecord) append(ctx context.Context, added []byte) error {
	record, err := r.store.Record(ctx, kv.RecordUndos, 0)
	if err != nil {
		return err
	}
	data := slices.Concat(record.Data, added)
	data = data[max(len(data)-undosMax*undoBytes, 0):]
	_, err = r.store.ReplaceRecord(ctx, kv.RecordUndos, record.Version, data)
	return err
}
