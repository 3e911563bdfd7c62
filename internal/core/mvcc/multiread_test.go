package mvcc

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// The reads of a request share the bound of an answer, also if their keys are so short that most
// of it is overhead.
func TestMultiReadSharesItsBound(t *testing.T) {
	e := memory.New()
	b := e.NewBatch()
	var writes []Write
	for key := range byte(100) {
		writes = append(writes, Write{Key: []byte{key}, Create: 2, Version: 1})
	}
	if err := Apply(b, nil, 1, 2, writes); err != nil {
		t.Fatal(err)
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	v := View{Reader: e, At: 2, Current: 2, BytesMax: 5000}
	got, err := v.MultiRead(&wire.MultiRead{Reads: make([]kv.RangeRequest, 2)})
	if err != nil {
		t.Fatal(err)
	}
	first, second := &got.Results[0], &got.Results[1]
	if len(first.Range.KVs) != 100 || second.Code != wire.CodeTooLarge {
		t.Errorf("%d keys, then %d with code %v", len(first.Range.KVs), len(second.Range.KVs),
			second.Code)
	}
}

// A compaction between two parts fails the read of the past. The read at the view's revision
// fails only if that was compacted before the first part.
func TestCompactionBetweenParts(t *testing.T) {
	req := &wire.MultiRead{Reads: []kv.RangeRequest{{Revision: 2}, {CountOnly: true}}}
	for floor, want := range map[kv.Revision]wire.Code{0: wire.CodeOK, 4: wire.CodeCompacted} {
		v := View{Reader: created(t, 100, 2), At: 3, Current: 3, Progress: &Progress{}}
		got, err := wire.MultiReadResponse{}, ErrUnfinished
		for v.Compacted = floor; err != nil; v.Compacted = 4 {
			v.Progress.NextPart(10)
			got, err = v.MultiRead(req)
		}
		past, count := got.Results[0], got.Results[1]
		if past.Code != wire.CodeCompacted || count.Code != want ||
			want == wire.CodeOK && count.Range.Count != 100 {
			t.Errorf("floor %v: %+v", floor, got)
		}
	}
}
