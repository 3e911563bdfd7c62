package replica

import (
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/kv"
)

// keyCounts keeps the number of keys of each part of the shard in memory, so that a
// range can be counted without reading it. Applied writes update the counts. They are
// not stored: at the start and after a snapshot, CountKeys counts again.
type keyCounts struct {
	noops
	*group
}

// load drops all counts.
func (c keyCounts) load() error {
	if bounds := c.cfg.Bounds.Counts; bounds.BlockKeys > 0 {
		c.counts = rangestat.New(bounds, c.state.desc.Range(), c.state.applied.Revision)
	}
	c.offered, c.countFailed = GivenCounts{}, false
	return nil
}

// pending is true until all keys are counted.
func (c keyCounts) pending() bool {
	if c.counts == nil || c.countFailed {
		return false
	}
	_, uncut := c.counts.Uncut()
	return uncut
}

// IsCounting reports whether some keys of the shard are still to be counted. Lists with a count
// wait for that, about a second for each million, so other replicas had better answer them.
func (g *group) IsCounting() bool {
	return g.counts != nil && !g.countFailed && g.cfg.Shard != kv.SystemShard && !g.counts.IsWhole()
}

const (
	// countedUsual is how many keys one call of CountKeys may always read, which takes less
	// than a millisecond.
	countedUsual = 500
	// To keep up with an import it reads countedPerWrite keys for each write since the last call,
	// but countedMax at most. Otherwise blocks would grow, and each page would walk one.
	countedPerWrite = 2
	countedMax      = 50_000
)

// CountKeys counts keys in parts of the shard without a count: after a start, and where
// many keys were created. It reports whether there was anything to do. Until all parts
// have counts, requests read the uncounted parts of their ranges.
func (g *group) CountKeys() bool {
	if g.role.installing > 0 || g.state.applied.Index == 0 || g.cfg.Shard == kv.SystemShard ||
		g.counts == nil || g.countFailed || g.postponed > 0 {
		return false
	}
	due := int(min(countedPerWrite*(g.written-g.writtenAtCount), countedMax))
	g.writtenAtCount = g.written
	seen, err := mvcc.CountBlocks(g.cfg.Engine, g.counts, max(countedUsual, due))
	if err != nil { // reads of the damaged data return the error too
		g.log.Error("the keys can't all be read, so lists with a count walk their range",
			"error", err)
		g.countFailed = true
	}
	g.noteEffort(seen, countedUsual)
	return seen > 0
}

// splitCounts returns the counts of the keys that a split has given away, and keeps the others.
// Counting millions anew would delay lists for seconds. It returns nil if there are no counts.
func (g *group) splitCounts() (child *rangestat.Index) {
	if g.counts == nil {
		return nil
	}
	border := g.state.desc.End
	before, counted := g.counts.Before(border)
	if !counted {
		return g.counts.Split(border, 0)
	}
	view := mvcc.View{Reader: g.cfg.Engine, Progress: &mvcc.Progress{}}
	view.Progress.NextPart(g.cfg.Bounds.PartKeysMax)
	resp, err := view.Range(kv.RangeRequest{Range: before, CountOnly: true})
	if err != nil { // too many for one part
		g.counts = rangestat.New(g.cfg.Bounds.Counts, g.state.desc.Range(),
			g.state.applied.Revision)
		return nil
	}
	return g.counts.Split(border, resp.Count)
}

// InheritCounts takes the counts from a Birth, unless the shard has changed since.
func (g *group) InheritCounts(counts *rangestat.Index) {
	if counts == nil || g.counts == nil || g.state.applied.Index != 1 {
		return
	}
	if own := g.state.desc.Range(); own.ContainsRange(counts.Range()) &&
		counts.Range().ContainsRange(own) {
		g.counts = counts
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
	if m := g.state.desc.Merge; g.counts != nil {
		given := GivenCounts{Target: m.With, merge: m.Number, counts: g.counts}
		out.Given = append(out.Given, given)
		g.counts = nil
	}
}

// OfferCounts keeps the counts of the next shard, unless this one has taken its keys already.
func (g *group) OfferCounts(given GivenCounts) {
	if m := g.state.desc.Merge; m == nil || m.Number != given.merge || !m.Done {
		g.offered = given
	}
}

// takeCounts extends the counts to the keys that were just taken. Without those of the source,
// these keys are counted anew, and lists wait for that.
func (g *group) takeCounts() {
	given, d := g.offered, &g.state.desc
	g.offered = GivenCounts{}
	if g.counts != nil && (given.merge != d.Merge.Number || !g.counts.Join(given.counts)) {
		g.counts.Extend(d.End, g.state.applied.Revision)
	}
}
