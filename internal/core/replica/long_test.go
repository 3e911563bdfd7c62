package replica

import (
	"fmt"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// A long read yields after each part, so that ticks and heartbeats are not delayed, and
// still sees a single revision.
func TestLongReadsAreDoneInParts(t *testing.T) {
	bounds := DefaultBounds()
	bounds.PartKeysMax = 1_000
	c := newCluster(t, 1, bounds, ReadLease)
	defer c.close()
	n := c.node(1)
	n.input(func(r *Replica, _ *Output) { r.Campaign() })
	c.settle()
	const keys = 2*1_000 + 1
	load := func(from kv.Revision) {
		b := n.engine.NewBatch()
		for i := range kv.Revision(keys) {
			c.must(mvcc.Apply(b, nil, 1, from+i, []mvcc.Write{{
				Key: fmt.Appendf(nil, "%d %d", i, from), Value: []byte("v"),
				Create: from + i, Version: 1,
			}}))
		}
		c.must(b.Commit())
	}
	load(10)

	var out Output
	req := &wire.Request{Range: &wire.RangeAt{
		RangeRequest: kv.RangeRequest{KeysOnly: true}, At: 10 + keys,
	}}
	n.replica.Submit(c.now, Origin{Node: 9, ID: 1}, req, &out)
	load(11 + keys)
	// The list has room for more, as it does after many reads at once.
	room := slices.Grow(n.replica.reads.running, 100)
	n.replica.reads.running = room
	parts := 1
	for n.replica.Work(c.now, &out) {
		parts++
	}
	if parts != 4 || // it passes the later keys, too
		len(out.Answers) != 1 ||
		len(out.Answers[0].Response.Range.KVs) != keys {
		t.Errorf("%d parts, answers %+v", parts, out.Answers)
	}

	if slices.ContainsFunc(room[:cap(room)], func(rd *read) bool { return rd != nil }) {
		t.Error("the list keeps a read that is answered in memory, with all its keys")
	}

	// A read that is running when the leadership ends is sent to the new leader.
	out = Output{}
	n.replica.Submit(c.now, Origin{Node: 9, ID: 2}, req, &out)
	n.replica.stepDown(&out)
	if n.replica.Work(c.now, &out) || len(out.Answers) != 1 ||
		out.Answers[0].Response.Code != wire.CodeNotLeader {
		t.Errorf("after the leadership: %+v", out.Answers)
	}
}

// Reads of many bytes finish one after the other. In turns, all would hold their parts in
// memory until the end.
func TestLargeReadsDoNotTakeTurns(t *testing.T) {
	bounds := DefaultBounds()
	bounds.PartKeysMax, bounds.Slice.BytesMax = 10, 1000
	c := newCluster(t, 1, bounds, ReadLease)
	defer c.close()
	n := c.node(1)
	n.input(func(r *Replica, _ *Output) { r.Campaign() })
	c.settle()
	const keys, reads = 10, 5 // each key is a part
	b := n.engine.NewBatch()
	for i := range kv.Revision(keys) {
		c.must(mvcc.Apply(b, nil, 1, 10+i, []mvcc.Write{{
			Key: fmt.Append(nil, i), Value: make([]byte, 2000), Create: 10 + i, Version: 1,
		}}))
	}
	c.must(b.Commit())
	var out Output
	for id := range uint64(reads) {
		req := &wire.Request{Range: &wire.RangeAt{At: 10 + keys}}
		n.replica.Submit(c.now, Origin{Node: 9, ID: id + 1}, req, &out)
	}
	for n.replica.Work(c.now, &out) {
		begun := 0
		for _, rd := range n.replica.reads.running {
			if rd.progress.Begun() {
				begun++
			}
		}
		if begun > 1 {
			t.Fatalf("%d reads hold parts", begun)
		}
	}
	if len(out.Answers) != reads {
		t.Errorf("%d answers", len(out.Answers))
	}
}
