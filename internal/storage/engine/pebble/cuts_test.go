package pebble

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/testing/suite"
)

// history is so many versions of each of so many keys. Their values hardly differ, and are
// eight times what a table may have.
type history struct{ keys, versions, prefixBytes int }

const historyValueBytes = 512

var histories = []history{{keys: 1024, versions: 32}, {keys: 1, versions: 32 << 10}}

func (h history) String() string { return fmt.Sprintf("%d keys", h.keys) }

func (h history) pair(key, version int) (_, value []byte) {
	k := append(fmt.Appendf([]byte{versionSpace}, "%0*d", h.prefixBytes+9, key), terminator...)
	value = fmt.Appendf(nil, "%-*s", historyValueBytes, fmt.Sprint(key, version))
	return binary.BigEndian.AppendUint64(k, ^uint64(version)), value
}

// put writes the versions in the order of time.
func (h history) put(t *testing.T, e *Engine) {
	b := e.NewBatch()
	for i := range h.keys * h.versions {
		noError(t, b.Set(h.pair(i%h.keys, i/h.keys)))
		if i%64 == 63 {
			noError(t, b.Commit())
			b = e.NewBatch()
		}
	}
	noError(t, b.Close())
}

func (h history) ingest(t *testing.T, e *Engine) {
	in, err := e.NewIngest([]engine.Span{{Start: []byte{versionSpace}, End: []byte{historySpace}}})
	noError(t, err)
	for i := range h.keys * h.versions {
		noError(t, in.Add(h.pair(i/h.versions, h.versions-1-i%h.versions)))
	}
	noError(t, in.Commit())
}

func (h history) verify(t *testing.T, e *Engine) {
	t.Helper()
	it, err := e.NewIter(nil, nil)
	noError(t, err)
	count := 0
	for ok := it.First(); ok; ok = it.Next() {
		key, value := h.pair(count/h.versions, h.versions-1-count%h.versions)
		if !bytes.Equal(it.Key(), key) || !bytes.Equal(it.Value(), value) {
			t.Fatalf("pair %d has the key %x, want %x, or another value", count, it.Key(), key)
		}
		count++
	}
	noError(t, it.Close())
	if count != h.keys*h.versions {
		t.Errorf("there are %d versions", count)
	}
}

// rewrite puts the first and the last version again, and compacts them into the other tables.
func (h history) rewrite(t *testing.T, e *Engine) {
	b := e.NewBatch()
	noError(t, b.Set(h.pair(0, h.versions-1)))
	noError(t, b.Set(h.pair(h.keys-1, 0)))
	noError(t, b.Commit())
	compactAll(t, e)
}

func compactAll(t *testing.T, e *Engine) {
	noError(t, e.Flush())
	noError(t, e.db.Compact(t.Context(), engine.Everything.Start, engine.Everything.End, false))
}

func openForCuts(t *testing.T) *Engine {
	e := mustOpen(t, Options{FS: vfs.NewMem(), MemtableBytes: 1 << 20})
	t.Cleanup(func() { noError(t, e.Close()) })
	e.events.sizing.noteInput(1 << 40) // as in a large store
	return e
}

func TestOnlyALargeStoreWritesValueBlocks(t *testing.T) {
	for storeBytes, want := range map[uint64]bool{0: false, 1 << 40: true} {
		e, h := openForCuts(t), history{keys: 64, versions: 16}
		e.events.sizing.inputBytes.Store(storeBytes)
		h.put(t, e)
		h.rewrite(t, e)
		if sizes := wantBound(t, e, historyValueBytes); (slices.Max(sizes) > 0) != want {
			t.Errorf("a store of %d bytes has value blocks of %d bytes", storeBytes, sizes)
		}
		h.verify(t, e)
	}
}

