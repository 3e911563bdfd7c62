package replica

import (
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/wire"
)

// A watch of few keys does not read the history of all the others.
func TestPollSkipsTheHistoryOfOtherKeys(t *testing.T) {
	p := newPartsTest(t)
	for i := range 200 {
		key := "other"
		if i == 100 || i == 150 {
			key = fmt.Sprint("watched", i%3)
		}
		p.submit(100, wire.Request{Txn: putAll(key)})
		p.commit()
	}
	last := p.replica.state.applied.Revision
	poll := func(id uint64, after kv.Revision) *wire.EventBatch {
		p.submit(id, wire.Request{PollEvents: &wire.PollEvents{
			After: after, Want: last, Keys: kv.PrefixRange([]byte("w")), BytesMax: 1000,
		}})
		if parts := p.finish(); parts > 2 {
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
