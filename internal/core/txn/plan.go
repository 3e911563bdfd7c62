package txn

import (
	"bytes"
	"math"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// planner decides what to lock and to read in each shard.
type planner struct {
	try *Try
	// written has the keys that any branch puts or deletes, once a range needs them.
	written kv.RangeSet
	// deleted has the ranges that any branch deletes, put the keys that any puts.
	deleted, put []kv.Range
	// cleared has those of deleted whose keys are not listed.
	cleared []kv.Range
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
	p.findWrites(req)
	p.txn(req)
	if p.try.clears {
		p.addCleared()
	}
	p.addCompared()
}

func (p *planner) findWrites(req *kv.TxnRequest) {
	for _, ops := range [2][]kv.Op{req.Success, req.Failure} {
		for _, op := range ops {
			switch {
			case op.Delete != nil:
				p.deleted = append(p.deleted, op.Delete.Range)
			case op.Put != nil:
				p.put = append(p.put, kv.PointRange(op.Put.Key))
			case op.Txn != nil:
				p.findWrites(op.Txn)
			}
		}
	}
}

// txn plans all reads and locks that the transaction may need, for both results of the
// compares.
func (p *planner) txn(req *kv.TxnRequest) {
	for i := range req.Compares {
		p.compare(&req.Compares[i])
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
	case op.Range != nil &&
		(op.Range.Revision != 0 || selects(op.Range) || p.isUnwritten(op.Range.Range)):
		p.addAnswered(op.Range)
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
	case op.Delete != nil && p.try.clears && !op.Delete.IsPoint():
		p.cleared = append(p.cleared, op.Delete.Range)
	case op.Delete != nil:
		p.addRead(kv.RangeRequest{Range: op.Delete.Range, KeysOnly: !op.Delete.PrevKV}, true)
	}
}

// isUnwritten reports whether a range has more than one key, and no operation writes to it.
func (p *planner) isUnwritten(r kv.Range) bool {
	if p.written == nil && !r.IsPoint() {
		p.written = kv.JoinRanges(slices.Concat(p.deleted, p.put))
	}
	return !r.IsPoint() && !r.Empty() && !p.written.Overlaps(r)
}

// narrow returns the read that a range operation needs. Shards can apply its limit only if it
// is known how many of its keys the transaction may delete.
func (p *planner) narrow(req *kv.RangeRequest) kv.RangeRequest {
	out := kv.RangeRequest{
		Range: req.Range, Reverse: req.Reverse, KeysOnly: req.KeysOnly || req.CountOnly,
	}
	if req.Limit == 0 && !req.CountOnly {
		return out
	}
	deleted := 0
	for _, r := range p.deleted {
		switch {
		case !r.Overlaps(req.Range):
		case !r.IsPoint():
			return out
		default:
			deleted++
		}
	}
	out.Limit = min(req.Limit, math.MaxInt32) + deleted + 1
	out.WantCount = req.WantCount || req.CountOnly
	return out
}

// addRead adds a read of the latest state, with its lock, in every shard of the range.
// It returns the new reads of more than one key.
func (p *planner) addRead(req kv.RangeRequest, writes bool) (added []place) {
	if req.IsPoint() {
		p.addKey(req, writes)
		return nil
	}
	for _, s := range p.try.shards.Overlapping(req.Range) {
		part, in := p.part(&s), req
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
	part := p.part(p.try.shards.Locate(req.Start))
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

// addAnswered adds a read that the shards answer. At an earlier revision it needs no lock.
func (p *planner) addAnswered(req *kv.RangeRequest) {
	read := spreadRead{req: req}
	if i := slices.IndexFunc(p.try.answered, read.selectsSame); i >= 0 {
		read.places = p.try.answered[i].places
		p.try.answered = append(p.try.answered, read)
		return
	}
	over := p.try.shards.Overlapping(req.Range)
	if len(over) == 0 { // an empty range still needs a check of its revision
		over = []placement.Shard{*p.try.shards.Locate(req.Start)}
	}
	for _, s := range over {
		part, in := p.part(&s), *req
		in.Range = req.Range.Intersect(s.Range)
		in.Serializable, in.Select = false, p.selection(req)
		if req.Revision == 0 {
			part.prepare.Locks = append(part.prepare.Locks, wire.Lock{Range: in.Range})
		}
		read.places = append(read.places, part.addAnswer(in))
	}
	p.try.answered = append(p.try.answered, read)
}

// addAnswer adds a read whose keys are not evaluated with those of other reads.
func (p *part) addAnswer(req kv.RangeRequest) place {
	i := len(p.prepare.MultiRead.Reads)
	p.prepare.MultiRead.Reads = append(p.prepare.MultiRead.Reads, req)
	if p.answers == nil {
		p.answers = map[int]bool{}
	}
	p.answers[i] = true
	return place{p, i}
}

// lease records that the transaction may attach a key of a shard to a lease.
func (p *planner) lease(put *kv.PutRequest) {
	if put.Lease == 0 {
		return
	}
	part := p.part(p.try.shards.Locate(put.Key))
	if !slices.Contains(part.prepare.Leases, put.Lease) {
		part.prepare.Leases = append(part.prepare.Leases, put.Lease)
	}
}

func (p *planner) part(s *placement.Shard) *part {
	if p.try.byShard[s.ID] == nil {
		p.try.byShard[s.ID] = &part{shard: *s}
		p.try.parts = append(p.try.parts, p.try.byShard[s.ID])
	}
	return p.try.byShard[s.ID]
}

// keyOrder compares by key.
func keyOrder(a, b kv.KeyValue) int { return bytes.Compare(a.Key, b.Key) }
