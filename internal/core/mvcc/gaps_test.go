package mvcc

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// queueOf returns a view of 1,000 keys, of which all but the last 10 are deleted.
func queueOf(t *testing.T) (engine.Engine, View) {
	e, v := created(t, 1000, 2), View{Current: 2}
	var deletions []Write
	for i := range 990 {
		deletions = append(deletions, Write{Key: fmt.Appendf(nil, "k%04d", i), Tombstone: true})
	}
	v.write(t, e, deletions...)
	v.Reader, v.At = e, v.Current
	return e, v
}

// A count has to read the block that its range cuts. It passes the deleted keys there only once.
func TestCountsPassDeleted(t *testing.T) {
	keys := kv.PrefixRange([]byte("k"))
	for _, req := range []kv.RangeRequest{
		{Range: keys, CountOnly: true},
		{Range: keys, WantCount: true, Limit: 1, Reverse: true},
	} {
		e, v := queueOf(t)
		bounds := rangestat.Bounds{BlockKeys: 4, GapKeys: 20, ChangesMax: 100}
		v.Derived = counting(rangestat.New(bounds, kv.Range{}, v.Current))
		if _, err := v.Derived.Count(e, 10_000); err != nil {
			t.Fatal(err)
		}
		first, before := rangeInParts(t, v, req, 50)
		second, after := rangeInParts(t, v, req, 50)
		if first.Count != 10 || second.Count != 10 || before < 10 || after > 1 {
			t.Errorf("%+v: %d keys in %d parts, then %d in %d",
				req, first.Count, before, second.Count, after)
		}
	}
}

// Transactions that write between deleted keys, or find such writes in flight, pass the deleted
// keys only once too.
func TestTransactionsPassDeleted(t *testing.T) {
	e, v := queueOf(t)
	r := valueCounter{e, new(int)}
	bounds := rangestat.Bounds{BlockKeys: 4, GapKeys: 20, ChangesMax: 100}
	v = View{
		Reader: r, Current: v.Current, Overlay: NewOverlay(),
		Derived: caching(roomy, v.Current).with(
			rangestat.New(bounds, kv.Range{}, v.Current)),
	}
	for i, most := range []int{2000, 20, 20} {
		seq := uint64(1 + i)
		put := &kv.PutRequest{Key: fmt.Appendf(nil, "k0%d00+", 9-4*i)}
		req := &kv.TxnRequest{Success: []kv.Op{{Put: put}, {Range: &kv.RangeRequest{}}}}
		*r.values = 0
		eval, err := Evaluate(v, req, Provisional(seq))
		if err != nil {
			t.Fatal(err)
		}
		if n := len(eval.Response.Results[1].Range.KVs); n != 11+i || *r.values > most {
			t.Errorf("transaction %d: %d keys, %d from the engine", seq, n, *r.values)
		}
		v.Overlay.Add(seq, Provisional(seq), eval.Writes)
	}
}

// However many keys a transaction puts into a gap, it reads them.
func TestManyWritesInAGap(t *testing.T) {
	_, v := queueOf(t)
	bounds := rangestat.Bounds{BlockKeys: 4, GapKeys: 20, ChangesMax: 100}
	v.Derived, v.At = counting(rangestat.New(bounds, kv.Range{}, v.Current)), 0
	v.Derived.counts.NoteGap(kv.Range{End: []byte("k0990")}, v.Current)
	var req kv.TxnRequest
	for i := range 2 * writtenKeysMax {
		put := &kv.PutRequest{Key: fmt.Appendf(nil, "k%04d", i)}
		req.Success = append(req.Success, kv.Op{Put: put})
	}
	req.Success = append(req.Success, kv.Op{Range: &kv.RangeRequest{}})
	eval, err := Evaluate(v, &req, Provisional(1))
	if err != nil {
		t.Fatal(err)
	}
	if n := len(eval.Response.Results[2*writtenKeysMax].Range.KVs); n != 10+2*writtenKeysMax {
		t.Errorf("%d keys", n)
	}
}

// A transaction does not see the keys of a range that is being cleared. Reads before that do.
func TestClearedKeysAreNoGap(t *testing.T) {
	_, v := queueOf(t)
	bounds := rangestat.Bounds{BlockKeys: 4, GapKeys: 20, ChangesMax: 100}
	v.Derived = counting(rangestat.New(bounds, kv.Range{}, v.Current))
	v.Derived.Committed(v.Current)
	clearing := v
	clearing.At = 0
	clearing.Cleared = []Cleared{{Range: kv.PrefixRange([]byte("k099")), Revision: v.Current + 1}}
	req := &kv.TxnRequest{Success: []kv.Op{{Range: &kv.RangeRequest{}}}}
	if _, err := Evaluate(clearing, req, Provisional(1)); err != nil {
		t.Fatal(err)
	}
	if resp, err := v.Range(kv.RangeRequest{}); err != nil || len(resp.KVs) != 10 {
		t.Errorf("%d keys, %v", len(resp.KVs), err)
	}
}

