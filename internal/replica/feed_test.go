package replica

import (
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
)

// A watch of few keys does not read the history of all the others. That is also so if the
// parts of the history end inside transactions.
func TestPollSkipsTheHistoryOfOtherKeys(t *testing.T) {
	t.Run("puts", func(t *testing.T) { pollAmongOtherKeys(t) })
	t.Run("transactions", func(t *testing.T) { pollAmongOtherKeys(t, "a", "b", "c", "d") })
}

// pollAmongOtherKeys watches two of 200 transactions, each of which first writes the given keys.
func pollAmongOtherKeys(t *testing.T, before ...string) {
	p := newPartsTest(t)
	for i := range 200 {
		key := "other"
		if i == 100 || i == 150 {
			key = fmt.Sprint("watched", i%3)
		}
		p.submit(100, wire.Request{Txn: putAll(append(before, key)...)})
		p.commit()
	}
	last := p.replica.state.applied.Revision
	poll := func(id uint64, after kv.Revision) *wire.EventBatch {
		p.submit(id, wire.Request{PollEvents: &wire.PollEvents{
			After: after, Want: last, Keys: kv.PrefixRange([]byte("w")), BytesMax: 1000,
			Parts: true,
		}})
		if parts := p.finish(); parts > 2+len(before) {
			t.Errorf("after %v: %d parts", after, parts)
		}
		return p.answer(id).EventBatch
	}
	after := kv.Revision(2)
	for id, want := range []kv.Revision{103, 153} {
		batch := poll(uint64(1+id), after)
		if len(batch.Events) != 1 || batch.Events[0].KV.ModRevision != want {
			t.Fatalf("after %v: %+v", after, batch)
		}
		after = batch.UpTo
	}
	if batch := poll(3, after); len(batch.Events) != 0 || batch.UpTo != last {
		t.Errorf("after the last event: %+v", batch)
	}
}
