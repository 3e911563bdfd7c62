package mvcc

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// A result ends with a whole revision, at its limits or at the end of the range.
func TestReadHistory(t *testing.T) {
	e := memory.New()
	write := func(rev kv.Revision, keys string) {
		var list []Write
		for _, k := range keys {
			list = append(list, Write{
				Key: []byte(string(k)), Value: []byte("0123456789"), Create: rev, Version: 1,
			})
		}
		b := e.NewBatch()
		if err := errors.Join(Apply(b, nil, 1, rev, list), b.Commit()); err != nil {
			t.Fatal(err)
		}
	}
	write(3, "ab")
	write(5, "c")
	write(6, "de")
	write(9, "f")
	all := kv.Range{}
	for _, test := range []struct {
		HistoryRange
		want string
	}{
		{historyRange(0, 20, all, 100, 1000), "3a 3b 5c 6d 6e 9f up to r20"},
		{historyRange(3, 8, all, 100, 1000), "5c 6d 6e up to r8"},
		{historyRange(3, 6, all, 100, 1000), "5c 6d 6e up to r6"},
		{historyRange(9, 9, all, 100, 1000), "up to r9"},
		{historyRange(0, 20, all, 1, 1000), "3a 3b up to r3"},
		{historyRange(3, 20, all, 2, 1000), "5c 6d 6e up to r6"},
		{historyRange(0, 20, all, 100, 30), "3a 3b 5c up to r5"},
		{historyRange(0, 20, all, 0, 0), "3a 3b up to r3"},
		{historyRange(0, 20, kv.PointRange([]byte("f")), 2, 1000), "up to r3"},
		{historyRange(3, 20, kv.PointRange([]byte("f")), 100, 1), "9f up to r20"},
	} {
		list, upTo, _, err := ReadHistory(e, 1, test.HistoryRange)
		if err != nil {
			t.Fatal(err)
		}
		var b strings.Builder
		for _, event := range list {
			fmt.Fprintf(&b, "%d%s ", event.Revision, event.KV.Key)
		}
		if got := fmt.Sprintf("%sup to %v", b.String(), upTo); got != test.want {
			t.Errorf("%+v: %s, want %s", test.HistoryRange, got, test.want)
		}
	}
	b := e.NewBatch()
	gone := keyspace.VersionKey(nil, []byte("c"), 5)
	if err := errors.Join(b.Delete(gone), b.Commit()); err != nil {
		t.Fatal(err)
	}
	whole := HistoryRange{UpTo: 20, EntriesMax: 100, BytesMax: 1000}
	if _, _, _, err := ReadHistory(e, 1, whole); !errors.Is(err, kv.ErrCorrupt) {
		t.Errorf("an entry without a version: %v", err)
	}
}

func historyRange(after, upTo kv.Revision, keys kv.Range, entriesMax, bytesMax int) HistoryRange {
	return HistoryRange{
		After: after, UpTo: upTo, Keys: keys, EntriesMax: entriesMax, BytesMax: bytesMax,
	}
}

// A revision that is larger than the limits is read in parts, each event once.
func TestReadHistoryInside(t *testing.T) {
	e := memory.New()
	for rev, keys := range []string{3: "a", 5: "bcdefgh", 6: "i", 7: "jk"} {
		b, list := e.NewBatch(), []Write(nil)
		for _, k := range keys {
			list = append(list, Write{Key: []byte(string(k)), Create: kv.Revision(rev), Version: 1})
		}
		if len(list) == 0 {
			continue
		}
		if err := errors.Join(Apply(b, nil, 1, kv.Revision(rev), list), b.Commit()); err != nil {
			t.Fatal(err)
		}
	}
	for most, want := range map[int]string{
		2: "a b|3 c d|3 e f|3 g h|5 i j|6 k|9 ", 3: "a b c|3 d e f|3 g h i|6 j k|9 ",
		100: "a b c d e f g h i j k|9 ",
	} {
		s := historyRange(0, 9, kv.Range{}, most, 1000)
		s.Inside = true
		var got strings.Builder
		for s.After < s.UpTo {
			events, upTo, next, err := ReadHistory(e, 1, s)
			if err != nil {
				t.Fatal(err)
			}
			var keys []string
			for i := range events {
				keys = append(keys, string(events[i].KV.Key))
			}
			fmt.Fprintf(&got, "%s|%d ", strings.Join(keys, " "), int64(upTo))
			s.After, s.From = upTo, next
		}
		if got.String() != want {
			t.Errorf("%d entries: %s, want %s", most, got.String(), want)
		}
	}
}

