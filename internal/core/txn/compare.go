package txn

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// A compare of a range holds if it does for each key. So one key of each shard decides it: one
// for which it fails, or else any. The shards send only that.

// spreadCompare is a compare of a range, and the read of the keys that decide it.
type spreadCompare struct {
	compare *kv.Compare
	spreadRead
}

// compare plans a compare. For that of a range or a tombstone, addCompared does the rest.
func (p *planner) compare(c *kv.Compare) {
	if keys := c.Keys(); keys.IsPoint() && !c.Tombstone {
		p.addKey(c.Read(keys), false)
	} else {
		read := spreadRead{req: &kv.RangeRequest{Range: keys}}
		p.try.compared = append(p.try.compared, spreadCompare{c, read})
	}
}

// addCompared adds the locks and the reads for the compares of ranges. These reads must be the
// last ones of a shard.
func (p *planner) addCompared() {
	for i := range p.try.compared {
		c := &p.try.compared[i]
		for _, s := range p.try.shards.Overlapping(c.req.Range) {
			part, in := p.part(&s), c.req.Range.Intersect(s.Range)
			part.prepare.Locks = append(part.prepare.Locks, wire.Lock{Range: in})
			part.prepare.MultiRead.Compares = append(part.prepare.MultiRead.Compares, *c.compare)
			c.places = append(c.places, part.addAnswer(c.compare.Read(in)))
		}
	}
}

// Compared implements mvcc.Answers. Other reads have keys of the range without their values.
func (t *Try) Compared(c *kv.Compare) (pairs []kv.KeyValue, ok bool, err error) {
	for i := range t.compared {
		if t.compared[i].compare != c {
			continue
		}
		if t.hasWrittenIn(c.Keys()) {
			return nil, true, mvcc.ErrPending // the keys that the shards sent no longer decide
		}
		resp, err := t.compared[i].merge()
		return resp.KVs, true, err
	}
	return nil, false, nil
}

// hasWrittenIn reports whether a transaction of a batch that was evaluated writes in a range.
func (t *Try) hasWrittenIn(keys kv.Range) bool {
	isInside := func(w mvcc.Write) bool { return keys.Contains(w.Key) }
	return slices.ContainsFunc(t.evaluated, func(e evaluated) bool {
		return slices.ContainsFunc(e.Writes, isInside)
	})
}