// wantBound checks that no table has much more than the bound in value blocks, if all values have
// so many bytes. It returns how much each has.
func wantBound(t *testing.T, e *Engine, valueBytes int) (sizes []uint64) {
	t.Helper()
	levels, err := e.db.SSTables(pebble.WithProperties())
	noError(t, err)
	for _, table := range slices.Concat(levels...) {
		sizes = append(sizes, table.Properties.NumValuesInValueBlocks*uint64(valueBytes))
	}
	if bound := e.events.sizing.tableValueBytes(); slices.Max(sizes) > bound+bound/4 {
		t.Errorf("tables have value blocks of %d bytes, want up to about %d", sizes, bound)
	}
	return sizes
}

// wantCut checks that tables keep the bound by cuts, and are not much smaller.
func wantCut(t *testing.T, e *Engine) {
	t.Helper()
	sizes := wantBound(t, e, historyValueBytes)
	if slices.Max(sizes) < e.events.sizing.tableValueBytes()/2 || len(sizes) > 16 {
		t.Errorf("tables have value blocks of only %d bytes", sizes)
	}
}

func TestCompactionsCutTablesOfManyVersions(t *testing.T) {
	suite.SkipUnlessLong(t)
	for _, h := range histories {
		t.Run(h.String(), func(t *testing.T) {
			e := openForCuts(t)
			h.put(t, e)
			h.rewrite(t, e)
			wantCut(t, e)
			h.verify(t, e)
		})
	}
}

func TestIngestsCutTablesOfManyVersions(t *testing.T) {
	suite.SkipIfQuick(t)
	for _, h := range histories {
		t.Run(h.String(), func(t *testing.T) {
			e := openForCuts(t)
			h.ingest(t, e)
			wantCut(t, e)
			h.verify(t, e)
		})
	}
}

func TestLargeTableWithoutSamplesLosesValueBlocksForOneCompaction(t *testing.T) {
	suite.SkipIfQuick(t)
	h, e := histories[0], openForCuts(t)
	memtable := e.events.sizing.memtableBytes
	e.options.BlockPropertyCollectors, e.events.sizing.memtableBytes = nil, math.MaxInt32
	h.ingest(t, e) // as an earlier version does
	e.events.sizing.memtableBytes = memtable

	h.rewrite(t, e)
	if sizes := wantBound(t, e, historyValueBytes); slices.Max(sizes) > 0 {
		t.Errorf("tables have value blocks of %d bytes, want none", sizes)
	}
	h.rewrite(t, e)
	wantCut(t, e)
	h.verify(t, e)
}

// TestFlushOfManyMemtablesKeepsTheBound has one huge batch in their place.
func TestFlushOfManyMemtablesKeepsTheBound(t *testing.T) {
	h, e := histories[0], openForCuts(t)
	b := e.NewBatch()
	for i := range h.keys * h.versions {
		noError(t, b.Set(h.pair(i%h.keys, i/h.keys)))
	}
	noError(t, b.Commit())
	noError(t, e.Flush())
	wantBound(t, e, historyValueBytes)
}

// TestLongValuesOfAnIngestAreCut: they stay in their tables, beside references to blob files.
func TestLongValuesOfAnIngestAreCut(t *testing.T) {
	const keys, versions = 16, 32
	e, value := openForCuts(t), make([]byte, 32<<10)
	in, err := e.NewIngest([]engine.Span{{Start: []byte{versionSpace}, End: []byte{historySpace}}})
	noError(t, err)
	for i := range keys * versions {
		key, _ := history{}.pair(i/versions, versions-1-i%versions)
		noError(t, in.Add(key, value))
	}
	noError(t, in.Commit())
	for round := range 3 {
		b := e.NewBatch()
		for i := range keys {
			key, _ := history{}.pair(i, versions+round)
			noError(t, b.Set(key, value))
		}
		noError(t, b.Commit())
		compactAll(t, e)
		wantBound(t, e, len(value))
	}
}

func TestKeysThatDifferOnlyAfterTheirSamplesKeepTheBound(t *testing.T) {
	e, h := openForCuts(t), history{keys: 64, versions: 256, prefixBytes: sampleBytesMax}
	h.put(t, e)
	h.rewrite(t, e)
	wantBound(t, e, historyValueBytes)
}

