package watch

import (
	"runtime"
	"testing"
	"weak"

	"github.com/miruvor/miruvor/internal/kv"
)

func TestWatchesDivideWhatTheyShare(t *testing.T) {
	for name, c := range map[string]struct {
		bytes, first   int
		sharesEncoding bool
		want           int
	}{
		"one encoding":       {1_000_000, 0, true, 10_000},
		"an encoding each":   {1_000_000, 0, false, 1_000_000},
		"a copy":             {1_000_000, -1, true, 1_000_000},
		"encodings in parts": {100_000_000, 0, false, 1_100_000 + partBytes},
	} {
		b := batch{
			events: make([]kv.Event, 1000), of: 1000, sharers: 100, bytes: c.bytes, first: c.first,
		}
		if got := b.memory(c.sharesEncoding); got != c.want {
			t.Errorf("%s: %d bytes, want %d", name, got, c.want)
		}
	}
}

func TestEachWatchReadsOmittedValuesItself(t *testing.T) {
	events := []kv.Event{{Omitted: 1000}, {Omitted: 1_000_000}, {Omitted: 1000}}
	b := batch{sharers: 100}
	for i := range events {
		b.add(events, i)
	}
	if got := b.memory(true); got < 2_000_000 || got > 2_000_000+4*partBytes {
		t.Errorf("it counts %d bytes", got)
	}
}

func TestGroupKeepsNoRoomOfALongRevision(t *testing.T) {
	g := newBench(t, 1, func(int) kv.Range { return kv.Range{} }).hub.groups.list[0]
	events := make([]kv.Event, 10_000)
	g.recent = make([]kv.Event, 0, len(events))
	room := weak.Make(&g.recent[:1][0])
	g.take(1, events)
	if runtime.GC(); room.Value() != nil {
		t.Errorf("%d recent events keep the room of %d", len(g.recent), len(events))
	}
	runtime.KeepAlive(g)
}
