package mvcc

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/rangestat"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

func deletionOf(keys kv.Range) *kv.TxnRequest {
	return &kv.TxnRequest{Success: []kv.Op{{Delete: &kv.DeleteRequest{Range: keys}}}}
}

// TestReadClear: reading a range part by part finds each key once, also among deleted
// ones.
func TestReadClear(t *testing.T) {
	e := memory.New()
	put := func(rev kv.Revision, tombstone bool, keys string) {
		var list []Write
		for _, k := range keys {
			w := Write{Key: []byte(string(k)), Tombstone: tombstone, Lease: 7}
			if tombstone {
				w.PrevLease, w.Lease = 7, 0
			} else {
				w.Create, w.Version = rev, 1
			}
			list = append(list, w)
		}
		b := e.NewBatch()
		if err := errors.Join(Apply(b, nil, 1, rev, list), b.Commit()); err != nil {
			t.Fatal(err)
		}
	}
	put(2, false, "abcdefghijklmnopqrstuvwxyz")
	put(3, true, "bcdefghijklmnopqrstu")
	left, got := Clearing{Keys: kv.Range{End: []byte("z")}, Revision: 9, Sub: 5}, []string(nil)
	for parts := 0; ; parts++ {
		part, next, err := ReadClear(e, left, ClearBounds{KeysMax: 2, BytesMax: 1000})
		if err != nil || parts > 9 {
			t.Fatalf("part %d: %v", parts, err)
		}
		for i, w := range part.Writes {
			got = append(got, fmt.Sprintf("%d%s", part.Subs[i], w.Key))
			if !w.Tombstone || w.PrevLease != 7 {
				t.Errorf("the write is %+v", w)
			}
		}
		left.Sub += uint32(len(part.Writes))
		if next == nil {
			break
		}
		left.Keys.Start = next
	}
	if all := strings.Join(got, " "); all != "5a 6v 7w 8x 9y" {
		t.Errorf("it finds %s", all)
	}
	for most, want := range map[int]error{3: ErrManyKeys, 5: nil, 0: nil} {
		v := View{Reader: e, ClearedMax: most}
		if _, err := Evaluate(v, deletionOf(kv.Range{End: []byte("z")}), 9); !errors.Is(err, want) {
			t.Errorf("with %d keys at most: %v", most, err)
		}
	}
	// Deleted keys take their time as well.
	v := View{Reader: e, ClearedMax: 1}
	gone := deletionOf(kv.Range{Start: []byte("b"), End: []byte("v")})
	if _, err := Evaluate(v, gone, 9); !errors.Is(err, ErrManyKeys) {
		t.Errorf("among many deleted keys: %v", err)
	}
}

func TestClearEncoding(t *testing.T) {
	for _, sub := range []uint32{0, 1, 300, ClearableMax} {
		data := AppendClear(nil, Clear{Sub: sub})
		if c, ok, err := DecodeClear(data); !ok || err != nil || c.Sub != sub {
			t.Errorf("%d becomes %v, %v, %v", sub, c, ok, err)
		}
		if _, err := DecodePart(data); !errors.Is(err, kv.ErrCorrupt) {
			t.Errorf("a release that lists all writes takes it: %v", err)
		}
	}
	part := Part{Writes: []Write{{Key: []byte("a"), Tombstone: true}}, Subs: []uint32{0}}
	listed := AppendPart(nil, &part)
	if _, ok, err := DecodeClear(listed); ok || err != nil {
		t.Errorf("writes are taken for a clear: %v", err)
	}
	if _, ok, err := DecodeClear([]byte{0, 0x80}); !ok || err == nil {
		t.Errorf("half a number is taken")
	}
}

