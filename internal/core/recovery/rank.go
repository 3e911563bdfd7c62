package recovery

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
)

// survivingReplica is a replica on a survivor.
type survivingReplica struct {
	*replica.Replayed
	on replica.Stopped
}

// equals reports whether two replicas of a shard are known to have the same data.
func (h survivingReplica) equals(o survivingReplica) bool {
	return h == o || !h.Partial && !o.Partial && h.Written == o.Written && h.Unborn == o.Unborn &&
		bytes.Equal(h.Encode(), o.Encode())
}

// newestFirst orders the replicas of one shard, as an election would.
func newestFirst(a, b survivingReplica) int {
	return cmp.Or(falseFirst(a.Unborn, b.Unborn),
		cmp.Compare(b.Last.Term, a.Last.Term), cmp.Compare(b.Last.Index, a.Last.Index),
		falseFirst(a.Partial, b.Partial), cmp.Compare(a.on.Node, b.on.Node))
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// source is the newest replica of a shard.
type source struct {
	survivingReplica
	// equal lists the directories with identical data, starting with this replica's.
	equal []replica.Stopped
	state State
}

// newSource chooses among the replicas of a shard. If they are a majority of the voters, the
// newest has all committed entries.
func newSource(replicas []survivingReplica) *source {
	slices.SortFunc(replicas, newestFirst)
	s, votes := &source{survivingReplica: replicas[0], state: Behind}, 0
	for _, h := range replicas {
		if s.equals(h) {
			s.equal = append(s.equal, h.on)
		}
		if voter, ok := s.Replica(h.ID); ok && !voter.Learner && !h.Partial {
			votes++
		}
	}
	if votes > s.Voters()/2 && !s.Partial {
		s.state = Complete
	}
	return s
}

// findSources returns the source of each shard that has a replica.
func findSources(reports []*Report) map[kv.ShardID]*source {
	replicas := map[kv.ShardID][]survivingReplica{}
	for _, r := range reports {
		for i := range r.Replicas {
			h := survivingReplica{&r.Replicas[i], stopped(&r.Identity)}
			replicas[h.Shard] = append(replicas[h.Shard], h)
		}
	}
	sources := map[kv.ShardID]*source{}
	for id, all := range replicas {
		sources[id] = newSource(all)
	}
	return sources
}

// emptySource stands in for the source of a shard that has no replica, and begins on some nodes.
func emptySource(on []replica.Stopped) *source {
	nothing := survivingReplica{Replayed: new(replica.Replayed)}
	return &source{survivingReplica: nothing, equal: on, state: Empty}
}

// rankSources returns the sources of the default tenant's keys. Where the ranges of two overlap,
// the first has the newer keys. m is the newest map.
func rankSources(sources map[kv.ShardID]*source, m *placement.Map) (ranked []*source) {
	merged := map[kv.ShardID]bool{}
	for _, s := range sources {
		if s.HasTaken() {
			merged[s.Merge.With] = true
		}
	}
	for _, g := range m.System.Merged {
		merged[g.ID] = true
	}
	mapped := m.ByID()
	for _, id := range slices.Sorted(maps.Keys(sources)) {
		s := sources[id]
		switch {
		case id.IsSystem():
			continue
		case merged[id], mapped[id] != nil && mapped[id].Epoch > s.RangeEpoch:
			s.state = Outdated
		case s.HasGiven() && !sources[s.Merge.With].awaits(s):
			s.state = Behind // the target may have written to its keys
		}
		ranked = append(ranked, s)
	}
	slices.SortStableFunc(ranked, newerKeysFirst)
	return ranked
}

// awaits reports whether s, which may be nil, has certainly not taken the keys of a merged shard.
func (s *source) awaits(merged *source) bool {
	return s != nil && s.state == Complete && s.IsFixed() && s.Merge.Number == merged.Merge.Number
}

// newerKeysFirst orders sources of different shards. Splits and merges carry the revision
// over, so a key's later owner has a revision at least as high as the earlier one's. Two
// complete ones overlap only if one was split off by an entry that the other's log has
// replaced.
func newerKeysFirst(a, b *source) int {
	byRevision := cmp.Compare(b.Revision, a.Revision)
	if a.state == Complete {
		byRevision = 0
	}
	return cmp.Or(cmp.Compare(a.state, b.state), byRevision, bytes.Compare(a.Start, b.Start))
}
