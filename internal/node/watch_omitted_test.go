package node

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/watch"
	"github.com/miruvor/miruvor/internal/kv"
)

// A watch holds few of the values that one revision deletes, and can read the others until they
// are compacted.
func TestLongRevisionOmitsPreviousValues(t *testing.T) {
	t.Parallel()
	t.Run("in parts", func(t *testing.T) { testOmitted(t, 5_000, 60_000) })
	t.Run("whole from each shard", func(t *testing.T) { testOmitted(t, 10_000, 120_000) })
}

func testOmitted(t *testing.T, batchBytes, heldMax int) {
	const keys = 40
	bounds := watch.DefaultBounds()
	bounds.BatchBytesMax, bounds.PendingBytesMax = batchBytes, 30_000
	c := newClusterOf(t, 1, Cluster{Shards: 2, SplitAt: [][]byte{[]byte("k20")}},
		Config{Durability: DurabilityMemory, hooks: testHooks{watches: bounds}})
	c.awaitReady(0)
	n, valueOf := c.nodes[0], func(key string) string { return strings.Repeat(key, 2000) }
	for i := range keys {
		key := fmt.Sprintf("k%02d", i)
		c.put(0, key, valueOf(key))
	}
	stream, err := n.Watch(t.Context())
	if err == nil {
		_, err = stream.Add(kv.WatchRequest{PrevKV: true})
	}
	if err == nil {
		_, err = n.Txn(t.Context(), kv.TxnRequest{Success: []kv.Op{{Delete: &kv.DeleteRequest{}}}})
	}
	if err != nil {
		t.Fatal(err)
	}
	resp, held := c.next(stream), 0
	if len(resp.Events) != keys || resp.Complete == nil {
		t.Fatalf("%d events; they can be completed: %v", len(resp.Events), resp.Complete != nil)
	}
	var omitted *kv.Event
	for i := range resp.Events {
		e := &resp.Events[i]
		if held += len(e.Prev.Value); omitted == nil && e.Omitted > 0 {
			omitted = e
		}
		whole, err := resp.Complete(e)
		if err != nil || !whole.Deleted || string(whole.Prev.Value) != valueOf(string(e.KV.Key)) {
			t.Fatalf("%s is not completed: %v", e.KV.Key, err)
		}
	}
	if held > heldMax {
		t.Errorf("the response holds %d bytes of values", held)
	}
	if _, err := n.Compact(t.Context(), c.put(0, "z", "")); err != nil {
		t.Fatal(err)
	}
	if _, err := resp.Complete(omitted); !errors.Is(err, kv.ErrCompacted) {
		t.Errorf("after a compaction: %v", err)
	}
}

// A revision that the node can't hold ends the watches of its keys. Their neighbors miss nothing.
func TestTooLongRevisionEndsOnlyItsWatches(t *testing.T) {
	t.Parallel()
	bounds := watch.DefaultBounds()
	bounds.BatchBytesMax, bounds.RevisionBytesMax = 500, 5000
	c := newClusterOf(t, 1, Cluster{Shards: 2, SplitAt: [][]byte{[]byte("k500")}},
		Config{Durability: DurabilityMemory, hooks: testHooks{watches: bounds}})
	c.awaitReady(0)
	n, before := c.nodes[0], kv.Revision(0)
	for i := range 200 {
		before = c.put(0, fmt.Sprint("k", 400+i), "v")
	}
	open := func(req kv.WatchRequest) kv.WatchStream {
		stream, err := n.Watch(t.Context())
		if req.From = cmp.Or(req.From, before+1); err == nil {
			_, err = stream.Add(req)
		}
		if err != nil {
			t.Fatal(err)
		}
		return stream
	}
	prefix := func(p string) kv.Range { return kv.PrefixRange([]byte(p)) }
	all := open(kv.WatchRequest{Range: prefix("k"), PrevKV: true})
	first := map[kv.WatchStream]string{
		open(kv.WatchRequest{Range: prefix("k401"), PrevKV: true}): "k401",
		open(kv.WatchRequest{Range: prefix("z"), PrevKV: true}):    "z",
		open(kv.WatchRequest{NoDelete: true}):                      "z",
	}
	for i := 40; i < 60; i++ { // each fits, but not all together
		first[open(kv.WatchRequest{Range: prefix(fmt.Sprint("k", i))})] = fmt.Sprint("k", 10*i)
	}
	done, err := n.Txn(t.Context(), kv.TxnRequest{Success: []kv.Op{{Delete: &kv.DeleteRequest{}}}})
	if err != nil {
		t.Fatal(err)
	}
	c.put(0, "z", "v")
	if resp := c.next(all); resp.Compacted != done.Revision+1 || !resp.TooLong {
		t.Errorf("the first gets %d events, and ends at %v", len(resp.Events), resp.Compacted)
	}
	for stream, want := range first {
		if got := c.next(stream).Events; len(got) == 0 || string(got[0].KV.Key) != want {
			t.Errorf("a watch gets %v, want %s first", got, want)
		}
	}
}
