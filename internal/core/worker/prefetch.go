package worker

import (
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/readplan"
	"github.com/miruvor/miruvor/internal/core/wire"
)

// AddPrefetch adds the versions that Receive of a message would read from the engine.
func (w *Worker) AddPrefetch(m *wire.Message, u *mvcc.PrefetchSet) {
	if m.Request == nil {
		return
	}
	if r := w.replicas.byShard[m.Request.Shard]; r != nil {
		r.AddPrefetch(m.Request, u)
	}
}

// AddPrefetchCall adds the versions that Submit of a request would read from the engine, in
// the shard of its first key. What other workers serve reaches them as a message.
func (w *Worker) AddPrefetchCall(req *Request, u *mvcc.PrefetchSet) {
	m, first := w.rpc.Map(), wire.Request{Txn: req.Txn}
	var key []byte
	switch {
	case req.Tenant.IsTenant():
		return
	case req.Range != nil:
		key, first.Range = req.Range.Start, &wire.RangeAt{RangeRequest: *req.Range}
	case req.Txn != nil:
		reads, writes := mvcc.Footprint(req.Txn)
		if all := append(reads, writes...); len(all) > 0 {
			key = all[0].Start
		}
	default:
		return
	}
	r := w.replicas.byShard[m.Locate(key).ID]
	if r == nil {
		return
	}
	if r.Leading() || req.Range != nil && req.ReadPlan(m) != readplan.Leader {
		r.AddPrefetch(&first, u)
	}
}