// mergedHistory has the keys a and b in shard 1, and x and y in shard 2.
func mergedHistory(t *testing.T) engine.Engine {
	e := memory.New()
	b := e.NewBatch()
	for _, w := range []struct {
		rev kv.Revision
		sub uint32
		key string
	}{{2, 0, "x"}, {3, 0, "a"}, {5, 0, "y"}, {5, 1, "b"}, {5, 2, "x"}, {7, 0, "a"}, {9, 0, "a"}} {
		shard := kv.ShardID(1 + w.key[0]/'x')
		part := Part{Writes: []Write{{Key: []byte(w.key), Tombstone: true}}, Subs: []uint32{w.sub}}
		if err := applyWithIndexes(b, shard, w.rev, part); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	return e
}

// Moving begins anew after a restart, and finds entries under both names.
func TestReadHistoryWhileItIsMoved(t *testing.T) {
	e, h := mergedHistory(t), Inherit{From: 2, To: 1}
	read := func(giver kv.ShardID, unmoved []byte) {
		t.Helper()
		s := historyRange(0, 8, kv.Range{}, 100, 1000)
		s.Giver, s.Unmoved = giver, unmoved
		list, _, _, err := ReadHistory(e, 1, s)
		var got []string
		for _, event := range list {
			got = append(got, fmt.Sprintf("%d%s", event.Revision, event.KV.Key))
		}
		if want := "[2x 3a 5y 5b 5x 7a]"; err != nil || fmt.Sprint(got) != want {
			t.Errorf("from %x: %v, %v; want %s", unmoved, got, err, want)
		}
	}
	for at, first := []byte(nil), true; first || at != nil; first = false {
		read(2, at)
		read(2, nil)
		b := e.NewBatch()
		next, err := h.MoveHistory(e, b, at, 1)
		if at, err = next, errors.Join(err, b.Commit()); err != nil {
			t.Fatal(err)
		}
	}
	read(0, nil)
	for event := range History(e, 2, 0, 0) {
		t.Errorf("the giver has %v", event)
	}
}

func TestNextWrite(t *testing.T) {
	e, a := mergedHistory(t), kv.PointRange([]byte("a"))
	for _, c := range []struct {
		keys        kv.Range
		keysMax     int
		after, want kv.Revision
	}{
		{a, 1, 0, 3},
		{a, 1, 3, 7},
		{a, 1, 8, 9},
		{a, 1, 9, kv.RevisionMax},
		{kv.PointRange([]byte("c")), 1, 0, kv.RevisionMax},
		{kv.Range{}, 4, 0, 2},
		{kv.Range{}, 4, 3, 5},
		{kv.Range{}, 3, 3, 0},
	} {
		if got, err := NextWrite(e, c.keys, c.after, c.keysMax); got != c.want || err != nil {
			t.Errorf("%+v: %v, %v", c, got, err)
		}
	}
}

// applyWithIndexes is Apply for a shard's part of a transaction.
func applyWithIndexes(b engine.Batch, shard kv.ShardID, rev kv.Revision, part Part) error {
	if err := ApplyVersions(b, nil, shard, rev, part); err != nil {
		return err
	}
	return IndexPart(b, shard, rev, part, kv.Range{})
}

// Whatever the limits are, parts that are narrowed have the events of those that are not.
func TestNarrowedHistoryHasAllEvents(t *testing.T) {
	e := mergedHistory(t)
	read := func(s HistoryRange, revisionsMax int) (got []string) {
		for s.After < s.UpTo {
			part := s
			if revisionsMax > 0 {
				if ok, err := part.Narrow(e, 100, revisionsMax); !ok || err != nil {
					t.Fatalf("%+v: %v, %v", s, ok, err)
				}
			}
			events, upTo, next, err := ReadHistory(e, 1, part)
			if err != nil || len(got) > 10 {
				t.Fatalf("%+v: %v after %v", s, err, got)
			}
			for _, event := range events {
				got = append(got, fmt.Sprintf("%d.%d%s", event.Revision, event.Sub, event.KV.Key))
			}
			s.After, s.From = upTo, next
		}
		return got
	}
	for _, keys := range []kv.Range{
		{}, {End: []byte("b")}, {Start: []byte("x")}, {End: []byte("0")},
	} {
		for i := range 9 * 3 * 2 {
			s := historyRange(kv.Revision(i%9), 8, keys, 1+i/9%3, 1000)
			s.Giver, s.Inside = 2, true
			if got, want := read(s, 1+i/27), read(s, 0); !slices.Equal(got, want) {
				t.Errorf("%+v: %v, want %v", s, got, want)
			}
		}
	}
	all := historyRange(0, 8, kv.Range{}, 100, 1000)
	if ok, err := all.Narrow(e, 6, 100); ok || err != nil {
		t.Errorf("seven versions in six steps: %v, %v", ok, err)
	}
}
