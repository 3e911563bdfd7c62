package sim

import (
	"errors"
	"fmt"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// refusal is a request that must fail, and the expected error.
type refusal struct {
	op   *Op
	want error
}

// lastRefusals checks that a healed cluster refuses bad requests with the right error:
// after any other one a client would retry in vain.
func (c *tenant) lastRefusals() error {
	q := &questions{c: c}
	q.ask(&Op{Range: &kv.RangeRequest{}})
	list := append(c.refusedReads(q.revision), c.refusedPuts()...)
	gone := c.saved.leases + 1 // never granted
	for _, verb := range []wire.LeaseOp{
		wire.LeaseKeepAlive, wire.LeaseTimeToLive, wire.LeaseRevoke,
	} {
		list = append(list, refusal{leaseOp(wire.Lease{Op: verb, ID: gone}), kv.ErrLeaseNotFound})
	}
	for i, r := range list {
		if q.ask(r.op); !errors.Is(r.op.Err, r.want) && !c.excused(r.op) {
			return fmt.Errorf("refusal %d should be %q: %v", i, r.want, r.op)
		}
	}
	return nil
}

// refusedReads read at future and at compacted revisions.
func (c *tenant) refusedReads(last kv.Revision) []refusal {
	var list []refusal
	future := last + 1_000_000
	for _, r := range []kv.Range{{}, kv.PointRange(c.keys.all[0])} {
		list = append(list, refusal{
			&Op{Range: &kv.RangeRequest{Range: r, Revision: future}}, kv.ErrFutureRevision,
		}, refusal{
			single(kv.Op{Range: &kv.RangeRequest{Range: r, Revision: future}}),
			kv.ErrFutureRevision,
		})
		if floor := c.floor(); floor > kv.FirstRevision {
			list = append(list, refusal{
				&Op{Range: &kv.RangeRequest{Range: r, Revision: floor - 1}}, kv.ErrCompacted,
			})
		}
	}
	return list
}

// refusedPuts keep the value of a missing key, or name a missing lease: in one shard,
// and over all.
func (c *tenant) refusedPuts() []refusal {
	first, last := c.keys.perShard[0][0], c.keys.all[len(c.keys.all)-1]
	keeps := kv.Op{Put: &kv.PutRequest{Key: c.keys.none(), IgnoreValue: true}}
	attaches := kv.Op{Put: &kv.PutRequest{
		Key: last, Value: []byte("refused"), Lease: c.saved.leases + 1,
	}}
	over := func(o kv.Op) *Op {
		if string(first) == string(o.Put.Key) {
			return single(o)
		}
		return &Op{Txn: &kv.TxnRequest{Success: []kv.Op{o, put(first, "refused")}}}
	}
	return []refusal{
		{single(keeps), kv.ErrKeyNotFound},
		{over(keeps), kv.ErrKeyNotFound},
		{single(attaches), kv.ErrLeaseNotFound},
		{over(attaches), kv.ErrLeaseNotFound},
	}
}
