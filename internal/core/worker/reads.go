package worker

import (
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/oracle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/readplan"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// ReadPlan returns the plan by which to route a request with a Range. It assumes that this node
// has a healthy follower; a replica that can't follow the plan redirects the request.
func (r *Request) ReadPlan(m *placement.Map) readplan.Plan {
	shared := m.Oracle() == kv.SystemShard
	return readplan.For(r.Range, readplan.State{
		Oracle: shared, SelfSequenced: !shared, LongValues: r.LongValues,
	})
}

// routeRange sends a range to its shards. They all read at one revision. For a linearizable read
// this worker gets it from the oracle, unless the only shard assigns revisions itself.
func (cs *calls) routeRange(now wire.Instant, c *call) {
	if m := cs.shards(); m.Oracle() != kv.SystemShard || c.req.ReadPlan(m) == readplan.Local {
		cs.read(now, c)
		return
	}
	cs.takeRevision(c)
}

// takeRevision asks the oracle for the revision at which to read a range. The shard map may change
// meanwhile.
func (cs *calls) takeRevision(c *call) {
	cs.revisions.client.Add(oracle.RevisionRequest{
		Granted: func(now wire.Instant, base kv.Revision) {
			if !c.done {
				c.at = base - 1
				cs.read(now, c)
			}
		},
		Lost: func(wire.Instant) {
			if !c.done {
				cs.takeRevision(c)
			}
		},
	})
}

// read sends a range to its shards, unless it is compacted: they may not know that yet.
func (cs *calls) read(now wire.Instant, c *call) {
	err := mvcc.CheckFloor(c.req.Range.Revision, cs.floor())
	if err != nil && !c.req.Range.Hold {
		cs.finish(c, Reply{Err: err})
		return
	}
	if !cs.useMap(c) {
		return
	}
	m := cs.shards()
	if c.req.ReadPlan(m) == readplan.OracleOnly {
		cs.finish(c, Reply{Range: &kv.RangeResponse{Revision: c.at}})
		return
	}
	over := m.Overlapping(c.req.Range.Range)
	if len(over) == 0 { // an empty range lies in any shard
		over = []placement.Shard{*m.Locate(c.req.Range.Start)}
	}
	if len(over) > 1 {
		cs.startScan(now, c, over)
		return
	}
	cs.askShard(now, c, over[0].ID, wire.Request{Range: cs.part(c, over[0])})
}

// part returns the request for the part of a range in a shard.
func (cs *calls) part(c *call, s placement.Shard) *wire.RangeAt {
	part := &wire.RangeAt{RangeRequest: *c.req.Range, At: c.at, LongValues: c.req.LongValues}
	part.Range = c.req.Range.Intersect(s.Range)
	part.IfClosed = c.at != 0 && c.req.ReadPlan(cs.shards()) == readplan.Closed
	return part
}

// rereadCompacted restarts a range without a requested revision, if the revision taken
// for it was compacted before all shards had read there. It reports whether it did.
func (cs *calls) rereadCompacted(now wire.Instant, sc *shardCall, resp *wire.Response) bool {
	c := sc.call
	if resp.Code != wire.CodeCompacted || sc.Request.Range == nil || c.req.Range.Revision != 0 {
		return false
	}
	cs.restart(c, now+retryMin)
	return true
}

// readOnLeaders sends a serializable range to the leaders, if a replica does not have all of the
// requested revision yet, or has compacted the newest that another shard has here. That shard may
// never get further: a recovery can lose the compaction. It reports whether it did.
func (cs *calls) readOnLeaders(now wire.Instant, sc *shardCall, resp *wire.Response) bool {
	c := sc.call
	apart := resp.Code == wire.CodeCompacted && c.at != 0 && c.req.Range != nil &&
		c.req.Range.Revision == 0
	if !sc.Policy.AnyReplica || resp.Code != wire.CodeFutureRevision && !apart {
		return false
	}
	req := *c.req.Range
	req.Serializable = false
	c.req.Range = &req
	cs.restart(c, 0)
	cs.routeRange(now, c)
	return true
}
