package inspect

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// UndoRequest asks to restore those of Keys that Revision changed.
type UndoRequest struct {
	Keys     kv.Range
	Revision kv.Revision
	DryRun   bool
	// DropLeases restores a key whose lease has ended, without a lease.
	DropLeases bool
	// Limit is how many keys of each action the report names.
	Limit int
}

const (
	// batchKeysMax bounds a transaction, whatever the limits allow.
	batchKeysMax = 1000
	// batchesMax is how many transactions are in flight, so that they share log syncs.
	batchesMax = 8
)

// Undo gives each key that a revision changed its state from before, unless it was written since.
// The transaction that writes a key also checks that. An earlier Undo's writes are such later
// writes, so a second call does what the first has left.
//
// It returns kv.ErrCompacted, kv.ErrFutureRevision and the errors of the store. Some keys may be
// restored then.
func (in *Inspector) Undo(ctx context.Context, req UndoRequest, p *Progress) (*kvjson.Undo, error) {
	u := &undoJob{
		req: req, progress: p, batchKeys: min(in.Limits.OpsMax, batchKeysMax),
		counts: map[kvjson.UndoAction]int64{}, named: map[kvjson.UndoAction][]undoKey{},
	}
	call := "Undo"
	if req.DryRun {
		call = "UndoPreview"
	}
	err := in.run(ctx, call, req.Keys, func(j *job) error {
		if u.job = j; j.readable.Across != nil { // the revision may be that of either
			return j.readable.Across
		}
		return u.undoAll(ctx)
	})
	if errors.Is(err, kv.ErrCompacted) {
		err = kv.Because(err, "the keys from before revision %d have been compacted; "+
			"miruvor import brings them back from a backup", int64(req.Revision))
	}
	if err != nil && u.written.Get() != 0 {
		err = kv.Because(err, "the revision is undone in part: %v", err)
	}
	if err != nil {
		return nil, err
	}
	return u.report(), nil
}

type undoJob struct {
	*job
	req       UndoRequest
	progress  *Progress
	batchKeys int
	// written is the revision of the last write.
	written kv.Highest
	counts  map[kvjson.UndoAction]int64
	// named has the lowest keys of each action.
	named map[kvjson.UndoAction][]undoKey
}

// undoKey is a write of the undone revision. Newest is 0 if the key was written after it was
// listed.
type undoKey struct {
	wire.Version
	action kvjson.UndoAction
}

func (k *undoKey) isWrittenLater() bool { return k.Newest != k.Revision }

func (u *undoJob) undoAll(ctx context.Context) error {
	rev := u.req.Revision
	if rev > u.scope.Revision {
		return kv.Because(kv.ErrFutureRevision, "revision %d does not exist yet; "+
			"the current revision is %d", int64(rev), int64(u.scope.Revision))
	}
	req := wire.ListVersions{
		ByRevision: true, Before: wire.EventPosition{Revision: rev + 1}, Oldest: rev,
	}
	var round []undoKey
	err := u.scan(ctx, &req, func(versions []wire.Version) error {
		if rev <= u.floor {
			return kv.ErrCompacted
		}
		for _, v := range versions {
			if round = append(round, undoKey{Version: v}); len(round) == batchesMax*u.batchKeys {
				if err := u.undoRound(ctx, round); err != nil {
					return err
				}
				round = round[:0]
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	return u.undoRound(ctx, round)
}

// undoRound runs up to batchesMax batches at once, and counts their keys.
func (u *undoJob) undoRound(ctx context.Context, keys []undoKey) error {
	slices.SortFunc(keys, byKey)
	var running sync.WaitGroup
	var errs [batchesMax]error
	for i, batch := range slices.Collect(slices.Chunk(keys, u.batchKeys)) {
		running.Go(func() { errs[i] = u.undoBatch(ctx, batch) })
	}
	running.Wait()
	for _, k := range keys {
		k.Key = bytes.Clone(k.Key) // or it would keep its page in memory
		u.counts[k.action]++
		u.named[k.action] = append(u.named[k.action], k)
	}
	for action, list := range u.named {
		slices.SortFunc(list, byKey)
		u.named[action] = list[:min(len(list), u.req.Limit)]
	}
	u.progress.Done.Add(int64(len(keys)))
	return cmp.Or(errs[:]...)
}

func byKey(a, b undoKey) int { return bytes.Compare(a.Key, b.Key) }

func (u *undoJob) report() *kvjson.Undo {
	r := &kvjson.Undo{
		Scope: u.scope, Undoes: u.req.Revision, DryRun: u.req.DryRun,
		Counts: map[kvjson.UndoAction]int64{}, Keys: []kvjson.UndoKey{},
	}
	r.Revision = max(r.Revision, u.written.Get())
	for _, action := range kvjson.UndoActions {
		r.Counts[action] = u.counts[action]
		for _, k := range u.named[action] {
			out := kvjson.UndoKey{Action: action}
			if out.Key, out.KeyBase64 = kvjson.Split(k.Key); k.isWrittenLater() {
				out.WrittenAt = k.Newest
			}
			r.Keys = append(r.Keys, out)
		}
	}
	return r
}
