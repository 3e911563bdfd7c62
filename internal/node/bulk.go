package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// shortTxnOps is the most compares and operations of a transaction that is never queued.
const shortTxnOps = 16

// admitBulk queues a bulk transaction for up to the request timeout, or half of the
// client's time. end is as that of admission.Bulk, and nil for other transactions.
func (s *store) admitBulk(
	ctx context.Context, req *kv.TxnRequest, shape *kv.Shape,
) (end func(bool), err error) {
	keys := keysOfBulk(req, shape, s.routes())
	if keys == 0 {
		return nil, nil
	}
	if end = s.limiters.bulk.Wait(ctx, int64(keys), s.cfg.RequestTimeout); end == nil {
		return nil, fmt.Errorf("%w: large transactions over several shards wait their "+
			"turn on this node, and this one did not get it in time", kv.ErrTooManyRequests)
	}
	return end, nil
}

// keysOfBulk returns how many keys and ranges a bulk transaction names: one that is not short, and
// takes locks in several shards. For any other it returns 0.
func keysOfBulk(req *kv.TxnRequest, shape *kv.Shape, m *placement.Map) int {
	if len(m.Shards) == 1 || shape.Ops <= shortTxnOps {
		return 0
	}
	reads, writes := mvcc.Footprint(req)
	if len(writes) == 0 {
		return 0
	}
	spans, first := slices.Concat(writes, reads), m.Locate(writes[0].Start).Range
	if !slices.ContainsFunc(spans, func(r kv.Range) bool { return !first.ContainsRange(r) }) {
		return 0
	}
	return len(spans)
}
