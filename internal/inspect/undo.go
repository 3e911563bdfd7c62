package inspect

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
)

// UndoRequest asks to restore the keys that a span of revisions has changed.
type UndoRequest struct {
	// A key must be in Keys, and fit Match.
	Keys  kv.Range
	Match Patterns
	// The span is from Revision to Last, with both. Last is 0 for Revision alone, and
	// kv.RevisionMax for the current one.
	Revision, Last kv.Revision
	// Elsewhere has the keys that are another tenant's by now. Inspector.Undo sets it.
	Elsewhere kv.RangeSet
	DryRun    bool
	// DropLeases restores a key whose lease has ended, without a lease.
	DropLeases bool
	// Limit is how many keys of each action the report names.
	Limit int
}

// Range returns a range that has all keys of the request.
func (r *UndoRequest) Range() kv.Range { return r.Match.narrow(r.Keys) }

func (r *UndoRequest) covers(key []byte) bool {
	return r.Match.fit(key) && !r.Elsewhere.Contains(key)
}

// endAt sets the span's last revision, given the current one. An open span may be empty.
func (r *UndoRequest) endAt(current kv.Revision) error {
	r.Last = cmp.Or(r.Last, r.Revision)
	named := r.Last
	if r.Last == kv.RevisionMax {
		named, r.Last = r.Revision-1, current
	}
	if named > current {
		return kv.Because(kv.ErrFutureRevision, "revision %d does not exist yet; "+
			"the current revision is %d", int64(max(named, r.Revision)), int64(current))
	}
	return nil
}

const (
	// batchKeysMax bounds a transaction, whatever the limits allow.
	batchKeysMax = 1000
	// batchesMax is how many transactions are in flight, so that they share log syncs.
	batchesMax = 8
)

// Undo gives each key that a span changed its state from before, unless it was written since.
// The transaction that writes a key also checks that. An earlier Undo's writes are such later
// writes, so a second call does what the first has left. If the caller lacks the right to one
// of the writes, it makes none.
//
// It returns kv.ErrCompacted, kv.ErrFutureRevision and the errors of the store. Some keys may be
// restored then.
func (in *Inspector) Undo(ctx context.Context, req UndoRequest, p *Progress) (*kvjson.Undo, error) {
	u := &undoJob{req: req, store: in.Store, limits: in.Limits, progress: p}
	call := "Undo"
	if req.DryRun {
		call = "UndoPreview"
	}
	err := in.run(ctx, call, req.Range(), func(j *job) error {
		if j.readable.Across != nil { // the revision may be that of either
			return j.readable.Across
		}
		if err := u.req.endAt(j.scope.Revision); err != nil {
			return err
		}
		u.req.Elsewhere = j.readable.Elsewhere
		u.scope, u.undos = j.scope, &undos{log: undoRecord{j.Cluster}}
		u.source = &storedSpan{j, &u.req, u.undos}
		err := u.run(ctx)
		if j.readable.Note != nil {
			u.note(j.readable.Note)
		}
		return err
	})
	if errors.Is(err, kv.ErrCompacted) {
		err = kv.Because(err, "the keys from before revision %d have been compacted; "+
			"miruvor undo reads them from the backups", int64(req.Revision))
	}
	return u.result(err)
}

// note tells which revisions the job has undone, and how many keys that has changed.
func (u *undoJob) note(add func(name string, value int64)) {
	add("undoes", int64(u.req.Revision))
	if u.req.Last != u.req.Revision {
		add("last", int64(u.req.Last))
	}
	var changed int64
	for action, count := range u.counts {
		if action.Writes() && u.pass == writing {
			changed += count
		}
	}
	add("changed_keys", changed)
}

// undoSource tells what a span has changed.
type undoSource interface {
	// changed visits each of these keys once.
	changed(ctx context.Context, visit func(undoKey) error) error
	// before returns those of the keys that existed before the span.
	before(ctx context.Context, keys []undoKey) (pairs, error)
}

