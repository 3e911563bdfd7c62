package replica

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// walkCounter counts the iterators over one span.
type walkCounter struct {
	engine.Engine
	span  keyspace.Span
	walks *int
}

func (e walkCounter) NewIter(lower, upper []byte) (engine.Iterator, error) {
	if bytes.Equal(lower, e.span.Start) && bytes.Equal(upper, e.span.End) {
		*e.walks++
	}
	return e.Engine.NewIter(lower, upper)
}

// A watch has few events, but too many keys to look at their versions instead of the history. That
// is not tried for each part.
func TestSparseHistoryOfManyKeys(t *testing.T) {
	const parts, entries = 100, 2 * narrowStepsMin
	e, keys := memory.New(), kv.PrefixRange([]byte("a"))
	b := e.NewBatch()
	for i := range kv.Revision(parts * entries) {
		w := mvcc.Write{Key: fmt.Append(nil, "b", int64(i)), Create: 2 + i, Version: 1}
		if i%entries == 0 {
			w.Key[0] = 'a'
		}
		if err := mvcc.Apply(b, nil, 1, 2+i, []mvcc.Write{w}); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	walks, events := 0, 0
	f := &eventFeed{group: &group{}}
	f.cfg.Shard, f.cfg.Engine = 1, walkCounter{e, keyspace.VersionSpan(keys), &walks}
	part := mvcc.HistoryRange{
		After: 1, UpTo: 1 + parts*entries, Keys: keys, EntriesMax: entries, BytesMax: 1 << 20,
	}
	for part.After < part.UpTo {
		list, upTo, _, err := f.readPart(part)
		if err != nil {
			t.Fatal(err)
		}
		part.After, events = upTo, events+len(list)
	}
	if events != parts || walks == 0 || walks > parts/5 {
		t.Errorf("%d events of %d, with %d walks of the versions", events, parts, walks)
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
	for part := (mvcc.HistoryRange{UpTo: last, EntriesMax: 10}); part.After < last; parts++ {
		list, upTo, _, err := f.readPart(part)
		if err != nil || len(list) > 0 {
			t.Fatal(list, err)
		}
		part.After = upTo
	}
	if parts != stretches {
		t.Errorf("%d parts, want %d", parts, stretches)
	}
}
