package mvcc

import (
	"bytes"
	"testing"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// Requests wait for a step of the copy, so it takes fewer keys if they are long.
func TestCopyStepsAreBoundedByBytes(t *testing.T) {
	for length, want := range map[int]int{20: 1, 1250: 10, 30_000: 100} {
		e := memory.New()
		b := e.NewBatch()
		for rev := range kv.Revision(100) {
			key := keyspace.HistoryKey(nil, 1, rev+1, 0)
			if err := b.Set(key, bytes.Repeat([]byte("k"), length)); err != nil {
				t.Fatal(err)
			}
		}
		if err := b.Commit(); err != nil {
			t.Fatal(err)
		}
		h, steps := Inherit{From: 1, To: 2, UpTo: 100}, 0
		for at := []byte(nil); steps == 0 || at != nil; steps++ {
			var err error
			if at, err = h.Copy(e, e.NewBatch(), at, 100); err != nil {
				t.Fatal(err)
			}
		}
		if steps != want {
			t.Errorf("100 keys of %d bytes take %d steps, want %d", length, steps, want)
		}
	}
}
