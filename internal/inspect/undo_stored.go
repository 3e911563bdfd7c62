package inspect

import (
	"bytes"
	"context"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// storedSpan is the undoSource of a span that the cluster has not compacted.
type storedSpan struct {
	*job
	req *UndoRequest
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
			if isVisited = true; !s.req.Match.fit(v.Key) {
				continue
			}
			if err := visit(k); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *storedSpan) before(ctx context.Context, keys []undoKey) (pairs, error) {
	return read(ctx, s.Store, keys, max(s.req.Revision-1, kv.FirstRevision))
}
