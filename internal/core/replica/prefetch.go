package replica

import (
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
)

// AddPrefetch adds the versions that a request would read from the engine, if it were
// submitted now and this replica answered it. Some of them end in its cache, so it adds only
// keys whose writes this replica applies.
func (r *Replica) AddPrefetch(req *wire.Request, u *mvcc.PrefetchSet) {
	own := r.state.desc.Range()
	switch {
	case r.role.installing > 0 || r.IsEmpty() || r.state.desc.HasGiven() || u.IsFull():
	case r.cfg.Shard.IsTenant(): // the set is read from the shared engine
	case req.Txn != nil && r.role.leader:
		u.AddTxn(r.derived, req.Txn, own)
	case req.Range != nil && own.Contains(req.Range.Start):
		part := req.Range.RangeRequest
		part.Range = part.Intersect(own)
		u.AddRange(r.cfg.Engine, r.derived, &part)
	case req.PollEvents != nil:
		poll := newEventPoll(Origin{}, req.PollEvents, 0)
		if r.feed.needsHistory(poll) {
			u.AddHistory(r.cfg.Engine, r.feed.historyOf(poll), poll.req.PrevKV)
		}
	}
}
