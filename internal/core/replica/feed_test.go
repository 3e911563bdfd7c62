package replica

import (
	"fmt"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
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
		p.finish()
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
		if len(batch.Events) == 0 || batch.Events[0].KV.ModRevision != want {
			t.Fatalf("after %v: %+v", after, batch)
		}
		after = want
	}
	if batch := poll(3, after); len(batch.Events) != 0 || batch.UpTo != last {
		t.Errorf("after the last event: %+v", batch)
	}
}

// A poll for several ranges gets no events of the keys between them, and skips their history. The
// first one reads the history, and the second one the buffer.
func TestPollReadsOnlyTheNeededKeys(t *testing.T) {
	p := newPartsTest(t)
	for id := uint64(1); id <= 2; id++ {
		after := p.replica.state.applied.Revision
		for range 100 {
			p.submit(100, wire.Request{Txn: putAll("w2")})
			p.commit()
		}
		p.submit(100, wire.Request{Txn: putAll("w2", "w3")})
		p.commit()
		p.submit(id, wire.Request{PollEvents: &wire.PollEvents{
			After: after, BytesMax: 1000,
			Needed: kv.RangeSet{kv.PointRange([]byte("w1")), kv.PointRange([]byte("w3"))},
		}})
		parts, got := p.finish(), ""
		for _, e := range p.answer(id).EventBatch.Events {
			got += string(e.KV.Key)
		}
		if got != "w3" || parts > 2 {
			t.Errorf("poll %d: events of %q, in %d parts", id, got, parts)
		}
	}
}

// A watch with an event here and there does not read the history between them either.
func TestPollReadsOnlyItsRevisions(t *testing.T) {
	p := newPartsTest(t)
	for i := range 100 {
		key := "other"
		if i%10 == 0 {
			key = "watched"
		}
		p.submit(100, wire.Request{Txn: putAll(key)})
		p.commit()
	}
	var got []kv.Revision
	last, parts := p.replica.state.applied.Revision, 0
	for id, after := uint64(1), kv.Revision(2); after < last; id++ {
		p.submit(id, wire.Request{PollEvents: &wire.PollEvents{
			After: after, Want: last, Keys: kv.PrefixRange([]byte("w")), BytesMax: 1000,
		}})
		parts += p.finish()
		batch := p.answer(id).EventBatch
		for _, e := range batch.Events {
			got = append(got, e.KV.ModRevision)
		}
		after = batch.UpTo
	}
	if want := "[r3 r13 r23 r33 r43 r53 r63 r73 r83 r93]"; fmt.Sprint(got) != want || parts > 10 {
		t.Errorf("%v in %d parts", got, parts)
	}
}

// The events of a range delete are short, but not with their previous versions.
func TestPreviousVersionsOfLargeRevisionComeInParts(t *testing.T) {
	p := newPartsTest(t)
	p.submit(1, wire.Request{PollEvents: &wire.PollEvents{After: 2}}) // the buffer starts
	p.submit(100, wire.Request{Txn: putAll("a")})
	p.commit()
	p.submit(100, wire.Request{Txn: &kv.TxnRequest{Success: []kv.Op{{
		Delete: &kv.DeleteRequest{Range: kv.PrefixRange([]byte("k"))},
	}}}})
	p.finish()
	poll := wire.PollEvents{Poller: 1, After: 2, PrevKV: true, BytesMax: 500, Parts: true}
	var deleted []string
	for id := uint64(2); poll.After < 4; id++ {
		p.submit(id, wire.Request{PollEvents: &poll})
		p.finish()
		batch := p.answer(id).EventBatch
		if len(batch.Events) > 10 {
			t.Fatalf("%d events in one answer", len(batch.Events))
		}
		for _, e := range batch.Events {
			if e.Prev != nil {
				deleted = append(deleted, string(e.Prev.Key))
			}
		}
		poll.After, poll.From = batch.UpTo, batch.Next
	}
	if len(deleted) != 100 || !slices.IsSorted(deleted) || len(slices.Compact(deleted)) != 100 {
		t.Errorf("the previous versions are of %v", deleted)
	}
}

// After a split, all entries of the history may be deleted. A part steps over few of them, however
// far apart their revisions are.
func TestPartsOfACleanedHistory(t *testing.T) {
	const stretches, apart = 5, 1000
	const last = stretches * stretchSteps * apart
	g := &group{cfg: Config{Shard: 1, Engine: memory.New()}}
	g.state.desc.End = []byte("m")
	commit(t, g.cfg.Engine, func(b engine.Batch) (err error) {
		for rev := kv.Revision(apart); rev <= last && err == nil; rev += apart {
			w := mvcc.Write{Key: []byte("z"), Create: apart, Version: int64(rev / apart)}
			err = mvcc.Apply(b, nil, 1, rev, []mvcc.Write{w})
		}
		return err
	})
	for s := (&Splits{group: g, cleaning: cleaning{on: true}}); s.cleaning.on; {
		s.clean()
	}
	f, parts := &eventFeed{group: g}, 0
	g.closed.upTo = last
	// Without room for events, the iterator does not seek.
	for p := newEventPoll(Origin{}, &wire.PollEvents{}, 0); p.iter.After < last; parts++ {
		if f.readHistory(p, &Output{}) {
			t.Fatal("it has found events")
		}
	}
	if parts != stretches {
		t.Errorf("%d parts, want %d", parts, stretches)
	}
}
