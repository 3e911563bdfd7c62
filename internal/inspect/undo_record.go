package inspect

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// UndoLog has the revisions that undos have written lately. No history tells them from those of a
// client that has put an earlier value back.
type UndoLog interface {
	UndoWrites(context.Context) ([]kvjson.UndoWrite, error)
	AddUndoWrites(context.Context, []kvjson.UndoWrite) error
}

// UndoLog returns that of the caller's tenant, to its owner.
func (in *Inspector) UndoLog(ctx context.Context) (UndoLog, error) {
	if in.Users != nil {
		tenant, err := in.Users.RequireOwner(ctx, "use the list of undos")
		if err == nil {
			in, err = in.in(ctx, tenant.Shard)
		}
		if err != nil {
			return nil, err
		}
	}
	return undoRecord{in.Cluster}, nil
}

// undoRecord is the UndoLog in kv.RecordUndos.
type undoRecord struct{ store kv.RecordStore }

const (
	// undosMax is the number of revisions in the record.
	undosMax    = 2048
	undoBytes   = 16
	saveTries   = 3
	saveTimeout = 2 * time.Second
)

func (r undoRecord) UndoWrites(ctx context.Context) ([]kvjson.UndoWrite, error) {
	record, err := r.store.Record(ctx, kv.RecordUndos, 0)
	list := []kvjson.UndoWrite{}
	for rest := record.Data; len(rest) >= undoBytes; rest = rest[undoBytes:] {
		list = append(list, kvjson.UndoWrite{
			Revision: kv.Revision(binary.BigEndian.Uint64(rest)),
			Undoes:   kv.Revision(binary.BigEndian.Uint64(rest[undoBytes/2:])),
		})
	}
	return list, err
}

func (r undoRecord) AddUndoWrites(ctx context.Context, added []kvjson.UndoWrite) error {
	for try := 1; ; try++ {
		record, err := r.store.Record(ctx, kv.RecordUndos, 0)
		if err != nil {
			return err
		}
		data := slices.Clone(record.Data)
		for _, w := range added {
			data = binary.BigEndian.AppendUint64(data, uint64(w.Revision))
			data = binary.BigEndian.AppendUint64(data, uint64(w.Undoes))
		}
		data = data[max(len(data)-undosMax*undoBytes, 0):]
		_, err = r.store.ReplaceRecord(ctx, kv.RecordUndos, record.Version, data)
		if !errors.Is(err, kv.ErrConflict) || try == saveTries {
			return err
		}
	}
}

// undos is one job's use of an UndoLog. A write that the log lacks counts as a client's, so errors
// are ignored. The methods are safe for concurrent use.
type undos struct {
	log UndoLog

	load  sync.Once
	known map[kv.Revision]kv.Revision

	mu       sync.Mutex
	unsaved  []kvjson.UndoWrite // guarded by mu
	isSaving bool               // guarded by mu
}

// spanOf returns the first revision that an earlier undo has taken back by writing rev, 0 if rev is
// no such write.
func (u *undos) spanOf(ctx context.Context, rev kv.Revision) kv.Revision { return u.all(ctx)[rev] }

// begunBefore returns the first revision of an undo that has written in a span, but undoes earlier
// revisions; or else 0.
func (u *undos) begunBefore(ctx context.Context, first, last kv.Revision) (found kv.Revision) {
	for written, undoes := range u.all(ctx) {
		if undoes < first && first <= written && written <= last {
			found = max(found, undoes)
		}
	}
	return found
}

func (u *undos) all(ctx context.Context) map[kv.Revision]kv.Revision {
	u.load.Do(func() {
		list, _ := u.log.UndoWrites(ctx)
		u.known = map[kv.Revision]kv.Revision{}
		for _, w := range list {
			u.known[w.Revision] = w.Undoes
		}
	})
	return u.known
}

// add saves a write, or leaves that to the call that is saving. It does so even if ctx has ended:
// the next undo must know of one that was interrupted.
func (u *undos) add(ctx context.Context, w kvjson.UndoWrite) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.unsaved = append(u.unsaved, w); u.isSaving {
		return
	}
	for u.isSaving = true; len(u.unsaved) > 0; u.mu.Lock() {
		added := u.unsaved
		u.unsaved = nil
		u.mu.Unlock()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), saveTimeout)
		_ = u.log.AddUndoWrites(ctx, added)
		cancel()
	}
	u.isSaving = false
}
