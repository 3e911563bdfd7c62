package txn

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// A try that clears does not list the keys of the ranges that it deletes. It cuts these ranges into
// segments: at each other's bounds, at those of shards, and around the single keys that the
// transaction names. The single keys are evaluated as usual. The shards count the keys of each
// segment, and after the commit they clear those that a delete has covered.

// clearedSpansMax bounds the keys and ranges that a transaction may name in the ranges to clear.
// Reads look at each segment until it is cleared.
const clearedSpansMax = 1000

// segment is a range of one shard that a delete covers wholly or not at all.
type segment struct {
	keys kv.Range
	// count is the read that counts its keys.
	count   place
	deleted bool
}

// CanClear reports whether a transaction deletes ranges, and needs no list of their keys.
func CanClear(req *kv.TxnRequest) bool {
	var deleted, listed []kv.Range
	for op := range req.Ops() {
		switch {
		case op.Range != nil && op.Range.Revision == 0 && !op.Range.IsPoint():
			listed = append(listed, op.Range.Range)
		case op.Delete == nil || op.Delete.IsPoint() || op.Delete.Empty():
		case op.Delete.PrevKV:
			return false
		default:
			deleted = append(deleted, op.Delete.Range)
		}
	}
	set := kv.JoinRanges(deleted)
	inside := slices.DeleteFunc(mvcc.Spans(req), func(r kv.Range) bool { return !set.Overlaps(r) })
	return len(set) > 0 && len(inside) <= clearedSpansMax &&
		!slices.ContainsFunc(listed, set.Overlaps)
}

// NewClear is New for a transaction that CanClear, over one or more shards.
func NewClear(
	id wire.TxnID, req *kv.TxnRequest, m *placement.Map, here func(kv.ShardID) bool,
) *Try {
	t := &Try{ID: id, req: req, clears: true}
	t.plan(m, here)
	return t
}

// addCleared locks the ranges to clear, and adds the reads that count their segments.
func (p *planner) addCleared() {
	var cuts [][]byte
	for _, r := range p.cleared {
		cuts = append(cuts, r.Start, r.End)
	}
	for key := range p.points {
		r := kv.PointRange([]byte(key))
		cuts = append(cuts, r.Start, r.End)
	}
	slices.SortFunc(cuts, bytes.Compare)
	for _, r := range kv.JoinRanges(p.cleared) {
		for _, s := range p.try.shards.Overlapping(r) {
			part, left := p.part(&s), r.Intersect(s.Range)
			part.writes = true
			part.prepare.Locks = append(part.prepare.Locks, wire.Lock{Range: left, Write: true})
			for len(cuts) > 0 && (left.End == nil || bytes.Compare(cuts[0], left.End) < 0) {
				if bytes.Compare(cuts[0], left.Start) > 0 {
					p.addSegment(part, kv.Range{Start: left.Start, End: cuts[0]})
					left.Start = cuts[0]
				}
				cuts = cuts[1:]
			}
			p.addSegment(part, left)
		}
	}
}

func (p *planner) addSegment(part *part, keys kv.Range) {
	if p.points[string(keys.Start)] == nil {
		count := part.addAnswer(kv.RangeRequest{Range: keys, KeysOnly: true, CountOnly: true})
		p.try.segments = append(p.try.segments, segment{keys: keys, count: count})
	}
}

// interleaver gives each shard its listed writes and its segments, at the positions that they
// would have if all keys were listed.
type interleaver struct {
	try *Try
	// writes have no position yet, and next is the first free one.
	writes []mvcc.Write
	next   int64
}

// addSegments completes an evaluation with the segments that its deletes cover.
func (t *Try) addSegments(e *mvcc.Evaluation) error {
	in := interleaver{try: t, writes: e.Writes}
	for op, result := range t.req.Executed(&e.Response) {
		switch {
		case op.Put != nil && len(in.writes) > 0 && bytes.Equal(in.writes[0].Key, op.Put.Key):
			in.takeWrite()
		case op.Delete != nil:
			if err := in.takeDelete(op.Delete.Range, result.Delete); err != nil {
				return err
			}
		}
	}
	if t.cleared > mvcc.ClearableMax {
		return fmt.Errorf("%w: a transaction can't delete %d keys, the limit is %d",
			kv.ErrTooLarge, t.cleared, mvcc.ClearableMax)
	}
	return nil
}

func (in *interleaver) takeDelete(keys kv.Range, resp *kv.DeleteResponse) error {
	for i := range in.try.segments {
		s := &in.try.segments[i]
		if s.deleted || !keys.Contains(s.keys.Start) {
			continue
		}
		got := &s.count.part.prepared.MultiRead.Results[s.count.read]
		if got.Code != wire.CodeOK {
			return partError(got)
		}
		if s.deleted = true; got.Range.Count == 0 {
			continue
		}
		in.takeDeleted(kv.Range{Start: keys.Start, End: s.keys.End})
		effect := &s.count.part.effect
		effect.Ranges = append(effect.Ranges, mvcc.ClearRange{Range: s.keys, Sub: uint32(in.next)})
		in.next += got.Range.Count
		in.try.cleared += got.Range.Count
		resp.Deleted += got.Range.Count
	}
	in.takeDeleted(keys)
	return nil
}

// takeDeleted takes the next writes that began as deletions in a range.
func (in *interleaver) takeDeleted(keys kv.Range) {
	for len(in.writes) > 0 && keys.Contains(in.writes[0].Key) &&
		in.writes[0].Tombstone != in.writes[0].Undoes {
		in.takeWrite()
	}
}

func (in *interleaver) takeWrite() {
	w := in.writes[0]
	effect := &in.try.byShard[in.try.shards.Locate(w.Key).ID].effect
	effect.Writes, effect.Subs = append(effect.Writes, w), append(effect.Subs, uint32(in.next))
	in.writes, in.next = in.writes[1:], in.next+1
}

// clearEffect encodes a shard's effect. That of a lone delete has the form that all releases read.
func (t *Try) clearEffect(p *part) []byte {
	switch {
	case len(p.effect.Ranges)+len(p.effect.Writes) == 0:
		return nil
	case t.req.DeletesRange():
		return mvcc.AppendClear(nil, mvcc.Clear{Sub: p.effect.Ranges[0].Sub})
	}
	return mvcc.AppendMixed(nil, p.effect)
}

// clearResponse is Response for a try that clears. Its revision may be known only now.
func (t *Try) clearResponse(rev kv.Revision) *kv.TxnResponse {
	e := &t.evaluated[0]
	e.Resolve(func(uint64) (kv.Revision, bool) { return rev, true })
	seen := rev
	if e.Response.Revision = rev; t.Writes() {
		seen--
	}
	for _, result := range t.req.Executed(&e.Response) {
		switch {
		case result.Range != nil:
			result.Range.Revision = seen
		case result.Txn != nil:
			result.Txn.Revision = seen
		case result.Put != nil || result.Delete.Deleted > 0:
			seen = rev
		}
	}
	return &e.Response
}