// Keys that were put since stay, as do those whose deletion is on its way. Some can be asked
// for by name.
func TestReadClearBesidePuts(t *testing.T) {
	e := memory.New()
	apply := func(rev kv.Revision, writes ...Write) {
		b := e.NewBatch()
		if err := errors.Join(Apply(b, nil, 1, rev, writes), b.Commit()); err != nil {
			t.Fatal(err)
		}
	}
	var all []Write
	for _, k := range "abcdef" {
		all = append(all, Write{Key: []byte(string(k)), Create: 2, Version: 1})
	}
	apply(2, all...)
	apply(5, Write{Key: []byte("b"), Tombstone: true}, Write{Key: []byte("c"), Tombstone: true})
	apply(6, Write{Key: []byte("b"), Create: 6, Version: 1})
	left := Clearing{Revision: 5, Sub: 2, Skip: new(KeySet)}
	left.Skip.Add([]byte("e"))
	names := func(p Part, err error) string {
		if err != nil {
			t.Fatal(err)
		}
		var text strings.Builder
		for i, w := range p.Writes {
			fmt.Fprintf(&text, "%d%s ", p.Subs[i], w.Key)
		}
		return text.String()
	}
	part, _, err := ReadClear(e, left, ClearBounds{KeysMax: 9, BytesMax: 1000})
	if got := names(part, err); got != "2a 3d 4f " {
		t.Errorf("it finds %s", got)
	}
	asked := [][]byte{[]byte("e"), []byte("b"), []byte("c"), []byte("x"), []byte("a")}
	if got := names(ReadClearOf(e, left, asked)); got != "2e 3a " {
		t.Errorf("of those asked for it finds %s", got)
	}

	written, err := KeysWritten(e, 1, kv.Range{End: []byte("c")}, 5)
	if err != nil || written.Len() != 1 || !written.Has([]byte("b")) {
		t.Fatalf("%d keys were written since: %v", written.Len(), err)
	}
	cleared := []Cleared{{Revision: 5, Put: written}}
	for at, want := range map[kv.Revision]int{4: 6, 5: 0, 6: 1} {
		v := View{Reader: e, At: at, Current: 9, Cleared: cleared}
		for _, reverse := range []bool{false, true} {
			r, err := v.Range(kv.RangeRequest{Reverse: reverse})
			if err != nil || len(r.KVs) != want {
				t.Errorf("at %d there are %v, %v", at, r.KVs, err)
			}
		}
		r, err := v.Range(kv.RangeRequest{Range: kv.PointRange([]byte("b"))})
		if err != nil || len(r.KVs) != min(want, 1) {
			t.Errorf("b at %d is %v, %v", at, r.KVs, err)
		}
	}
}

// TestPutsInFlightInClearedRange: a transaction sees its own puts into a range that is
// being cleared, and later transactions see them before they are applied.
func TestPutsInFlightInClearedRange(t *testing.T) {
	v := View{Reader: memory.New(), Current: 9, Cleared: []Cleared{{Revision: 5}}}
	put := &kv.TxnRequest{Success: []kv.Op{
		{Put: &kv.PutRequest{Key: []byte("k")}}, {Range: &kv.RangeRequest{}},
	}}
	eval, err := Evaluate(v, put, Provisional(1))
	if err != nil || len(eval.Response.Results[1].Range.KVs) != 1 {
		t.Fatalf("the transaction reads %+v, %v", eval.Response.Results, err)
	}
	v.Overlay = NewOverlay()
	v.Overlay.Add(1, Provisional(1), eval.Writes)
	eval, err = Evaluate(v, deletionOf(kv.Range{}), Provisional(2))
	if err != nil || eval.Response.Results[0].Delete.Deleted != 1 {
		t.Errorf("a later one deletes %+v, %v", eval.Response.Results, err)
	}
}

func TestKeySetGaps(t *testing.T) {
	set := new(KeySet)
	for _, key := range []string{"b", "b\x00", "d", "x"} {
		set.Add([]byte(key))
	}
	for want, r := range map[string]kv.Range{
		`["", "b") ["b\x00\x00", "d") ["d\x00", "x") ["x\x00", ∞) `: {},
		`["d\x00", "e") `: {Start: []byte("d"), End: []byte("e")},
		`["f", "g") `:     {Start: []byte("f"), End: []byte("g")},
		``:                {Start: []byte("d"), End: []byte("d\x00")},
	} {
		var got strings.Builder
		for gap := range set.Gaps(r) {
			got.WriteString(gap.String() + " ")
		}
		if got.String() != want {
			t.Errorf("in %v it finds %s, not %s", r, got.String(), want)
		}
	}
}

