package mvcc

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
	"github.com/miruvor/miruvor/internal/storage/engine/pebble"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// TestSweep holds sweeps against brute force: random writes, floors that are
// raised again and again, parts of random size, sweeps given up half way.
func TestSweep(t *testing.T) {
	seeds := suite.Size(30, 400)
	for seed := range seeds {
		newGarden(t, uint64(seed), memory.New()).run(12)
	}
}

func TestSweepOnPebble(t *testing.T) {
	for seed := range 5 {
		e, err := pebble.Open("", pebble.Options{FS: vfs.NewMem(), CacheBytes: 1 << 20})
		if err != nil {
			t.Fatal(err)
		}
		newGarden(t, uint64(seed), e).run(30)
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// sweptShard is a shard that is written and swept, with its expected content.
type sweptShard struct {
	t      *testing.T
	rng    *rand.Rand
	engine engine.Engine
	// live are the lives that keys are in: their first revision and their
	// count of puts.
	live map[string]Write
	// written is every write ever, by revision.
	written map[kv.Revision][]Write
	last    kv.Revision
	// floor is the lowest revision that can be read.
	floor   kv.Revision
	since   kv.Revision
	sweeper Sweeper
	// ranges counts the range tombstones that step has written.
	ranges int
}

func newGarden(t *testing.T, seed uint64, e engine.Engine) *sweptShard {
	t.Helper()
	t.Logf("seed %d", seed)
	return &sweptShard{
		t: t, rng: rand.New(rand.NewPCG(seed, 2)), engine: e, live: map[string]Write{},
		written: map[kv.Revision][]Write{}, last: kv.FirstRevision,
	}
}

func (g *sweptShard) run(rounds int) {
	for range rounds {
		for range g.rng.IntN(20) {
			g.write()
		}
		g.floor += kv.Revision(g.rng.Int64N(int64(g.last-g.floor) + 1))
		g.sweep()
	}
}

// write applies one transaction on a few of few keys.
func (g *sweptShard) write() {
	g.last += kv.Revision(1 + g.rng.IntN(3))
	var writes []Write
	for _, i := range g.rng.Perm(6)[:1+g.rng.IntN(4)] {
		key := []string{"a", "a\x00", "b", "c\xff", "d", "e"}[i]
		w, alive := g.live[key]
		switch {
		case alive && g.rng.IntN(3) == 0:
			delete(g.live, key)
			writes = append(writes, Write{Key: []byte(key), Tombstone: true})
			continue
		case !alive:
			w = Write{Key: []byte(key), Create: g.last}
		}
		w.Version++
		w.Value = fmt.Append(nil, g.last)
		g.live[key] = w
		writes = append(writes, w)
	}
	b := g.engine.NewBatch()
	g.must(Apply(b, nil, testShard, g.last, writes))
	g.must(b.Commit())
	g.written[g.last] = writes
}

// sweep sweeps in steps, and sometimes starts again or writes in between.
func (g *sweptShard) sweep() {
	floor, long := g.floor, g.rng.IntN(20)
	for {
		b := g.engine.NewBatch()
		g.sweeper.uncovered = uncoveredMax - g.rng.IntN(40)
		done, err := g.sweeper.Step(forwardOnly{g.engine}, b, SweepPart{
			Shard: testShard, Floor: floor, Since: g.since, LongWindow: long,
			WorkMax: 1 + g.rng.IntN(1<<g.rng.IntN(7)), WindowBytes: g.rng.IntN(12 * windowKeyBytes),
		})
		g.must(err)
		g.must(b.Commit())
		g.checkReads()
		g.checkWhole()
		if done.Done {
			g.compare(floor)
			g.since = floor
			if g.rng.IntN(10) == 0 {
				g.sweeper, g.since = Sweeper{}, 0 // a restart
			}
			return
		}
		switch g.rng.IntN(12) {
		case 0:
			g.sweeper, g.since = Sweeper{}, 0 // a restart
		case 1:
			g.write()
		case 2: // the floor is raised half way
			g.sweeper, g.since = Sweeper{}, 0
			g.floor += kv.Revision(g.rng.Int64N(int64(g.last-g.floor) + 1))
			floor = g.floor
		}
	}
}

// kept is what should be left after a sweep.
func (g *sweptShard) kept(floor kv.Revision) map[string]bool {
	newest := map[string]kv.Revision{}
	for rev, writes := range g.written {
		for _, w := range writes {
			if rev <= floor {
				newest[string(w.Key)] = max(newest[string(w.Key)], rev)
			}
		}
	}
	kept := map[string]bool{}
	for rev, writes := range g.written {
		for sub, w := range writes {
			stays := rev > floor || rev == newest[string(w.Key)]
			if stays && (rev >= floor || !w.Tombstone) {
				kept[string(keyspace.VersionKey(nil, w.Key, rev))] = true
			}
			if rev >= floor {
				kept[string(keyspace.HistoryKey(nil, testShard, rev, uint32(sub)))] = true
			}
		}
	}
	return kept
}

func (g *sweptShard) compare(floor kv.Revision) {
	g.t.Helper()
	it, err := g.engine.NewIter(nil, nil)
	g.must(err)
	found := map[string]bool{}
	for ok := it.First(); ok; ok = it.Next() {
		found[string(it.Key())] = true
	}
	g.must(it.Close())
	if want := g.kept(floor); !maps.Equal(found, want) {
		g.t.Fatalf("floor %v: left are\n%x\nwant\n%x", floor,
			slices.Sorted(maps.Keys(found)), slices.Sorted(maps.Keys(want)))
	}
}

// checkReads holds reads at the floor and above against all writes.
func (g *sweptShard) checkReads() {
	for at := max(g.floor, 1); at <= g.last; at += 1 + kv.Revision(g.rng.IntN(5)) {
		want := map[string]string{}
		for rev := kv.Revision(1); rev <= at; rev++ {
			for _, w := range g.written[rev] {
				want[string(w.Key)] = string(w.Value)
				if w.Tombstone {
					delete(want, string(w.Key))
				}
			}
		}
		v := View{Reader: g.engine, At: at, Current: g.last, Compacted: g.floor}
		resp, err := v.Range(kv.RangeRequest{Reverse: g.rng.IntN(2) == 0})
		g.must(err)
		found := map[string]string{}
		for _, pair := range resp.KVs {
			found[string(pair.Key)] = string(pair.Value)
		}
		if !maps.Equal(found, want) {
			g.t.Fatalf("floor %v, read at %v: %q, want %q", g.floor, at, found, want)
		}
	}
}

// checkWhole holds the check of a store, and its history from the floor on,
// against a sweep that is half done.
func (g *sweptShard) checkWhole() {
	for p, err := range Check(g.engine, testShard, kv.Range{}, g.floor) {
		g.must(err)
		g.t.Fatalf("floor %v: %v", g.floor, p)
	}
	events := 0
	for _, err := range History(g.engine, testShard, g.floor, 0) {
		g.must(err)
		events++
	}
	for rev, writes := range g.written {
		if rev >= g.floor {
			events -= len(writes)
		}
	}
	if events != 0 {
		g.t.Fatalf("the history from %v on has %d events more than there were", g.floor, events)
	}
}

func (g *sweptShard) must(err error) {
	g.t.Helper()
	if err != nil {
		g.t.Fatal(err)
	}
}

// TestSweepCountsWhatGoes sweeps a key that was written often.
func TestSweepCountsWhatGoes(t *testing.T) {
	g := newGarden(t, 1, memory.New())
	for rev := kv.Revision(2); rev < 1002; rev++ {
		b := g.engine.NewBatch()
		g.must(Apply(b, nil, testShard, rev, []Write{
			{Key: []byte("hot"), Create: 2, Version: int64(rev - 1), Value: make([]byte, 100)},
		}))
		g.must(b.Commit())
	}
	all := g.sweepInSteps(g.engine, SweepPart{Floor: 1001, WorkMax: 100, WindowBytes: 1 << 20})
	bytes := all.VersionBytes + all.HistoryBytes
	if all.Versions != 999 || all.Work != 1000+1000/cost.Seek || bytes < 999*100 ||
		bytes > 1000*170 {
		t.Errorf("%+v", all)
	}
}

// step carries out a step of a sweep.
func (g *sweptShard) step(r engine.Reader, part SweepPart) Swept {
	b := rangeCounter{g.engine.NewBatch(), &g.ranges}
	part.Shard = testShard
	done, err := g.sweeper.Step(r, b, part)
	g.must(errors.Join(err, b.Commit()))
	if done.Work > part.WorkMax {
		g.t.Fatalf("a step of %d has done %+v", part.WorkMax, done)
	}
	return done
}

// sweepInSteps returns the sum of the steps that a sweep has left.
func (g *sweptShard) sweepInSteps(r engine.Reader, part SweepPart) (all Swept) {
	for !all.Done {
		done := g.step(r, part)
		all = Swept{
			done.Done, all.Work + done.Work, all.Progress + done.Progress,
			all.Versions + done.Versions,
			all.VersionBytes + done.VersionBytes, all.HistoryBytes + done.HistoryBytes,
		}
	}
	return all
}

// putInTurns puts keys one after the other, so many times, and returns the last revision.
func (g *sweptShard) putInTurns(keys, versions int) kv.Revision {
	b := g.engine.NewBatch()
	for i := range keys * versions {
		g.must(Apply(b, nil, testShard, kv.Revision(2+i), []Write{{
			Key:    fmt.Appendf(nil, "%06d", i%keys),
			Create: kv.Revision(2 + i%keys), Version: int64(1 + i/keys),
		}}))
	}
	g.must(b.Commit())
	return kv.Revision(1 + keys*versions)
}

// TestSweepSeeksOnceForAllVersionsOfAKey, although the history has the keys in turns.
func TestSweepSeeksOnceForAllVersionsOfAKey(t *testing.T) {
	const keys, versions = 200, 20
	g := newGarden(t, 1, memory.New())
	r, floor := landings{g.engine, new(int)}, g.putInTurns(keys, versions)
	all := g.sweepInSteps(r, SweepPart{Floor: floor, Since: 1, WorkMax: 64, WindowBytes: 1 << 20})
	if steps := keys*versions/64 + 1; *r.count > keys+steps || all.Versions != keys*(versions-1) {
		t.Errorf("the sweep came to %d versions, and deleted %d", *r.count, all.Versions)
	}
}

// TestSweepLeavesTheKeysOfASplit: the other shard has entries for their versions.
func TestSweepLeavesTheKeysOfASplit(t *testing.T) {
	const keys, versions = 10, 5
	g := newGarden(t, 1, memory.New())
	part := SweepPart{Floor: g.putInTurns(keys, versions), WorkMax: 7, WindowBytes: 1 << 20}
	before := g.step(g.engine, part)
	if !g.sweeper.last {
		t.Fatal("the window does not have all entries")
	}
	part.Keys.End = []byte("000004")
	if got := before.Versions + g.sweepInSteps(g.engine, part).Versions; got != 4*(versions-1) {
		t.Errorf("%d versions were deleted", got)
	}
}

func TestSweepKeepsItsWindowSmall(t *testing.T) {
	g := newGarden(t, 1, memory.New())
	part := SweepPart{Floor: g.putInTurns(1000, 2), WorkMax: 64, WindowBytes: 100 * windowKeyBytes}
	for !g.step(g.engine, part).Done {
		if w := &g.sweeper.window; w.entries > 100 {
			t.Fatalf("the window has %d entries, of %d bytes", w.entries, w.bytes)
		}
	}
}

// An engine steps over deleted versions until it finds one that is left. If the sweep let it go
// on to other keys, keys that are written in descending order would take quadratic time.
func TestSweepStaysWithinAKey(t *testing.T) {
	g := newGarden(t, 1, memory.New())
	b := g.engine.NewBatch()
	for i, key := range []string{"c", "b", "a"} {
		rev := kv.Revision(2 + i)
		g.must(Apply(b, nil, testShard, rev, []Write{{Key: []byte(key), Create: rev, Version: 1}}))
	}
	g.must(b.Commit())
	for since := range kv.Revision(2) {
		r, b := landings{g.engine, new(int)}, g.engine.NewBatch()
		_, err := new(Sweeper).Step(r, b, SweepPart{
			Shard: testShard, Floor: 4, Since: since, WorkMax: 64, WindowBytes: 1 << 20,
		})
		g.must(errors.Join(err, b.Close()))
		if *r.count != 3 {
			t.Errorf("since %v: the sweep came to %d versions, want each once", since, *r.count)
		}
	}
}

// landings counts the moves of iterators that end at a version.
type landings struct {
	engine.Reader
	count *int
}

func (l landings) NewIter(lower, upper []byte) (engine.Iterator, error) {
	it, err := l.Reader.NewIter(lower, upper)
	return landingIterator{it, l.count}, err
}

type landingIterator struct {
	engine.Iterator
	count *int
}

func (it landingIterator) SeekGE(key []byte) bool { return it.landed(it.Iterator.SeekGE(key)) }
func (it landingIterator) Next() bool             { return it.landed(it.Iterator.Next()) }

func (it landingIterator) landed(ok bool) bool {
	if ok && it.Key()[0] == byte(keyspace.SpaceVersion) {
		*it.count++
	}
	return ok
}

// rangeCounter counts the range tombstones of a batch.
type rangeCounter struct {
	engine.Batch
	ranges *int
}

func (b rangeCounter) DeleteRange(start, end []byte) error {
	*b.ranges++
	return b.Batch.DeleteRange(start, end)
}

func TestSweepWritesFewRangeTombstones(t *testing.T) {
	g := newGarden(t, 1, memory.New())
	floor := g.putInTurns(2*uncoveredMax+1000, 1)
	g.sweepInSteps(g.engine, SweepPart{Floor: floor, WorkMax: 64, WindowBytes: 16 << 10})
	if g.ranges != 2 {
		t.Errorf("%d range tombstones, want 2", g.ranges)
	}
}

func TestSweepDeletesALongWindowAtOnce(t *testing.T) {
	const keys, versions = 100, 10
	g := newGarden(t, 1, memory.New())
	floor := g.putInTurns(keys, versions)
	part := SweepPart{Floor: floor, WorkMax: 64, WindowBytes: 1 << 20, LongWindow: keys * versions}
	for done := false; !done; {
		if n := g.historyLength(); n != keys*versions {
			t.Fatalf("%d entries before the last step", n)
		}
		done = g.step(g.engine, part).Done
	}
	if n := g.historyLength(); n != 1 || g.ranges != 1 {
		t.Errorf("%d entries are left after %d range tombstones", n, g.ranges)
	}
}

func (g *sweptShard) historyLength() (n int) {
	for _, err := range historyEntries(g.engine, testShard, 0, 0) {
		g.must(err)
		n++
	}
	return n
}

// TestSweepLooksUpAKeyTwice, however many steps it takes: after a restart, the engine may have to
// pass all of its deleted versions for that.
func TestSweepLooksUpAKeyTwice(t *testing.T) {
	g := newGarden(t, 1, memory.New())
	r, floor := landings{g.engine, new(int)}, g.putInTurns(1, 1000)
	g.sweepInSteps(r, SweepPart{Floor: floor, Since: 1, WorkMax: 64, WindowBytes: 1 << 20})
	if *r.count != 2 {
		t.Errorf("the sweep came to %d versions", *r.count)
	}
}

// TestSweepCoversTheEntriesOfOneKeyAsItGoes: after a restart nobody has to step over all of them.
func TestSweepCoversTheEntriesOfOneKeyAsItGoes(t *testing.T) {
	g := newGarden(t, 1, memory.New())
	floor := g.putInTurns(1, 2*uncoveredMax+1000)
	g.sweepInSteps(g.engine, SweepPart{Floor: floor, WorkMax: 64, WindowBytes: 1 << 20})
	if g.ranges != 2 {
		t.Errorf("%d range tombstones, want 2", g.ranges)
	}
}

// TestSweepReadsFewEntriesOfALongKey, in a step and in a window, although they take no memory.
func TestSweepReadsFewEntriesOfALongKey(t *testing.T) {
	const keyBytes = 64 << 10
	g, key := newGarden(t, 1, memory.New()), make([]byte, keyBytes)
	b := g.engine.NewBatch()
	part := SweepPart{Floor: windowStoredMax/keyBytes + 10, WorkMax: 64, WindowBytes: 1 << 20}
	for rev := range part.Floor {
		g.must(b.Set(keyspace.HistoryKey(nil, testShard, rev+1, 0), key))
	}
	g.must(b.Commit())
	if g.step(g.engine, part); g.sweeper.window.entries != 2 {
		t.Errorf("a step has read %d entries", g.sweeper.window.entries)
	}
	for !g.sweeper.full {
		g.step(g.engine, part)
	}
	if g.sweeper.last {
		t.Errorf("the window has all %d entries", g.sweeper.window.entries)
	}
}

// TestSweepOfLongKeysMakesNoMoreProgress: a replica would take it for keeping up with the writes.
func TestSweepOfLongKeysMakesNoMoreProgress(t *testing.T) {
	const entries = 800
	g := newGarden(t, 1, memory.New())
	b := g.engine.NewBatch()
	for rev := range kv.Revision(entries) {
		g.must(b.Set(keyspace.HistoryKey(nil, testShard, rev+1, 0), make([]byte, 8*cost.KeyBytes)))
	}
	g.must(b.Commit())
	all := g.sweepInSteps(g.engine, SweepPart{Floor: entries, WorkMax: 64, WindowBytes: 1 << 20})
	if all.Progress < entries || all.Progress > entries+entries/cost.Seek {
		t.Errorf("%+v", all)
	}
}

// TestSweepCountsWhatWasDeleted: deleted values count with their size, also if the
// deletion's entry is in another step.
func TestSweepCountsWhatWasDeleted(t *testing.T) {
	const keys, valueBytes = 50, 1000
	g := newGarden(t, 1, memory.New())
	apply := func(rev kv.Revision, w Write) {
		b := g.engine.NewBatch()
		g.must(Apply(b, nil, testShard, rev, []Write{w}))
		g.must(b.Commit())
	}
	for i := range keys {
		rev, key := kv.Revision(2+i), []byte{'k', byte(i)}
		apply(rev, Write{Key: key, Create: rev, Version: 1, Value: make([]byte, valueBytes)})
		apply(rev+keys, Write{Key: key, Tombstone: true})
	}
	all := g.sweepInSteps(g.engine, SweepPart{Floor: 2 + 2*keys, WorkMax: 30})
	bytes, versions := all.VersionBytes, all.Versions
	if versions != 2*keys || bytes < keys*valueBytes || bytes > 2*keys*valueBytes {
		t.Errorf("%d versions with %d bytes", versions, bytes)
	}
}

// forwardOnly has iterators that can't step back.
type forwardOnly struct{ engine.Reader }

func (f forwardOnly) NewIter(lower, upper []byte) (engine.Iterator, error) {
	it, err := f.Reader.NewIter(lower, upper)
	return forwardIterator{it}, err
}

type forwardIterator struct{ engine.Iterator }

// Prev after Next takes Pebble as long as a large batch in memory has keys: see typicalSize.
func (forwardIterator) Prev() bool { panic("the sweep steps back") }
