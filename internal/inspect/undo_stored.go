package inspect

import (
	"bytes"
	"context"
	"errors"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// storedSpan is the undoSource of a span that the cluster has not compacted.
type storedSpan struct {
	*job
	req   *UndoRequest
	undos *undos
}

// changed finds the keys of one revision in the shards' history. A longer span may have a key
// many times, so it is searched in key order.
func (s *storedSpan) changed(ctx context.Context, visit func(undoKey) error) error {
	first, last := s.req.Revision, s.req.Last
	var list wire.ListVersions
	if first == last {
		list.ByRevision, list.Oldest, list.Before.Revision = true, first, first+1
	}
	var k undoKey
	isVisited := false
	return s.scan(ctx, &list, func(versions []wire.Version) error {
		if first <= s.floor {
			return kv.ErrCompacted
		}
		for _, v := range versions {
			if !bytes.Equal(v.Key, k.key) {
				k, isVisited = undoKey{key: v.Key, newest: max(v.Revision, v.Newest)}, false
				k.isDeleted = v.Deleted && k.newest == v.Revision
			}
			if isVisited || v.Revision < first || v.Revision > last {
				continue
			}
			if isVisited = true; !s.req.covers(v.Key) {
				continue
			}
			if err := s.followUndos(ctx, &k); err != nil {
				return err
			}
			if err := visit(k); err != nil {
				return err
			}
		}
		return nil
	})
}

var errDecided = errors.New("the older versions do not matter")

// followUndos sets isTakenBack. It goes back through the key's versions, and passes over those
// that an undo has taken back.
func (s *storedSpan) followUndos(ctx context.Context, k *undoKey) error {
	if k.newest <= s.req.Last || s.undos.spanOf(ctx, k.newest) == 0 {
		return nil
	}
	one := job{Inspector: s.Inspector, scope: s.scope}
	one.readable.Parts = kv.RangeSet{kv.PointRange(k.key)}
	takenBackFrom := k.newest + 1
	err := one.scan(ctx, &wire.ListVersions{}, func(versions []wire.Version) error {
		for _, v := range versions {
			switch {
			case v.Revision <= s.req.Last:
				k.isTakenBack = takenBackFrom >= s.req.Revision
				return errDecided
			case v.Revision < takenBackFrom:
				takenBackFrom = s.undos.spanOf(ctx, v.Revision) // 0 for a client's write
			}
		}
		return nil
	})
	if errors.Is(err, errDecided) {
		return nil
	}
	return err
}

func (s *storedSpan) before(ctx context.Context, keys []undoKey) (pairs, error) {
	return read(ctx, s.Store, keys, max(s.req.Revision-1, kv.FirstRevision))
}
