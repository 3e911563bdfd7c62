package worker

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// multiShardScan reads a range over several shards. Without a limit it reads them all at
// once, otherwise one after the other in key order until the limit is reached.
//
// A count and a hold need all shards, and so does a serializable range, to find its revision. With
// a limit, these begin with a survey: the first shard returns keys, and the others only report
// whether they have any, or how many.
type multiShardScan struct {
	shards []placement.Shard
	// parts are the shards' answers, in the order of shards.
	parts []*kv.RangeResponse
	// pending has the pending shard calls, with their indexes in shards.
	pending map[*shardCall]int
	step    scanStep
	// keys and bytes count the results so far.
	keys, bytes int
}

// scanStep is what a multiShardScan asks its shards.
type scanStep uint8

const (
	readingAll scanStep = iota
	readingInTurn
	surveying
	readingSurveyed
)

// startScan starts to read a range over several shards.
func (cs *calls) startScan(now wire.Instant, c *call, over []placement.Shard) {
	req := c.req.Range
	over = slices.Clone(over)
	if req.Reverse {
		slices.Reverse(over)
	}
	c.scan = &multiShardScan{
		shards: over, parts: make([]*kv.RangeResponse, len(over)), pending: map[*shardCall]int{},
	}
	switch {
	case req.Limit == 0 && req.BytesMax == 0, req.CountOnly:
	case req.WantCount, req.Serializable, req.Hold:
		c.scan.step = surveying
	default:
		c.scan.step, over = readingInTurn, over[:1]
	}
	for i := range over {
		cs.scanShard(now, c, i)
	}
}

// scanShard asks shard i for what the scan's step needs of it.
func (cs *calls) scanShard(now wire.Instant, c *call, i int) {
	p, req := c.scan, c.req.Range
	part := cs.part(c, p.shards[i])
	switch {
	case p.step == readingAll, i == 0:
	case p.step == surveying && req.WantCount:
		part.Limit, part.BytesMax, part.CountOnly = 0, 0, true
	case p.step == surveying, p.isFull(req): // whether there is more
		part.Limit, part.BytesMax, part.KeysOnly = 1, 0, true
	default:
		part.Limit, part.BytesMax = max(req.Limit-p.keys, 0), max(req.BytesMax-p.bytes, 0)
		part.WantCount = false
	}
	p.pending[cs.askShard(now, c, p.shards[i].ID, wire.Request{Range: part})] = i
}

// isFull reports whether the results so far have reached a limit.
func (p *multiShardScan) isFull(req *kv.RangeRequest) bool {
	return req.Limit > 0 && p.keys >= req.Limit || req.BytesMax > 0 && p.bytes >= req.BytesMax
}

// takePart takes the answer of one shard, and asks the next one or finishes the call.
func (cs *calls) takePart(now wire.Instant, c *call, sc *shardCall, part *kv.RangeResponse) {
	p, req := c.scan, c.req.Range
	i := p.pending[sc]
	delete(p.pending, sc)
	if p.step == readingSurveyed {
		part.Count = p.parts[i].Count
	}
	p.parts[i] = part
	if p.step == readingAll || p.step == surveying {
		if len(p.pending) > 0 || cs.rereadAtLowest(now, c) {
			return
		}
	}
	if next, ok := p.advance(req, i); ok {
		cs.scanShard(now, c, next)
		return
	}
	cs.finish(c, Reply{Range: p.merge(req)})
}

// advance is called when no answer is pending; the last was of shard i. It returns the next
// shard to ask, or false if the range is complete.
func (p *multiShardScan) advance(req *kv.RangeRequest, i int) (next int, ok bool) {
	switch p.step {
	case readingAll:
		return 0, false
	case surveying: // so far all keys of the later shards are left out
		for _, part := range p.parts[1:] {
			part.KVs, part.More = nil, part.Count > 0 || len(part.KVs) > 0
		}
		p.step, i = readingSurveyed, 0
	}
	part, wasFull := p.parts[i], p.isFull(req)
	if wasFull && len(part.KVs) > 0 {
		part.KVs, part.More = nil, true
	}
	p.keys, p.bytes = p.keys+len(part.KVs), p.bytes+part.Size()
	if part.More || p.step == readingSurveyed && p.isFull(req) {
		return 0, false
	}
	for next = i + 1; next < len(p.shards); next++ {
		if p.step == readingInTurn || p.parts[next].More {
			return next, true
		}
	}
	return 0, false
}

// rereadAtLowest makes the parts of a serializable range agree on the lowest revision
// among the answers: it reads shards that answered at a later one again. It reports
// whether there were any.
func (cs *calls) rereadAtLowest(now wire.Instant, c *call) bool {
	p := c.scan
	if !c.req.Range.Serializable {
		return false
	}
	lowest := kv.RevisionMax
	for _, part := range p.parts {
		lowest = min(lowest, part.Revision)
	}
	asked := false
	c.at = lowest
	for i, part := range p.parts {
		if part.Revision != lowest {
			cs.scanShard(now, c, i)
			asked = true
		}
	}
	return asked
}

// merge joins the parts and applies the limits.
func (p *multiShardScan) merge(req *kv.RangeRequest) *kv.RangeResponse {
	out := &kv.RangeResponse{}
	for _, part := range p.parts {
		if part == nil {
			continue
		}
		out.Revision = part.Revision
		out.Count += part.Count
		out.More = out.More || part.More
		out.KVs = append(out.KVs, part.KVs...)
	}
	if n := req.Fit(out.KVs); n < len(out.KVs) {
		out.KVs, out.More = out.KVs[:n], true
	}
	return out
}
