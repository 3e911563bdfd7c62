package txn

import (
	"cmp"
	"errors"
	"slices"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// ErrStale means that the try's read revision was compacted meanwhile: start a new try.
var ErrStale = errors.New("txn: the revision to read at is compacted")

// Evaluate runs the try's transactions on the answers of all shards, each on the writes of those
// before it. bytesMax bounds the size of all results and writes; a batch ends before it would
// exceed that. floor is the cluster's compaction floor, which the shards may not have yet.
//
// It returns the errors of mvcc.Evaluate. A batch leaves a failed transaction out instead: see
// ErrOf. It also leaves out one whose compare depends on a revision of the batch, or on a range in
// which the batch has written.
func (t *Try) Evaluate(bytesMax int, floor kv.Revision) error {
	found, err := t.found()
	if err != nil {
		return err
	}
	t.takeValues()
	unseen := t.countUnseen(found)
	view := mvcc.View{
		Reader: memory.New(), Current: kv.RevisionMax, Assigned: kv.FirstRevision,
		BytesMax: bytesMax, Compacted: floor, Answers: t, Leases: t,
	}
	for i := range found {
		view.Assigned = max(view.Assigned, found[i].ModRevision)
	}
	view.Overlay, t.firstSeq = overlayOf(found)
	txns := []kv.Op{{Txn: t.req}}
	if t.isBatch() {
		txns = t.req.Success
	}
	seq, bytes := t.firstSeq, 0
	for i, op := range txns {
		if t.isBatch() && !t.wanted(i) {
			continue
		}
		if err := t.checkKeys(op.Txn); err != nil {
			t.errs[i] = err
			continue
		}
		eval, err := mvcc.Evaluate(view, op.Txn, mvcc.Provisional(seq))
		switch {
		case err != nil && !t.isBatch():
			return err
		case errors.Is(err, mvcc.ErrPending):
			continue
		case err != nil:
			t.errs[i] = err
			continue
		}
		bytes += eval.Spent + mvcc.EffectBytes(eval.Writes)
		if bytes > bytesMax && len(t.evaluated) > 0 {
			break
		}
		unseen.add(op.Txn, &eval.Response)
		t.evaluated = append(t.evaluated, evaluated{eval, i, uint32(seq - t.firstSeq)})
		if len(eval.Writes) > 0 && i+1 < len(txns) {
			view.Overlay.Add(seq, mvcc.Provisional(seq), eval.Writes)
			seq++
		}
	}
	if t.clears {
		return t.addSegments(&t.evaluated[0].Evaluation)
	}
	return nil
}

// found returns the latest versions in the shards' answers, each key once, in the order
// of their keys. It notes what a batch lacks.
func (t *Try) found() ([]kv.KeyValue, error) {
	var all []kv.KeyValue
	for _, p := range t.parts {
		for _, l := range p.prepared.Skipped {
			t.skipped = append(t.skipped, l.Range)
		}
		for i, read := range p.prepare.MultiRead.Reads {
			got := &p.prepared.MultiRead.Results[i]
			switch {
			case read.Revision != 0:
				continue
			case got.Code == wire.CodeCompacted:
				return nil, ErrStale
			case p.answers[i]:
				continue // its error counts only if its operation runs
			case got.Code != wire.CodeOK && t.isBatch():
				t.unread = append(t.unread, read.Range)
				continue
			case got.Code != wire.CodeOK:
				return nil, partError(got)
			}
			if got.Range.More && t.req.DeletesRange() {
				return nil, mvcc.ErrManyKeys
			}
			all = append(all, got.Range.KVs...)
		}
	}
	t.unlocked, t.unread = kv.JoinRanges(slices.Clone(t.skipped)), kv.JoinRanges(t.unread)
	// The same version may have been read with its value and without it.
	slices.SortFunc(all, func(a, b kv.KeyValue) int {
		return cmp.Or(keyOrder(a, b), len(b.Value)-len(a.Value))
	})
	return slices.CompactFunc(all, func(a, b kv.KeyValue) bool { return keyOrder(a, b) == 0 }), nil
}

func partError(p *wire.ReadResult) error {
	return (&wire.Response{Code: p.Code, Text: p.Text}).Err()
}

// overlayOf returns a state with only these versions, and the next sequence number.
func overlayOf(found []kv.KeyValue) (*mvcc.Overlay, uint64) {
	overlay, writes := mvcc.NewOverlay(), make([]mvcc.Write, len(found))
	for i, pair := range found {
		writes[i] = mvcc.Write{
			Key: pair.Key, Value: pair.Value, Create: pair.CreateRevision,
			Version: pair.Version, Lease: pair.Lease,
		}
		overlay.Add(uint64(i+1), pair.ModRevision, writes[i:i+1])
	}
	return overlay, uint64(len(found) + 1)
}

// Range implements mvcc.Answers.
func (t *Try) Range(req *kv.RangeRequest) (resp kv.RangeResponse, ok bool, err error) {
	for i := range t.answered {
		if t.answered[i].req == req {
			resp, err = t.answered[i].merge()
			return resp, true, err
		}
	}
	return resp, false, nil
}

// merge joins the shards' answers to a read.
func (p *spreadRead) merge() (kv.RangeResponse, error) {
	var out kv.RangeResponse
	places := slices.Clone(p.places)
	if p.req.Reverse {
		slices.Reverse(places)
	}
	for _, at := range places {
		got := &at.part.prepared.MultiRead.Results[at.read]
		if got.Code != wire.CodeOK {
			return out, partError(got)
		}
		out.KVs = append(out.KVs, got.Range.KVs...)
		out.Count += got.Range.Count
		out.More = out.More || got.Range.More
	}
	if n := p.req.Fit(out.KVs); n < len(out.KVs) {
		out.KVs, out.More = out.KVs[:n], true
	}
	return out, nil
}