// The blocks at both ends of a range have only deleted keys. These are two runs, wherever a part
// ends.
func TestRunEndsAtCountedBlocks(t *testing.T) {
	req := kv.RangeRequest{CountOnly: true, Reverse: true}
	req.Range = kv.Range{Start: []byte("k0001"), End: []byte("k0034")}
	for keysMax := range 10 {
		e := created(t, 40, 2)
		bounds := rangestat.Bounds{BlockKeys: 8, GapKeys: 5, ChangesMax: 100}
		v := View{Reader: e, Current: 2, At: 3}
		v.Derived = counting(rangestat.New(bounds, kv.Range{}, 2))
		if _, err := v.Derived.Count(e, 100); err != nil {
			t.Fatal(err)
		}
		var deletions []Write
		for _, i := range []int{1, 2, 3, 4, 5, 6, 7, 32, 33} {
			deletions = append(deletions, Write{Key: fmt.Appendf(nil, "k%04d", i), Tombstone: true})
		}
		v.write(t, e, deletions...)
		for range 2 {
			if resp, _ := rangeInParts(t, v, req, 1+keysMax); resp.Count != 24 {
				t.Errorf("in parts of %d: %d keys", 1+keysMax, resp.Count)
			}
		}
	}
}

func TestDeletedKeysNeedNoRoomInTheCache(t *testing.T) {
	e, v := queueOf(t)
	r, bounds := valueCounter{e, new(int)}, roomy
	bounds.RangeBytesMax = 2 * rangeOverhead // for a range, but for no key in it
	v.Reader, v.Derived = r, caching(bounds, v.Current)
	for _, most := range []int{1000, 10} {
		*r.values = 0
		resp, err := v.Range(kv.RangeRequest{})
		if err != nil || len(resp.KVs) != 10 || *r.values > most {
			t.Errorf("%d keys, %d from the engine, %v", len(resp.KVs), *r.values, err)
		}
	}
}

// Runs of keys come and go. Reads that use gaps, counts and the cache agree with plain ones.
func TestRandomRunsOfDeletedKeys(t *testing.T) {
	suite.SkipIfQuick(t)
	for seed := range uint64(200) {
		w := newRuns(t, seed)
		for range 100 {
			if w.IntN(4) == 0 {
				w.writeRun()
			}
			if _, err := w.view.Derived.Count(w.engine, w.IntN(10)); err != nil {
				t.Fatal(err)
			}
			req, v := w.request(), w.view
			v.At = max(v.Current-kv.Revision(w.IntN(2)*w.IntN(6)), kv.FirstRevision)
			want, _ := View{Reader: w.engine, Current: v.Current, At: v.At}.Range(req)
			if got, _ := rangeInParts(t, v, req, 1+w.IntN(20)); !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d, %+v at %v:\ngot  %+v\nwant %+v", seed, req, v.At, got, want)
			}
		}
	}
}

// runs is a store whose keys are written in runs of neighbors.
type runs struct {
	*rand.Rand
	t      *testing.T
	engine engine.Engine
	view   View
	// live has the last write of each key, unless that has deleted it.
	live map[int]Write
}

const runsKeys = 60

func newRuns(t *testing.T, seed uint64) *runs {
	w := &runs{rand.New(rand.NewPCG(seed, 2)), t, memory.New(), View{}, map[int]Write{}}
	bounds := roomy
	bounds.RangeBytesMax = w.IntN(3) * w.IntN(100) * rangeOverhead
	counts := rangestat.Bounds{BlockKeys: 1 + w.Int64N(3), GapKeys: 1 + w.IntN(5), ChangesMax: 200}
	w.view = View{
		Reader: w.engine, Current: kv.FirstRevision,
		Derived: caching(bounds, kv.FirstRevision).with(
			rangestat.New(counts, kv.Range{}, kv.FirstRevision)),
	}
	return w
}

func (w *runs) key(i int) []byte { return fmt.Appendf(nil, "k%02d", i) }

func (w *runs) writeRun() {
	var writes []Write
	deletes, first := w.IntN(2) == 0, w.IntN(runsKeys)
	for i := range min(1+w.IntN(30), runsKeys-first) {
		last, isLive := w.live[first+i]
		switch key := w.key(first + i); {
		case !deletes:
			create := cmp.Or(last.Create, w.view.Current+1)
			w.live[first+i] = Write{Key: key, Value: key, Create: create, Version: last.Version + 1}
			writes = append(writes, w.live[first+i])
		case isLive:
			delete(w.live, first+i)
			writes = append(writes, Write{Key: key, Tombstone: true})
		}
	}
	if len(writes) > 0 {
		w.view.write(w.t, w.engine, writes...)
	}
}

func (w *runs) request() kv.RangeRequest {
	req := kv.RangeRequest{
		Reverse: w.IntN(2) == 0, Limit: w.IntN(2) * w.IntN(9),
		WantCount: w.IntN(2) == 0, CountOnly: w.IntN(4) == 0,
	}
	if first := w.IntN(runsKeys); w.IntN(4) > 0 {
		req.Range = kv.Range{Start: w.key(first), End: w.key(first + 1 + w.IntN(40))}
	}
	return req
}
