package replica

import (
	"fmt"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/kv"
)

func ringWrites(keys string) []mvcc.Write {
	var list []mvcc.Write
	for _, k := range keys {
		list = append(list, mvcc.Write{Key: []byte(string(k)), Value: make([]byte, 100)})
	}
	return list
}

func collected(g *eventBuffer, after, upTo kv.Revision, bytesMax int) string {
	list, to, _ := g.collect(after, upTo, kv.RangeSet{{}}, bytesMax, nil)
	var b strings.Builder
	for _, e := range list {
		fmt.Fprintf(&b, "%d.%d%s ", e.KV.ModRevision, e.Sub, e.KV.Key)
	}
	return fmt.Sprintf("%sup to %v", b.String(), to)
}

// A transaction over several shards may be applied after higher revisions; the buffer
// puts it in its place.
func TestBufferInAnyOrder(t *testing.T) {
	var g eventBuffer
	g.add(4, ringWrites("x"), nil) // buffering is off
	g.start(5, 10_000)
	g.add(8, ringWrites("a"), nil)
	g.add(9, ringWrites("b"), nil)
	g.add(6, ringWrites("cd"), []uint32{3, 7})
	g.add(5, ringWrites("y"), nil) // events at the floor are ignored
	g.add(7, ringWrites("e"), nil)
	for _, test := range []struct {
		after, upTo kv.Revision
		bytesMax    int
		want        string
	}{
		{5, 9, 10_000, "6.3c 6.7d 7.0e 8.0a 9.0b up to r9"},
		{5, 7, 10_000, "6.3c 6.7d 7.0e up to r7"},
		{6, 20, 10_000, "7.0e 8.0a 9.0b up to r20"},
		{5, 9, 1, "6.3c 6.7d up to r6"},
		{5, 9, 0, "6.3c 6.7d up to r6"},
		{9, 9, 10_000, "up to r9"},
	} {
		if got := collected(&g, test.after, test.upTo, test.bytesMax); got != test.want {
			t.Errorf("(%v, %v]: %s, want %s", test.after, test.upTo, got, test.want)
		}
	}
	if g.covers(4) || !g.covers(5) {
		t.Error("it covers what follows r5")
	}
}

// The buffer drops the lowest revisions if it is full, and raises its floor.
func TestBufferIsBounded(t *testing.T) {
	var g eventBuffer
	g.start(1, 1000)
	for rev := kv.Revision(2); rev < 50; rev += 2 {
		g.add(rev, ringWrites("k"), nil)
		if rev%4 == 0 {
			g.add(rev-1, ringWrites("k"), nil)
		}
		if g.bytes > 1000 || g.covers(g.floor-1) {
			t.Fatalf("%d bytes, floor %v", g.bytes, g.floor)
		}
	}
	if want := "44.0k 46.0k 47.0k 48.0k up to r50"; collected(&g, g.floor, 50, 10_000) != want {
		t.Errorf("after %v: %s", g.floor, collected(&g, g.floor, 50, 10_000))
	}
	g.add(40, ringWrites("z"), nil)
	g.add(60, ringWrites("wwwwwwwwww"), nil) // larger than the bound by itself
	if len(g.changes) > 0 || g.bytes != 0 || g.covers(59) || !g.covers(60) {
		t.Errorf("%d changes, %d bytes, floor %v", len(g.changes), g.bytes, g.floor)
	}
}

// The buffer lacks the events that a snapshot brings: a poll for them reads the
// history.
func TestBufferStartsOverAfterASnapshot(t *testing.T) {
	f := eventFeed{group: new(group)}
	f.buffer.start(5, 1000)
	f.applied(7, ringWrites("a"), nil)
	f.state.applied.Revision = 20
	if err := f.load(); err != nil {
		t.Fatal(err)
	}
	if f.buffer.covers(7) || f.buffer.covers(19) || !f.buffer.covers(20) || !f.fresh {
		t.Errorf("what lies below a snapshot is taken to be there: %+v", f.buffer)
	}
	f.applied(21, ringWrites("b"), nil)
	if got := collected(&f.buffer, 20, 30, 1000); got != "21.0b up to r30" {
		t.Error(got)
	}
}

// A change that can't fit is not copied. Later revisions stay.
func TestBufferSkipsWhatCannotFit(t *testing.T) {
	var g eventBuffer
	g.start(1, 1000)
	g.add(2, ringWrites("a"), nil)
	g.add(4, ringWrites("b"), nil)
	many := ringWrites("cdefghijkl")
	allocs := testing.AllocsPerRun(1, func() {
		skipping := eventBuffer{on: true, bytesMax: 1000}
		skipping.add(3, many, nil)
	})
	g.add(3, many, nil)
	if got := collected(&g, 0, 4, 1000); got != "4.0b up to r4" || g.covers(2) || allocs > 0 {
		t.Errorf("%s, floor %v, %v allocations", got, g.floor, allocs)
	}
}

// A transaction's listed writes are applied before the keys that it clears.
func TestBufferOrdersByPosition(t *testing.T) {
	var b eventBuffer
	b.start(1, 1<<20)
	for _, sub := range []uint32{1, 0, 2} {
		b.add(2, []mvcc.Write{{Key: []byte("k")}}, []uint32{sub})
	}
	events, _, _ := b.collect(1, 2, kv.RangeSet{{}}, 1<<20, nil)
	if len(events) != 3 || events[0].Sub != 0 || events[1].Sub != 1 {
		t.Errorf("got %+v", events)
	}
}
