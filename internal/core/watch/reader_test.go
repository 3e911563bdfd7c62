package watch

import (
	"testing"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// The request of an ended watch must not stay at the replica beside that of the next one.
func TestShortWatchesReplaceTheirPolls(t *testing.T) {
	e := newBench(t, 1, func(int) kv.Range { return kv.Range{} })
	for id := kv.WatchID(1); id < 5; id++ {
		last := e.poll
		e.hub.Remove(e.now, 1, id)
		e.hub.Add(e.now, 1, id+1, kv.WatchRequest{})
		e.pass()
		if e.poll == last || e.poll.PollEvents.Poller != last.PollEvents.Poller {
			t.Fatalf("after request %+v comes %+v", last.PollEvents, e.poll.PollEvents)
		}
	}
}

// newCatchingUp returns a hub whose watch of all keys catches up from r2, and its first requests.
func newCatchingUp(t *testing.T, shards int) (h *Hub, polls []*wire.Request) {
	m, err := placement.Layout{Nodes: []kv.NodeID{1}, Replicas: 1, Shards: shards}.Build()
	if err != nil {
		t.Fatal(err)
	}
	h = New(Config{Node: 1, Map: &m, Limits: kv.DefaultLimits, Bounds: DefaultBounds()})
	h.Open(1, kv.DefaultTenant)
	h.Add(1, 1, 1, kv.WatchRequest{From: 2})
	h.Receive(1, 1, &wire.Response{
		ID: h.Process(1).Sends[0].Request.ID, Oracle: &wire.OracleResponse{Base: 1000},
	})
	for _, s := range h.Process(1).Sends {
		if p := s.Request.PollEvents; p != nil && p.After == 1 {
			polls = append(polls, s.Request)
		}
	}
	return h, polls
}

// One shard is silent. The answers of the other all end inside a revision.
func TestPendingEventsAreBounded(t *testing.T) {
	h, polls := newCatchingUp(t, 2)
	event := func(rev kv.Revision, sub uint32) (e wire.ShardEvent) {
		e.KV, e.Sub = kv.KeyValue{Value: make([]byte, 16<<10), ModRevision: rev}, sub
		return e
	}
	sends := []Send{{Request: polls[0]}}
	for rev := kv.Revision(2); len(sends) > 0; rev++ {
		if rev > 10 {
			t.Fatalf("it asks for more with %d bytes", h.catchUps.running[0].cursors[0].bytes)
		}
		poll := sends[0].Request
		h.Receive(1, 1, &wire.Response{ID: poll.ID, EventBatch: &wire.EventBatch{
			UpTo: rev, Events: []wire.ShardEvent{event(rev, 1), event(rev+1, 0)},
			From: poll.PollEvents.From, Next: wire.EventPosition{Revision: rev + 1, Sub: 1},
		}})
		sends = h.Process(1).Sends
	}
}

// A watch that catches up over many shards may be paused at once, and drop all it has read.
func TestCatchUpBeginsWithLittleOfEachShard(t *testing.T) {
	const shards = 16
	h, polls := newCatchingUp(t, shards)
	bounds := DefaultBounds()
	if got := int(polls[0].PollEvents.BytesMax); got != bounds.BatchBytesMax/shards {
		t.Errorf("a shard is asked for %d bytes", got)
	}
	for _, poll := range polls[1:] {
		h.Receive(1, 1, &wire.Response{ID: poll.ID, EventBatch: &wire.EventBatch{UpTo: 999}})
	}
	h.Process(1)
	poll := polls[0]
	for rev := kv.Revision(2); rev < 5; rev++ {
		var event wire.ShardEvent
		event.KV = kv.KeyValue{Key: []byte{1}, ModRevision: rev}
		batch := &wire.EventBatch{UpTo: rev, Events: []wire.ShardEvent{event}}
		h.Receive(1, 1, &wire.Response{ID: poll.ID, EventBatch: batch})
		poll = h.Process(1).Sends[0].Request
	}
	if got := int(poll.PollEvents.BytesMax); got != 4*bounds.BatchBytesMax/shards {
		t.Errorf("the shard that has all events is then asked for %d bytes", got)
	}
}
