package replica

import (
	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/kv"
)

// derivedState resets mvcc.Derived at the start and after a snapshot, and keeps the replica from
// idling until CountKeys has counted all keys again.
type derivedState struct {
	noops
	*group
}

func (c derivedState) load() error {
	c.derived.Reset(c.state.desc.Range(), c.state.applied.Revision)
	c.offered, c.countFailed = GivenCounts{}, false
	c.invalidateSize()
	return nil
}

func (c derivedState) pending() bool { return !c.countFailed && c.derived.NeedsCount() }

// IsCounting reports whether some keys of the shard are still to be counted. Lists with a count
// wait for that, about a second for each million, so other replicas had better answer them.
func (g *group) IsCounting() bool {
	return !g.countFailed && g.cfg.Shard != kv.SystemShard && g.derived.IsCounting()
}

const (
	// countedUsual is how many keys one call of CountKeys may always read, which takes less
	// than a millisecond.
	countedUsual = cost.Slice / 20
	// To keep up with an import it reads countedPerWrite keys for each write since the last call,
	// but countedMax at most. Otherwise blocks would grow, and each page would walk one.
	countedPerWrite = 2
	countedMax      = 5 * cost.Slice
)

// CountKeys counts keys in parts of the shard without a count: after a start, and where
// many keys were created. It reports whether there was anything to do. Until all parts
// have counts, requests read the uncounted parts of their ranges.
func (g *group) CountKeys() bool {
	if g.role.installing > 0 || g.state.applied.Index == 0 || g.cfg.Shard == kv.SystemShard ||
		g.countFailed || g.postponed > 0 {
		return false
	}
	due := int(min(countedPerWrite*(g.written-g.writtenAtCount), countedMax))
	g.writtenAtCount = g.written
	seen, err := g.derived.Count(g.cfg.Engine, max(countedUsual, due))
	if err != nil { // reads of the damaged data return the error too
		g.log.Error("the keys can't all be read, so lists with a count walk their range",
			"error", err)
		g.countFailed = true
	}
	g.noteEffort(seen, countedUsual)
	return seen > 0
}

// InheritCounts takes the counts from a Birth, unless the shard has changed since.
func (g *group) InheritCounts(counts *rangestat.Index) {
	if g.state.applied.Index == 1 {
		g.derived.Inherit(counts)
	}
}

// GivenCounts are the counts of the keys that a shard has given away in a merge. The replica of
// the target on the same node goes on with them, if it gets them before it takes the keys.
type GivenCounts struct {
	Target kv.ShardID
	// merge is the number of the merge.
	merge  uint64
	counts *rangestat.Index
}

// giveCounts passes on the counts of a shard that has given its keys.
func (g *group) giveCounts(out *Output) {
	m, counts := g.state.desc.Merge, g.derived.Release()
	out.Given = append(out.Given, GivenCounts{Target: m.With, merge: m.Number, counts: counts})
}

// OfferCounts keeps the counts of the next shard, unless this one has taken its keys already.
func (g *group) OfferCounts(given GivenCounts) {
	if m := g.state.desc.Merge; m == nil || m.Number != given.merge || !m.Done {
		g.offered = given
	}
}

// mergeDerived extends the derived state to the keys that a merge has just added.
func (g *group) mergeDerived() {
	if g.offered.merge != g.state.desc.Merge.Number {
		g.offered.counts = nil
	}
	g.derived.Merge(g.state.desc.End, g.state.applied.Revision, g.offered.counts)
	g.offered = GivenCounts{}
}

// Release frees the replica's share of the cache pool. Call it when the replica is removed.
func (g *group) Release() { g.derived.Release() }
