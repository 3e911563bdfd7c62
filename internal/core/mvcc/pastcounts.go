package mvcc

import (
	"bytes"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
)

// pastCounts remembers numbers of keys at closed revisions, which never change. The counts in
// memory don't reach far into the past, so each page of a list there would walk all keys behind
// it. With these, only the first page does.
type pastCounts struct {
	// known has the newest last.
	known []pastCount
	// begun are the counts that take several parts, and are not done. The newest is last.
	begun []begunCount
}

type pastCount struct {
	at    kv.Revision
	keys  kv.Range
	count int64
	// isNext tells that a list goes on with these keys.
	isNext bool
}

// begunCount is how far the keys of a range are counted: count of them, and those in rest are not.
// A request that has timed out leaves it to the next try, and requests that run together share it.
type begunCount struct {
	pastCount
	rest []kv.Range
}

func (k *pastCount) isOf(at kv.Revision, keys kv.Range) bool {
	return k.at == at && sameKeys(k.keys, keys)
}

func sameKeys(a, b kv.Range) bool { return a.ContainsRange(b) && b.ContainsRange(a) }

// pastCountsMax is about how many lists may be under way.
const pastCountsMax = 64

// find returns the index of a count, -1 if it is unknown.
func (c *pastCounts) find(at kv.Revision, keys kv.Range) int {
	return slices.IndexFunc(c.known, func(k pastCount) bool { return k.isOf(at, keys) })
}

// lookup returns the number of keys in a range at a revision, if it is known.
func (c *pastCounts) lookup(at kv.Revision, keys kv.Range) (count int64, known bool) {
	if i := c.find(at, keys); i >= 0 {
		return c.known[i].count, true
	}
	return 0, false
}

// earlierPage returns the count of the last known page of a list before the one with keys, nil if
// there is none. Clients with several endpoints ask another node for each page. It knows only
// ascending lists: no split takes the keys that these have passed from the shard.
func (c *pastCounts) earlierPage(at kv.Revision, keys kv.Range) (last *pastCount) {
	for i := range c.known {
		k := &c.known[i]
		if k.isNext && k.at == at && bytes.Equal(k.keys.End, keys.End) &&
			k.keys.ContainsRange(keys) && (last == nil || last.keys.ContainsRange(k.keys)) {
			last = k
		}
	}
	return last
}

// learn remembers the count in the response to a request, and that of the next page.
func (c *pastCounts) learn(at kv.Revision, req *kv.RangeRequest, resp *kv.RangeResponse) {
	c.add(pastCount{at: at, keys: req.Range, count: resp.Count})
	n := len(resp.KVs)
	if n == 0 || !resp.More {
		return
	}
	rest, last := req.Range, resp.KVs[n-1].Key
	if req.Reverse {
		rest.End = last
	} else {
		rest.Start = append(slices.Clip(last), 0)
	}
	c.add(pastCount{at: at, keys: rest, count: resp.Count - int64(n), isNext: true})
}

func (c *pastCounts) add(k pastCount) {
	if i := c.find(k.at, k.keys); i >= 0 {
		c.known = slices.Delete(c.known, i, i+1)
	}
	if len(c.known) == pastCountsMax {
		c.known = slices.Delete(c.known, 0, 1)
	}
	k.keys = cloneRange(k.keys)
	c.known = append(c.known, k)
}

func cloneRange(r kv.Range) kv.Range {
	return kv.Range{Start: bytes.Clone(r.Start), End: bytes.Clone(r.End)}
}

// findBegun returns the index of a count that was begun, -1 if there is none.
func (c *pastCounts) findBegun(at kv.Revision, keys kv.Range) int {
	return slices.IndexFunc(c.begun, func(b begunCount) bool { return b.isOf(at, keys) })
}

// resume lets a page that only counts go on where another request has got further.
func (c *pastCounts) resume(at kv.Revision, p *page) {
	if total, known := c.lookup(at, p.req.Range); known {
		p.skipTo(total, nil)
	} else if i := c.findBegun(at, p.req.Range); i >= 0 && c.begun[i].count >= p.response.Count {
		p.skipTo(c.begun[i].count, c.begun[i].rest)
	}
}

// suspend remembers how far a page that only counts has got, unless another one got further.
func (c *pastCounts) suspend(at kv.Revision, p *page) {
	switch i := c.findBegun(at, p.req.Range); {
	case i >= 0 && c.begun[i].count > p.response.Count:
		return
	case i >= 0:
		c.begun = slices.Delete(c.begun, i, i+1)
	case len(c.begun) == pastCountsMax:
		c.begun = slices.Delete(c.begun, 0, 1)
	}
	var b begunCount
	b.at, b.keys, b.count = at, cloneRange(p.req.Range), p.response.Count
	for _, r := range p.rest {
		b.rest = append(b.rest, cloneRange(r))
	}
	c.begun = append(c.begun, b)
}
