package inspect

import (
	"bytes"
	"context"
	"fmt"
	"io"

	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kv/kvjson"
	"github.com/miruvor/miruvor/internal/notation"
	"github.com/miruvor/miruvor/internal/versions"
)

// SavedSpan is a span that the cluster has compacted. It is known by the keys that differ from a
// backup as of the revision before it. It runs in a client, which has the keys to the backups.
type SavedSpan struct {
	// DeletedLater returns those of some missing keys that were deleted after a revision, each
	// with the revision of that. It is asked before each run, for the plan.
	DeletedLater func(
		ctx context.Context, keys [][]byte, after kv.Revision,
	) (map[string]kv.Revision, error)
	Log UndoLog

	store kv.Store
	req   UndoRequest
	keys  []undoKey
	old   pairs
	bytes int64
}

const (
	// savedBytesMax bounds the changed keys and their old values, which are kept in memory.
	savedBytesMax = 2 << 30
	keyOverhead   = 200
	listedKeysMax = 10_000
)

// CompareBackup returns the span of req, given a backup as of the revision before it. It returns
// kv.ErrInvalid if that is not of the store's past.
func CompareBackup(
	ctx context.Context, store kv.Store, req UndoRequest, name string, file io.Reader,
) (*SavedSpan, error) {
	s := &SavedSpan{store: store, req: req, old: pairs{}}
	live := &versions.Cursor{
		Read:    versions.Retried(patient, store.Range),
		Request: kv.RangeRequest{Range: req.Range(), KeysOnly: true, Limit: listedKeysMax},
	}
	if _, err := live.Peek(ctx); err != nil {
		return nil, err
	}
	if err := s.req.endAt(live.Revision); err != nil {
		return nil, err
	}
	keys := req.Range()
	_, err := backup.Read(name, file, backup.Sink{
		Key: func(old *kv.KeyValue) error {
			if !keys.Contains(old.Key) {
				return nil
			}
			return s.compareUpTo(ctx, live, old)
		},
	})
	if err != nil {
		return nil, err
	}
	return s, s.compareUpTo(ctx, live, nil)
}

// compareUpTo compares the live keys up to one of the backup, or all for nil.
func (s *SavedSpan) compareUpTo(
	ctx context.Context, live *versions.Cursor, old *kv.KeyValue,
) error {
	for {
		current, err := live.Peek(ctx)
		if err != nil {
			return err
		}
		if current == nil || old != nil && bytes.Compare(current.Key, old.Key) > 0 {
			return s.compare(old, nil)
		}
		_, _ = live.Next(ctx) // it takes current, and reads nothing
		if old != nil && bytes.Equal(current.Key, old.Key) {
			return s.compare(old, current)
		}
		if err := s.compare(nil, current); err != nil {
			return err
		}
	}
}

// compare notes a key if the span may have changed it. A missing one is nil.
func (s *SavedSpan) compare(old, current *kv.KeyValue) error {
	k := undoKey{isDeleted: current == nil}
	switch {
	case current == nil && old == nil:
		return nil
	case current == nil:
		k.key = old.Key
	case current.CreateRevision < s.req.Revision && old == nil,
		current.ModRevision < s.req.Revision && old.ModRevision != current.ModRevision:
		return kv.Invalid("they are not of this cluster's past: they differ in the key %q",
			current.Key)
	case current.ModRevision >= s.req.Revision:
		k.key, k.newest = current.Key, current.ModRevision
	default:
		return nil
	}
	if !s.req.covers(k.key) || old == nil && current.CreateRevision > s.req.Last {
		return nil
	}
	k.key = bytes.Clone(k.key)
	s.keys, s.bytes = append(s.keys, k), s.bytes+int64(2*len(k.key)+keyOverhead)
	if old != nil {
		s.old[string(k.key)] = &kv.KeyValue{Value: bytes.Clone(old.Value), Lease: old.Lease}
		s.bytes += int64(len(old.Value))
	}
	if s.bytes > savedBytesMax {
		return fmt.Errorf("%w: over %s of keys have changed; undo them in parts, by their prefixes",
			kv.ErrTooLarge, notation.Size(savedBytesMax))
	}
	return nil
}

// Undo is Inspector.Undo for the span.
func (s *SavedSpan) Undo(ctx context.Context, dryRun bool, p *Progress) (*kvjson.Undo, error) {
	var missing [][]byte
	for _, k := range s.keys {
		if k.isDeleted {
			missing = append(missing, k.key)
		}
	}
	later, err := s.DeletedLater(ctx, missing, s.req.Last)
	if err != nil {
		return nil, err
	}
	for i := range s.keys {
		s.keys[i].newest = max(s.keys[i].newest, later[string(s.keys[i].key)])
	}
	u := &undoJob{req: s.req, store: s.store, limits: kv.DefaultLimits, source: s, progress: p}
	u.req.DryRun, u.scope.Revision, u.undos = dryRun, s.req.Last, &undos{log: s.Log}
	u.limits.RequestBytesMax = kv.ValueBytesMax // the node knows its own limit
	return u.result(u.run(ctx))
}

func (s *SavedSpan) changed(_ context.Context, visit func(undoKey) error) error {
	for _, k := range s.keys {
		if err := visit(k); err != nil {
			return err
		}
	}
	return nil
}

func (s *SavedSpan) before(_ context.Context, keys []undoKey) (pairs, error) {
	found := pairs{}
	for _, k := range keys {
		if old := s.old[string(k.key)]; old != nil {
			found[string(k.key)] = old
		}
	}
	return found, nil
}