// TestReadingPassesClearedRanges: a range that is being cleared is empty at the
// revision of its deletion, in either direction, and unchanged below.
func TestReadingPassesClearedRanges(t *testing.T) {
	e := memory.New()
	var list []Write
	for _, k := range "abcdefgh" {
		list = append(list, Write{Key: []byte(string(k)), Create: 2, Version: 1})
	}
	b := e.NewBatch()
	if err := errors.Join(Apply(b, nil, 1, 2, list), b.Commit()); err != nil {
		t.Fatal(err)
	}
	middle := kv.Range{Start: []byte("c"), End: []byte("f")}
	for _, test := range []struct {
		cleared kv.Range
		read    kv.RangeRequest
		at      kv.Revision
		want    string
	}{
		{middle, kv.RangeRequest{}, 5, "abfgh"},
		{middle, kv.RangeRequest{}, 4, "abcdefgh"},
		{middle, kv.RangeRequest{Reverse: true}, 5, "hgfba"},
		{kv.Range{Start: []byte("c")}, kv.RangeRequest{}, 6, "ab"},
		{kv.Range{Start: []byte("c")}, kv.RangeRequest{Reverse: true}, 6, "ba"},
		{kv.Range{End: []byte("c")}, kv.RangeRequest{Reverse: true}, 6, "hgfedc"},
		{kv.Range{}, kv.RangeRequest{}, 6, ""},
		{kv.Range{}, kv.RangeRequest{Reverse: true}, 6, ""},
		{kv.Range{End: []byte("c")}, kv.RangeRequest{Range: kv.PointRange([]byte("b"))}, 5, ""},
		{kv.Range{End: []byte("c")}, kv.RangeRequest{Range: kv.PointRange([]byte("b"))}, 4, "b"},
	} {
		v := View{
			Reader: e, At: test.at, Current: test.at,
			Cleared: []Cleared{{Range: test.cleared, Revision: 5}},
		}
		txn := &kv.TxnRequest{Success: []kv.Op{{Range: &test.read}}}
		eval, err := Evaluate(v, txn, 0)
		if err != nil || len(eval.Response.Results[0].Range.KVs) != len(test.want) {
			t.Errorf("%+v in a transaction: %+v, %v", test, eval.Response, err)
		}
		for keysMax := 1; keysMax < 10; keysMax++ {
			resp, _ := rangeInParts(t, v, test.read, keysMax)
			var got strings.Builder
			for _, pair := range resp.KVs {
				got.WriteString(string(pair.Key))
			}
			if got.String() != test.want {
				t.Errorf("%+v, parts of %d: %q", test, keysMax, got.String())
			}
		}
	}
}

// TestCountAfterClearedRange: a page ends with the last key of a cleared range, which was
// put again. The keys after it still count.
func TestCountAfterClearedRange(t *testing.T) {
	e, put := memory.New(), new(KeySet)
	put.Add([]byte("b"))
	b := e.NewBatch()
	err := errors.Join(
		Apply(b, nil, 1, 2, []Write{{Key: []byte("c"), Create: 2, Version: 1}}),
		Apply(b, nil, 1, 6, []Write{{Key: []byte("b"), Create: 6, Version: 1}}), b.Commit())
	if err != nil {
		t.Fatal(err)
	}
	v := View{
		Reader: e, At: 6, Current: 6,
		Derived: counting(rangestat.New(rangestat.DefaultBounds(), kv.Range{}, 6)),
		Cleared: []Cleared{{Range: kv.Range{End: []byte("b\x00")}, Revision: 5, Put: put}},
	}
	r, err := v.Range(kv.RangeRequest{Range: kv.Range{End: []byte("x")}, Limit: 1, WantCount: true})
	if err != nil || len(r.KVs) != 1 || r.Count != 2 || !r.More {
		t.Errorf("got %+v, %v", r, err)
	}
}
