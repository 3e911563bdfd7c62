package worker

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/kv"
)

// Tests with one data shard, whose leader assigns the revisions itself.

// A transaction that reads the past and writes first needs the last revision, and then
// a new one. It does not wait for a tick between the two.
func TestSecondRevisionWaitsForNoTick(t *testing.T) {
	s := newScene(t, 1, placement.Layout{Nodes: []kv.NodeID{1}, Shards: 1, Replicas: 1})
	defer s.close()
	s.wait(time.Second)
	s.submit(put("a"))
	s.submit(lookAt("a", 2))
	if want := []string{"reply 1: r2", "reply 2: r3 a=v"}; !slices.Equal(s.events, want) {
		t.Errorf("%q", s.events)
	}
}

// A long read does not wait for a tick either, after it has got its revision.
func TestALongReadWaitsForNoTick(t *testing.T) {
	s := newScene(t, 1, placement.Layout{Nodes: []kv.NodeID{1}, Shards: 1, Replicas: 1})
	defer s.close()
	s.wait(time.Second)
	for i := range 11 {
		req := Request{Txn: &kv.TxnRequest{}}
		for j := range 1000 {
			req.Txn.Success = append(req.Txn.Success, kv.Op{Put: &kv.PutRequest{
				Key: fmt.Appendf(nil, "%02d%03d", i, j),
			}})
		}
		s.submit(req)
	}
	s.events = nil
	all := &kv.RangeRequest{Range: kv.Range{Start: []byte("0")}, CountOnly: true}
	s.submit(Request{Range: all})
	if want := []string{"reply 12: r12, 11000 keys"}; !slices.Equal(s.events, want) {
		t.Errorf("%q", s.events)
	}
}

// TestAPassIsShort: a pass ends soon even with many entries to apply, so that
// heartbeats are sent in time.
func TestAPassIsShort(t *testing.T) {
	s := newScene(t, 1, placement.Layout{Nodes: []kv.NodeID{1}, Shards: 1, Replicas: 1})
	defer s.close()
	s.wait(time.Second)
	s.slow = true
	const count, size = 12, passBytesMax / 2
	for i := range count {
		req := put(fmt.Sprint(i))
		req.Txn.Success[0].Put.Value = make([]byte, size)
		s.submit(req)
	}
	for len(s.saves) > 0 {
		s.save()
	}
	replies, passes := 0, 0
	for more := true; more; passes++ {
		var eff *Effects
		eff, more = s.worker.Process(s.now)
		if replies += len(eff.Replies); len(eff.Replies) > 3 {
			t.Errorf("a pass applies %d times %d bytes", len(eff.Replies), size)
		}
	}
	if replies != count || passes < count/3 {
		t.Errorf("%d replies in %d passes", replies, passes)
	}
}

// lookAt is a transaction that reads a key at a past revision, and writes.
func lookAt(key string, at kv.Revision) Request {
	look := &kv.RangeRequest{Range: kv.PointRange([]byte(key)), Revision: at}
	return Request{Txn: &kv.TxnRequest{Success: []kv.Op{{Range: look}, put("z").Txn.Success[0]}}}
}
