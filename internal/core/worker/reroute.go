package worker

import (
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// useMap lets a call go on by the current map. If that may give its keys to another tenant, it
// fails the call with kv.ErrRerouted and returns false. A batch goes on without such members.
func (cs *calls) useMap(c *call) bool {
	c.mapVersion = cs.shards().Version()
	switch {
	case len(cs.changes) == 0:
	case c.coordinator != nil && c.coordinator.batch != nil:
		for _, member := range c.coordinator.batch.members {
			cs.useMap(member)
		}
	case cs.isRerouted(&c.req):
		cs.finish(c, Reply{Err: kv.ErrRerouted})
		return false
	}
	return true
}

func (cs *calls) isRerouted(req *Request) bool {
	switch {
	case req.Txn != nil && req.Routed == 0 && cs.tenant == kv.DefaultTenant && req.Txn.Puts():
		return cs.changes.RerouteTxn(1, req.Txn) // it came before authentication was enabled
	case req.Txn != nil:
		return cs.changes.RerouteTxn(req.Routed, req.Txn)
	case req.Range != nil:
		return cs.changes.Reroute(req.Routed, req.Range.Range)
	}
	// A lease is in the tenant of its caller, who may have moved with any keys.
	return req.Lease != nil && cs.changes.Reroute(req.Routed, kv.Range{})
}

// meetsFence reports whether a shard may refuse a request of the call for its old map. Those that
// end a transaction or a lease must pass.
func (c *call) meetsFence(shard kv.ShardID, req *wire.Request) bool {
	return req.Txn != nil || req.Range != nil || req.MultiRead != nil || req.Prepare != nil ||
		req.Sequence != nil || req.Lease != nil && c.req.Routed != 0 && shard.IsSystem()
}
