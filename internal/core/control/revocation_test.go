package control

import (
	"errors"
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// Shards evaluate the transaction that deletes the keys in parts. Neither
// making it nor routing it takes more than one allocation a key.
func TestDeletionIsEvaluatedInParts(t *testing.T) {
	const keys = 1000
	e := &revocation{id: 7, bytesMax: attachedBytesMax}
	for i := range keys {
		e.keys = append(e.keys, attachedKey{key: fmt.Appendf(nil, "k%03d", i), at: 2})
	}
	txn, _ := e.deletion()
	view := mvcc.View{Reader: memory.New(), Progress: &mvcc.Progress{}}
	view.Progress.NextPart(keys)
	_, err := mvcc.Evaluate(view, txn, mvcc.Provisional(1))
	if !errors.Is(err, mvcc.ErrUnfinished) {
		t.Errorf("the first part: %v", err)
	}
	allocs := testing.AllocsPerRun(1, func() {
		e.deletion()
		mvcc.Spans(txn)
		mvcc.Footprint(txn)
	})
	if allocs > keys+10 {
		t.Errorf("%v allocations for %d keys", allocs, keys)
	}
}

// A lease ends at one revision only if a shard's first answer has all its keys.
func TestOneAnswerHasTheKeysOfOneDeletion(t *testing.T) {
	shortest := attachedKey{key: []byte("k")}
	b := replica.DefaultBounds()
	if b.Leases.KeysMax < attachedBytesMax/shortest.size() || b.AnswerBytesMax < attachedBytesMax {
		t.Errorf("an answer has %d keys and %d bytes", b.Leases.KeysMax, b.AnswerBytesMax)
	}
}
