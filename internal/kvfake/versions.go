package kvfake

import (
	"context"
	"slices"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// ListVersions lists versions as a node does, but all in one page.
func (s *Store) ListVersions(_ context.Context, req wire.ListVersions) (*wire.VersionPage, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	page := &wire.VersionPage{End: req.Keys.End, Compacted: s.compacted}
	add := func(versions []version) {
		for _, v := range slices.Backward(versions) {
			isBefore := req.Before.Revision == 0 || v.ModRevision < req.Before.Revision
			if isBefore && req.Keys.Contains(v.Key) {
				page.Versions = append(page.Versions, wire.Version{
					Key: v.Key, Revision: v.ModRevision, Newest: s.history.lastWrite(v.Key),
					ValueBytes: uint32(len(v.Value)), Deleted: v.deleted,
				})
			}
		}
	}
	if req.ByRevision {
		add(s.history.since(req.Oldest))
		return page, nil
	}
	for _, key := range s.history.keys {
		add(s.history.versions[key])
	}
	return page, nil
}

// lastWrite returns the revision of a key's last put or deletion, 0 if none is known.
func (h *history) lastWrite(key []byte) kv.Revision {
	if versions := h.versions[string(key)]; len(versions) > 0 {
		return versions[len(versions)-1].ModRevision
	}
	return 0
}
