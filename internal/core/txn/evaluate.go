package txn

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// ErrStale means that the try's read revision was compacted meanwhile: start a new try.
var ErrStale = errors.New("txn: the revision to read at is compacted")

// Evaluate runs the transaction on the results of all shards, and keeps its evaluation.
// bytesMax bounds the size of its results and deletions. floor is the cluster's compaction
// floor, which the shards may not have yet. It returns the errors of mvcc.Evaluate.
func (t *Try) Evaluate(bytesMax int, floor kv.Revision) error {
	if t.clears {
		return t.countCleared()
	}
	found, err := t.found()
	if err != nil {
		return err
	}
	unseen := t.countUnseen(found)
	overlay, own := overlayOf(found)
	view := mvcc.View{
		Reader: nothing{}, Overlay: overlay, Current: kv.RevisionMax, BytesMax: bytesMax,
		Compacted: floor, Answers: t, Leases: t,
	}
	if t.firstSeq = own; t.isBatch() {
		t.evaluateBatch(view, found, unseen)
		return nil
	}
	eval, err := mvcc.Evaluate(view, t.req, mvcc.Provisional(own))
	if err != nil {
		return err
	}
	unseen.add(t.req, &eval.Response)
	t.evaluated = []evaluated{{Evaluation: eval}}
	return nil
}

// countCleared adds up the shards' key counts of a range to clear.
func (t *Try) countCleared() error {
	for _, p := range t.parts {
		if got := &p.prepared.MultiRead.Results[0]; got.Code != wire.CodeOK {
			return partError(got)
		}
		t.cleared += p.count()
	}
	if t.cleared > mvcc.ClearableMax {
		return fmt.Errorf("%w: a transaction can't delete %d keys, the limit is %d",
			kv.ErrTooLarge, t.cleared, mvcc.ClearableMax)
	}
	return nil
}

// found returns the latest versions in the shards' answers, each key once, in the order
// of their keys.
func (t *Try) found() ([]kv.KeyValue, error) {
	var all []kv.KeyValue
	for _, p := range t.parts {
		for i, read := range p.prepare.MultiRead.Reads {
			got := &p.prepared.MultiRead.Results[i]
			switch {
			case read.Revision != 0:
				continue
			case got.Code == wire.CodeCompacted:
				return nil, ErrStale
			case p.answers[i]:
				continue // its error counts only if its operation runs
			case got.Code != wire.CodeOK:
				return nil, partError(got)
			}
			if got.Range.More && t.req.DeletesRange() {
				return nil, mvcc.ErrManyKeys
			}
			all = append(all, got.Range.KVs...)
		}
	}
	// The same version may have been read with its value and without it.
	slices.SortFunc(all, func(a, b kv.KeyValue) int {
		return cmp.Or(keyOrder(a, b), len(b.Value)-len(a.Value))
	})
	return slices.CompactFunc(all, func(a, b kv.KeyValue) bool { return keyOrder(a, b) == 0 }), nil
}

func partError(p *wire.ReadResult) error {
	return (&wire.Response{Code: p.Code, Text: p.Text}).Err()
}

// overlayOf returns a state with only these versions, and the next sequence number. It
// changes their order.
func overlayOf(found []kv.KeyValue) (*mvcc.Overlay, uint64) {
	slices.SortStableFunc(found, func(a, b kv.KeyValue) int {
		return cmp.Compare(a.ModRevision, b.ModRevision)
	})
	overlay, seq := mvcc.NewOverlay(), uint64(1)
	for len(found) > 0 {
		rev, n := found[0].ModRevision, 0
		var writes []mvcc.Write
		for n < len(found) && found[n].ModRevision == rev {
			pair := &found[n]
			writes = append(writes, mvcc.Write{
				Key: pair.Key, Value: pair.Value, Create: pair.CreateRevision,
				Version: pair.Version, Lease: pair.Lease,
			})
			n++
		}
		overlay.Add(seq, rev, writes)
		seq, found = seq+1, found[n:]
	}
	return overlay, seq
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

// nothing is an empty engine.
type nothing struct{}

var _ engine.Reader = nothing{}

func (nothing) Get([]byte) ([]byte, error) { return nil, engine.ErrNotFound }

func (nothing) SeekPrefix(_, _ []byte) (key, value []byte, err error) {
	return nil, nil, engine.ErrNotFound
}

func (nothing) NewIter(_, _ []byte) (engine.Iterator, error) { return nowhere{}, nil }

// nowhere is an empty iterator.
type nowhere struct{}

func (nowhere) Close() error              { return nil }
func (nowhere) First() bool               { return false }
func (nowhere) Last() bool                { return false }
func (nowhere) SeekGE(_ []byte) bool      { return false }
func (nowhere) SeekLT(_ []byte) bool      { return false }
func (nowhere) Next() bool                { return false }
func (nowhere) NextUserKey(_ []byte) bool { return false }
func (nowhere) Prev() bool                { return false }
func (nowhere) SetBounds(_, _ []byte)     {}
func (nowhere) Key() []byte               { return nil }
func (nowhere) Value() []byte             { return nil }
func (nowhere) ValueBytes() int           { return 0 }
func (nowhere) Error() error              { return nil }