func TestOnlyOneJobPassesForASmallFlush(t *testing.T) {
	var b borders
	policy := spanPolicy(&b, openForCuts(t).events.cuts)
	for _, c := range []struct {
		start                byte
		flushBegins, isFlush bool
	}{{2, true, true}, {2, false, false}, {versionSpace, true, false}, {2, false, false}} {
		if c.flushBegins {
			b.flushBegins()
		}
		got, end, err := policy([]byte{c.start})
		noError(t, err)
		if (end == nil) != c.isFlush || got.DisableValueSeparationBySuffix != c.isFlush {
			t.Errorf("%+v: %+v up to %x", c, got, end)
		}
	}
}

func TestValuesInBlobFilesNeedNoCuts(t *testing.T) {
	e := openForCuts(t)
	for version := range 256 {
		key, _ := history{}.pair(0, version)
		b := e.NewBatch()
		noError(t, b.Set(key, make([]byte, 64<<10)))
		noError(t, b.Commit())
	}
	compactAll(t, e)
	levels, err := e.db.SSTables()
	noError(t, err)
	var input pebble.LevelInfo
	for _, table := range slices.Concat(levels...) {
		input.Tables = append(input.Tables, table.TableInfo)
	}
	if plan := e.events.cuts.plan([]pebble.LevelInfo{input}); plan.unknown || len(plan.keys) > 0 {
		t.Errorf("%d cuts, unknown: %v", len(plan.keys), plan.unknown)
	}
}

func TestUnreadableSamplesCostValueBlocksUntilTheJobEnds(t *testing.T) {
	c, start := openForCuts(t).events.cuts, []byte{versionSpace}
	key := pebble.MakeInternalKey(start, 1, pebble.InternalKeyKindSet)
	missing := pebble.TableInfo{FileNum: 999, Smallest: key, Largest: key}
	c.compactionBegins(pebble.CompactionInfo{
		JobID: 999, Input: []pebble.LevelInfo{{Tables: []pebble.TableInfo{missing}}},
	})
	_, during := c.next(start)
	c.jobEnds(999)
	if _, after := c.next(start); during || !after {
		t.Errorf("value blocks during the job: %v, after it: %v", during, after)
	}
}

func TestDivideMakesEqualParts(t *testing.T) {
	for samples, want := range map[int]string{0: "", 9: "", 11: "g", 24: "j r"} {
		var list []sample
		for i := range samples {
			list = append(list, sample{[]byte{byte('a' + i)}, 10})
		}
		slices.Reverse(list)
		plan := divide(list, 100)
		if got := string(bytes.Join(plan.keys, []byte(" "))); got != want || plan.unknown {
			t.Errorf("%d samples: cuts %q, unknown %v; want %q", samples, got, plan.unknown, want)
		}
	}
}

func TestSamplesOfLongKeysAreWellFormed(t *testing.T) {
	for length := sampleBytesMax - 12; length <= sampleBytesMax; length++ {
		key := append([]byte("\x04"+strings.Repeat("k", length)), terminator...)
		s := newSampler()
		key = binary.BigEndian.AppendUint64(key, math.MaxUint64)
		noError(t, s.AddPointKey(pebble.MakeInternalKey(key, 1, pebble.InternalKeyKindSet), nil))
		property, err := s.FinishTable([]byte{0})
		noError(t, err)
		keys := decodeSamples(property)
		if len(keys) != 1 || !wellFormed(keys[0]) || bytes.Compare(keys[0], key) > 0 {
			t.Errorf("a key of %d bytes has the samples %x", len(key), keys)
		}
	}
}

func FuzzDecodeSamples(f *testing.F) {
	f.Add([]byte("\x00\x04\x04a\x00\x01\x05\x04b\x00\x01\xff\x09"))
	f.Fuzz(func(t *testing.T, property []byte) {
		for _, key := range decodeSamples(property) {
			if !wellFormed(key) {
				t.Errorf("key %x is malformed", key)
			}
		}
	})
}
