package follow

import (
	"context"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Guard tells a Source what its endpoints have to lead to. One that leads elsewhere is a stray, and
// gets no call but the reads that show it. The methods are safe for concurrent use.
type Guard interface {
	// Identity does not block.
	Identity() Identity
	Sample(ctx context.Context) (Sample, error)
	// Report gets a sentence about each stray. It does not block.
	Report(strays []string)
}

// Identity names both sides. Source is 0 until one is chosen, Follower once it is promoted.
type Identity struct{ Follower, Source kv.ClusterID }

// SourceOf asks a cluster whether it is a follower, and of what. It answers without its source.
func SourceOf(
	ctx context.Context, read func(context.Context, kv.RangeRequest) (kv.RangeResponse, error),
) (source kv.ClusterID, follows bool, _ error) {
	l, err := askLineage(ctx, read)
	return l.Source, l.isFollower(), err
}

// Unrecorded is the Guard of a source that is in no record. Its zero value accepts any cluster on
// which the endpoints agree.
type Unrecorded struct {
	Follower kv.ClusterID
	Head
}

// Identity implements Guard.
func (u Unrecorded) Identity() Identity { return Identity{u.Follower, u.Cluster} }

// Sample implements Guard.
func (u Unrecorded) Sample(context.Context) (Sample, error) {
	return Sample{Revision: u.Revision}, nil
}

// Report implements Guard.
func (Unrecorded) Report([]string) {}

// recorded is the Guard of the source in the latest record.
type recorded struct{ store *Store }

func (g recorded) Identity() Identity {
	r := g.store.known.Load()
	switch {
	case r.Mode == wire.ModePrimary:
		return Identity{Source: r.Cluster}
	case r.Mode.Replays():
		return Identity{g.store.Standing().Cluster, r.Cluster}
	}
	return Identity{Follower: g.store.Standing().Cluster} // see checkSource
}

func (g recorded) Sample(ctx context.Context) (Sample, error) {
	s := g.store
	if !s.known.Load().forwards() {
		return Sample{}, nil
	}
	own, err := s.Node.Range(ctx, kv.RangeRequest{Limit: 1, KeysOnly: true})
	if err != nil {
		return Sample{}, err
	}
	r, err := s.read(ctx)
	if err != nil || !r.forwards() { // the revision may be its own
		return Sample{}, err
	}
	return Sample{r.History, own.Revision, own.KVs}, nil
}

func (g recorded) Report(strays []string) {
	p, more := &g.store.progress, false
	p.update(func() { more, p.status.Strays = len(strays) > len(p.status.Strays), strays })
	if more {
		g.store.cfg.Log.Warn("endpoints do not lead to the source", "endpoints", strays)
	}
}

// connect returns the head of the source. If that is replaced, the session gets a client of its
// own: the requests of clients go there only once this cluster has the same history.
func (s *session) connect(ctx context.Context) (head Head, err error) {
	r := s.link.record
	if s.link.Source, err = s.sourceFor(r); err == nil {
		head, err = s.link.Head(ctx, 0)
	}
	if err == nil && head.Replaced {
		s.link.Source, err = s.dial(r, Unrecorded{s.Standing().Cluster, head})
		s.ownsSource = err == nil
	}
	return head, err
}

func (s *session) disconnect() {
	if s.closeWatch(); s.ownsSource {
		s.link.Close()
	}
}