// pairs has keys by their names.
type pairs map[string]*kv.KeyValue

// undoKey is a key that the span has changed.
type undoKey struct {
	key []byte
	// newest is the revision of its last write when it was listed, 0 for a deletion that is
	// compacted. isDeleted is true if that write is known to be a deletion.
	newest    kv.Revision
	isDeleted bool
	// isTakenBack means that undos have taken back all its writes after the span, and none before.
	isTakenBack bool
	// isOvertaken means that it was written after it was listed.
	isOvertaken bool
	action      kvjson.UndoAction
}

// pass says what is done with the transactions of an undo.
type pass uint8

const (
	planning pass = iota
	checking
	writing
)

type undoJob struct {
	req      UndoRequest
	scope    kvjson.Scope
	store    kv.Store
	limits   kv.Limits
	source   undoSource
	progress *Progress
	undos    *undos

	pass pass
	// reverts is for kvjson.Undo.Reverts.
	reverts kv.Revision
	// written is the revision of the last write.
	written kv.Highest
	counts  map[kvjson.UndoAction]int64
	// named has the lowest keys of each action.
	named map[kvjson.UndoAction][]undoKey
}

func (u *undoJob) run(ctx context.Context) error {
	u.reverts = u.undos.begunBefore(ctx, u.req.Revision, u.req.Last)
	if u.req.DryRun {
		return u.runPass(ctx, planning)
	}
	if err := u.runPass(ctx, checking); err != nil {
		return err
	}
	return u.runPass(ctx, writing)
}

func (u *undoJob) batchKeys() int { return min(u.limits.OpsMax, batchKeysMax) }

func (u *undoJob) runPass(ctx context.Context, p pass) error {
	u.pass, u.counts, u.named = p, map[kvjson.UndoAction]int64{}, map[kvjson.UndoAction][]undoKey{}
	u.progress.Done.Store(0)
	var round []undoKey
	err := u.source.changed(ctx, func(k undoKey) error {
		if round = append(round, k); len(round) < batchesMax*u.batchKeys() {
			return nil
		}
		defer func() { round = round[:0] }()
		return u.undoRound(ctx, round)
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
	for i, batch := range slices.Collect(slices.Chunk(keys, u.batchKeys())) {
		running.Go(func() { errs[i] = u.undoBatch(ctx, batch) })
	}
	running.Wait()
	for _, k := range keys {
		k.key = bytes.Clone(k.key) // or it would keep its page in memory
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

func byKey(a, b undoKey) int { return bytes.Compare(a.key, b.key) }

// result returns the report, or says how far the job got before an error.
func (u *undoJob) result(err error) (*kvjson.Undo, error) {
	switch {
	case err == nil:
		return u.report(), nil
	case u.written.Get() != 0:
		err = kv.Because(err, "some keys are restored, but not all: %v", err)
	case u.pass == checking &&
		(errors.Is(err, kv.ErrPermissionDenied) || errors.Is(err, kv.ErrInvalid)):
		err = kv.Because(err, "%v; nothing was changed", err)
	}
	return nil, err
}

func (u *undoJob) report() *kvjson.Undo {
	r := &kvjson.Undo{
		Scope: u.scope, Undoes: u.req.Revision, Reverts: u.reverts, DryRun: u.req.DryRun,
		Counts: map[kvjson.UndoAction]int64{}, Keys: []kvjson.UndoKey{},
	}
	if r.Revision = max(r.Revision, u.written.Get()); u.req.Last != u.req.Revision {
		r.Last = u.req.Last
	}
	for _, action := range kvjson.UndoActions {
		r.Counts[action] = u.counts[action]
		for _, k := range u.named[action] {
			out := kvjson.UndoKey{Action: action}
			out.Key, out.KeyBase64 = kvjson.Split(k.key)
			if k.newest > u.req.Last && !k.isOvertaken && !action.Writes() {
				out.WrittenAt = k.newest
			}
			r.Keys = append(r.Keys, out)
		}
	}
	return r
}
