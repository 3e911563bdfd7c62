package txn

import (
	"bytes"
	"slices"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/wire"
)

// planner decides what to lock and to read in each shard.
type planner struct {
	try    *Try
	shards *placement.Map
	parts  map[kv.ShardID]*part
	// deleted has the ranges that any branch deletes.
	deleted []kv.Range
	// points has the keys that are read one by one. A transaction that revokes a lease
	// reads many, some of them several times.
	points map[string]*point
}

// point is the place of a key in its shard's part: its lock, and whether its value is
// read.
type point struct {
	lock  int
	value bool
}

func (p *planner) plan(req *kv.TxnRequest) {
	p.findDeleted(req)
	p.txn(req)
}

func (p *planner) findDeleted(req *kv.TxnRequest) {
	for _, ops := range [2][]kv.Op{req.Success, req.Failure} {
		for _, op := range ops {
			switch {
			case op.Delete != nil:
				p.deleted = append(p.deleted, op.Delete.Range)
			case op.Txn != nil:
				p.findDeleted(op.Txn)
			}
		}
	}
}

// txn plans all reads and locks that the transaction may need, for both results of the
// compares.
func (p *planner) txn(req *kv.TxnRequest) {
	for i := range req.Compares {
		c := &req.Compares[i]
		p.addRead(kv.RangeRequest{Range: c.Keys(), KeysOnly: c.Target != kv.CompareValue}, false)
	}
	for _, ops := range [2][]kv.Op{req.Success, req.Failure} {
		for _, op := range ops {
			p.op(op)
		}
	}
}

func (p *planner) op(op kv.Op) {
	switch {
	case op.Txn != nil:
		p.txn(op.Txn)
	case op.Range != nil && op.Range.Revision != 0:
		p.addPastRead(op.Range)
	case op.Range != nil:
		read := p.narrow(op.Range)
		if places := p.addRead(read, false); read.WantCount {
			p.try.counted = append(p.try.counted, spreadRead{op.Range, places})
		}
	case op.Put != nil:
		p.addRead(kv.RangeRequest{
			Range:    kv.PointRange(op.Put.Key),
			KeysOnly: !op.Put.PrevKV && !op.Put.IgnoreValue,
		}, true)
		p.lease(op.Put)
	case op.Delete != nil:
		p.addRead(kv.RangeRequest{
			Range: op.Delete.Range, KeysOnly: !op.Delete.PrevKV, CountOnly: p.try.clears,
		}, true)
	}
}

// narrow returns the read that a range operation needs. Shards can apply its limit only
// if no operation before it deletes keys.
func (p *planner) narrow(req *kv.RangeRequest) kv.RangeRequest {
	out := kv.RangeRequest{
		Range: req.Range, Reverse: req.Reverse, KeysOnly: req.KeysOnly || req.CountOnly,
	}
	if (req.Limit > 0 || req.CountOnly) && !slices.ContainsFunc(p.deleted, req.Overlaps) {
		out.Limit, out.WantCount = req.Limit+1, req.WantCount || req.CountOnly
	}
	return out
}

// addRead adds a read of the latest state, with its lock, in every shard of the range.
// It returns the new reads of more than one key.
func (p *planner) addRead(req kv.RangeRequest, writes bool) (added []place) {
	if key := req.Start; bytes.Equal(req.End, kv.PointRange(key).End) {
		p.addKey(req, writes)
		return nil
	}
	for _, s := range p.shards.Overlapping(req.Range) {
		part, in := p.part(s), req
		in.Range = req.Range.Intersect(s.Range)
		part.writes = part.writes || writes
		part.prepare.Locks = append(part.prepare.Locks,
			wire.Lock{Range: in.Range, Write: writes})
		if !covered(part.wide, &in) {
			part.prepare.MultiRead.Reads = append(part.prepare.MultiRead.Reads, in)
			part.wide = append(part.wide, in)
			added = append(added, place{part, len(part.prepare.MultiRead.Reads) - 1})
		}
	}
	return added
}

// addKey is addRead for a single key.
func (p *planner) addKey(req kv.RangeRequest, writes bool) {
	part := p.part(*p.shards.Locate(req.Start))
	part.writes = part.writes || writes
	prepare := &part.prepare
	at := p.points[string(req.Start)]
	fresh := at == nil
	if fresh {
		at = &point{lock: len(prepare.Locks)}
		p.points[string(req.Start)] = at
		prepare.Locks = append(prepare.Locks, wire.Lock{Range: req.Range})
	}
	lock := &prepare.Locks[at.lock]
	lock.Write = lock.Write || writes
	if (fresh || !at.value && !req.KeysOnly) && !covered(part.wide, &req) {
		prepare.MultiRead.Reads = append(prepare.MultiRead.Reads, req)
	}
	at.value = at.value || !req.KeysOnly
}

// covered reports whether one of the reads includes the results of another.
func covered(reads []kv.RangeRequest, req *kv.RangeRequest) bool {
	return slices.ContainsFunc(reads, func(r kv.RangeRequest) bool {
		return r.Limit == 0 && (!r.KeysOnly || req.KeysOnly) && r.ContainsRange(req.Range)
	})
}

// addPastRead adds a read at an earlier revision, which needs no lock.
func (p *planner) addPastRead(req *kv.RangeRequest) {
	past := spreadRead{req: req}
	over := p.shards.Overlapping(req.Range)
	if len(over) == 0 { // an empty range still needs a check of its revision
		over = []placement.Shard{*p.shards.Locate(req.Start)}
	}
	for _, s := range over {
		part, in := p.part(s), *req
		in.Range = req.Range.Intersect(s.Range)
		in.Serializable = false
		part.prepare.MultiRead.Reads = append(part.prepare.MultiRead.Reads, in)
		past.places = append(past.places, place{part, len(part.prepare.MultiRead.Reads) - 1})
	}
	p.try.past = append(p.try.past, past)
}

// lease records that the transaction may attach a key of a shard to a lease.
func (p *planner) lease(put *kv.PutRequest) {
	if put.Lease == 0 {
		return
	}
	part := p.part(*p.shards.Locate(put.Key))
	if !slices.Contains(part.prepare.Leases, put.Lease) {
		part.prepare.Leases = append(part.prepare.Leases, put.Lease)
	}
}

func (p *planner) part(s placement.Shard) *part {
	if p.parts[s.ID] == nil {
		p.parts[s.ID] = &part{shard: s}
		p.try.parts = append(p.try.parts, p.parts[s.ID])
	}
	return p.parts[s.ID]
}

// keyOrder compares by key.
func keyOrder(a, b kv.KeyValue) int { return bytes.Compare(a.Key, b.Key) }
