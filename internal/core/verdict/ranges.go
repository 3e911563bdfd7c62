package verdict

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// Keys returns the range of the shard. It means nothing for the system shard and tenants.
func (s *Shard) Keys() kv.Range {
	return kv.Range{Start: s.ShardStatus.Start, End: s.ShardStatus.End}
}

// Locate returns the shard that has a key, nil if no node reported it.
func (c *Summary) Locate(key []byte) *Shard {
	i := slices.IndexFunc(c.Shards, func(s Shard) bool {
		return !s.ID.IsSystem() && s.Keys().Contains(key)
	})
	if i < 0 {
		return nil
	}
	return &c.Shards[i]
}

// Around returns the shard that has a key and the one that ends there, if nodes reported them.
func (c *Summary) Around(key []byte) []Shard {
	return slices.DeleteFunc(slices.Clone(c.Shards), func(s Shard) bool {
		keys := s.Keys()
		return s.ID.IsSystem() || !keys.Contains(key) && !bytes.Equal(keys.End, key)
	})
}

// Gaps returns the ranges that are in none of the shards, ascending. The shards must not overlap.
func Gaps(shards []Shard) []kv.Range {
	var ranges []kv.Range
	for i := range shards {
		if !shards[i].ID.IsSystem() {
			ranges = append(ranges, shards[i].Keys())
		}
	}
	return kv.Gaps(ranges)
}

// withoutOverlaps returns disjoint shards, in any order. Nodes learn of a split or a
// merge at different times: some may still report a shard that was merged, or the keys
// that a shard had before a split.
func withoutOverlaps(shards []kv.ShardStatus) []kv.ShardStatus {
	// Of two shards that begin at a key, the later one has the higher ID.
	slices.SortFunc(shards, func(a, b kv.ShardStatus) int {
		return cmp.Or(bytes.Compare(a.Start, b.Start), cmp.Compare(b.ID, a.ID))
	})
	var system, kept []kv.ShardStatus
	for _, s := range shards {
		if s.ID.IsSystem() {
			system = append(system, s)
			continue
		}
		if len(kept) > 0 {
			last := &kept[len(kept)-1]
			switch {
			case last.End != nil && bytes.Compare(last.End, s.Start) <= 0:
			case missedSplit(last, &s):
				last.End = s.Start
			default:
				continue // it was merged
			}
		}
		kept = append(kept, s)
	}
	return append(system, kept...)
}

// missedSplit reports whether a status has keys of the next shard because it is from before a
// split: it is not a leader's, and the leader of the next shard knows of no merge.
func missedSplit(s, next *kv.ShardStatus) bool {
	return s.Replicas == nil && next.Replicas != nil && next.MergesInto == 0 &&
		!bytes.Equal(s.Start, next.Start)
}
