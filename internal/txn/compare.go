package txn

import (
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
)

// A compare of a range holds if it does for each key. So one key of each shard decides it: one
// for which it fails, or else any. The shards send only that.

// compare plans the read and the locks for a compare.
func (p *planner) compare(c *kv.Compare) {
	keys := c.Keys()
	if keys.IsPoint() {
		p.addKey(readOf(c, keys), false)
		return
	}
	for _, s := range p.shards.Overlapping(keys) {
		part, in := p.part(s), keys.Intersect(s.Range)
		part.prepare.Locks = append(part.prepare.Locks, wire.Lock{Range: in})
		part.prepare.MultiRead.Compares = append(part.prepare.MultiRead.Compares, *c)
	}
}

// addCompared adds the reads for the compares of ranges, which must be the last ones.
func (p *part) addCompared() {
	g := &p.prepare.MultiRead
	for i := range g.Compares {
		c := &g.Compares[i]
		g.Reads = append(g.Reads, readOf(c, c.Keys().Intersect(p.shard.Range)))
	}
}

func readOf(c *kv.Compare, keys kv.Range) kv.RangeRequest {
	return kv.RangeRequest{Range: keys, KeysOnly: c.Target != kv.CompareValue}
}
