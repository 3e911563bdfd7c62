package replica

import (
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// submitVersions starts to read a page of versions, on the leader.
func (s *reads) submitVersions(now wire.Instant, from Origin, req *wire.ListVersions, out *Output) {
	if req.At <= 0 || req.Keys.Empty() {
		s.fail(from, kv.Invalid("a list of versions needs a revision and keys"), out)
		return
	}
	s.startOnLeader(now, &read{
		seq: s.nextSeq(), origin: from, since: now, versions: req, spans: []kv.Range{req.Keys},
		at: req.At,
	}, out)
}

// listVersions reads a page, unless the engine still lacks tombstones that belong into it.
func (s *reads) listVersions(view mvcc.View, req *wire.ListVersions) (*wire.Response, error) {
	for _, c := range view.Cleared {
		if c.Revision <= req.At && c.Overlaps(req.Keys) {
			return &wire.Response{Code: wire.CodeRetry}, nil
		}
	}
	shards := []kv.ShardID{s.cfg.Shard}
	if s.reshaping.converting {
		shards = append(shards, s.state.desc.Merge.With)
	}
	page, err := view.ListVersions(req, shards...)
	return &wire.Response{Versions: &page}, err
}
