package sim

import (
	"fmt"

	"github.com/miruvor/miruvor/internal/kv"
)

// draw draws the next operation. name sets the values of its puts later.
func (cl *client) draw() *Op {
	c := cl.c
	shard := c.keys.shard(c.rng)
	if c.load.Plain {
		return cl.drawPlain(shard)
	}
	if c.load.LongValue > 0 && c.chance(0.06) {
		return cl.fill(shard)
	}
	switch n := c.rng.IntN(100); {
	case n < 22:
		return single(kv.Op{Put: cl.put(scope{shard})})
	case n < 27:
		return single(kv.Op{Delete: cl.deletePoint(scope{shard})})
	case n < 32:
		return single(kv.Op{Delete: cl.deleteSpan(cl.scope())})
	case n < 44:
		return &Op{Range: &kv.RangeRequest{Range: kv.PointRange(c.keys.pick(c.rng, shard))}}
	case n < 52:
		return &Op{Range: cl.scan(c.keys.anywhere(c.rng))}
	case n < 63:
		r := cl.scan(c.keys.anywhere(c.rng))
		if c.chance(0.5) {
			r = &kv.RangeRequest{Range: kv.PointRange(c.keys.pick(c.rng, shard))}
		}
		r.Serializable, r.Revision = true, 0
		return &Op{Range: r}
	case n < 78:
		return cl.compareAndSet(shard)
	case n < 82:
		return &Op{Txn: cl.look(cl.scope())}
	case n < 89:
		return &Op{Txn: cl.txn(scope{shard}, 0)}
	}
	return &Op{Txn: cl.txn(cl.scope(), 0)}
}

// drawPlain draws an operation on one key.
func (cl *client) drawPlain(shard int) *Op {
	c := cl.c
	switch n := c.rng.IntN(10); {
	case n < 3:
		return single(kv.Op{Put: cl.put(scope{shard})})
	case n < 4:
		return single(kv.Op{Delete: cl.deletePoint(scope{shard})})
	case n < 7:
		return &Op{Range: &kv.RangeRequest{Range: kv.PointRange(c.keys.pick(c.rng, shard))}}
	}
	return cl.compareAndSet(shard)
}

func single(op kv.Op) *Op { return &Op{Txn: &kv.TxnRequest{Success: []kv.Op{op}}} }

// scan draws a read of a range with random options.
func (cl *client) scan(r kv.Range) *kv.RangeRequest {
	c := cl.c
	req := &kv.RangeRequest{Range: r, Reverse: c.chance(0.2)}
	if c.chance(0.4) {
		req.Limit = 1 + c.rng.IntN(5)
	}
	if c.chance(0.15) {
		req.BytesMax = 1 + c.rng.IntN(60)
	}
	switch c.rng.IntN(8) {
	case 0:
		req.KeysOnly = true
	case 1:
		req.CountOnly = true
	case 2:
		req.WantCount = true
	}
	if cl.revision > kv.FirstRevision && c.chance(0.2) {
		req.Revision = 1 + kv.Revision(c.rng.Int64N(int64(cl.revision)))
	}
	return req
}

// compareAndSet writes a key if it is unchanged since the client saw it.
func (cl *client) compareAndSet(shard int) *Op {
	key := cl.c.keys.pick(cl.c.rng, shard)
	get := kv.Op{Range: &kv.RangeRequest{Range: kv.PointRange(key)}}
	txn := &kv.TxnRequest{
		Compares: []kv.Compare{cl.compare(key)},
		Success:  []kv.Op{{Put: &kv.PutRequest{Key: key, PrevKV: true}}},
		Failure:  []kv.Op{get},
	}
	if cl.c.chance(0.3) {
		txn.Success = append(txn.Success, get)
	}
	if cl.c.chance(0.1) {
		txn.Success = []kv.Op{{Delete: &kv.DeleteRequest{Range: kv.PointRange(key), PrevKV: true}}}
	}
	return &Op{Txn: txn}
}

func (cl *client) compare(key []byte) kv.Compare {
	known := cl.known[string(key)]
	cmp := kv.Compare{Key: key}
	kinds := 7
	if cl.c.load.Plain {
		kinds = 2
	}
	switch cl.c.rng.IntN(kinds) {
	case 0:
		cmp.Target, cmp.Number = kv.CompareVersion, known.Version
	case 1:
		cmp.Target, cmp.Value = kv.CompareValue, known.Value
	case 2:
		cmp.Target, cmp.Number = kv.CompareCreate, int64(known.CreateRevision)
	case 3:
		cmp.Target, cmp.Number = kv.CompareLease, int64(known.Lease)
		cmp.Relation = kv.Relation(cl.c.rng.IntN(4))
	case 4:
		cmp.Target, cmp.Number = kv.CompareMod, int64(cl.revision)
		cmp.Relation = []kv.Relation{kv.Less, kv.Greater, kv.NotEqual}[cl.c.rng.IntN(3)]
		// The model does not know what is swept, also by a compaction before a recovery.
		cmp.Tombstone = cl.c.load.Compactors == 0 && cl.c.past.floor == 0
	default:
		cmp.Target, cmp.Number = kv.CompareMod, int64(known.ModRevision)
	}
	if !cl.c.load.Plain && cl.c.chance(0.15) {
		cmp.Relation = kv.Relation(cl.c.rng.IntN(4))
	}
	return cmp
}

// valuesBytes is about the length of the longest ordinary values: some are short enough
// for a replica to cache, others are not.
const valuesBytes = 24

// name gives every put of an operation a unique value, unless it has a value.
func (c *tenant) name(op *Op) {
	if op.Txn != nil {
		n := 0
		c.nameTxn(op.ID, op.Txn, &n)
	}
}

func (c *tenant) nameTxn(id uint64, txn *kv.TxnRequest, n *int) {
	for _, branch := range [...][]kv.Op{txn.Success, txn.Failure} {
		for _, o := range branch {
			switch {
			case o.Txn != nil:
				c.nameTxn(id, o.Txn, n)
			case o.Put != nil && o.Put.Value == nil && !o.Put.IgnoreValue:
				value := fmt.Appendf(nil, "%0*d.%d", id%valuesBytes, id, *n)
				o.Put.Value = c.mayLengthen(value, *n)
				*n++
			}
		}
	}
}
