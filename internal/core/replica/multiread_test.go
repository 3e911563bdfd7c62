package replica

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// The reads of a request share the bound of an answer, also if their keys are so short that most
// of it is overhead.
func TestMultiReadSharesItsBound(t *testing.T) {
	e := memory.New()
	b := e.NewBatch()
	var writes []mvcc.Write
	for key := range byte(100) {
		writes = append(writes, mvcc.Write{Key: []byte{key}, Create: 2, Version: 1})
	}
	if err := mvcc.Apply(b, nil, 1, 2, writes); err != nil {
		t.Fatal(err)
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	got, err := multiRead(mvcc.View{Reader: e, At: 2, Current: 2, BytesMax: 5000},
		&wire.MultiRead{Reads: make([]kv.RangeRequest, 2)})
	if err != nil {
		t.Fatal(err)
	}
	first, second := &got.Results[0], &got.Results[1]
	if len(first.Range.KVs) != 100 || second.Code != wire.CodeTooLarge {
		t.Errorf("%d keys, then %d with code %v", len(first.Range.KVs), len(second.Range.KVs),
			second.Code)
	}
}
