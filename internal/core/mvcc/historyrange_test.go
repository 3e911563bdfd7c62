package mvcc

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/cost"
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
		*HistoryIter
		want string
	}{
		{historyIter(0, 20, all, 100, 1000), "3a 3b 5c 6d 6e 9f up to r20"},
		{historyIter(3, 8, all, 100, 1000), "5c 6d 6e up to r8"},
		{historyIter(3, 6, all, 100, 1000), "5c 6d 6e up to r6"},
		{historyIter(9, 9, all, 100, 1000), "up to r9"},
		{historyIter(0, 20, all, 1, 1000), "3a 3b up to r3"},
		{historyIter(3, 20, all, 2, 1000), "5c 6d 6e up to r6"},
		{historyIter(0, 20, all, 100, 30), "3a 3b 5c up to r5"},
		{historyIter(0, 20, all, 0, 0), "3a 3b up to r3"},
		{historyIter(0, 20, kv.PointRange([]byte("f")), 2, 1000), "9f up to r20"},
		{historyIter(3, 20, kv.PointRange([]byte("f")), 100, 1), "9f up to r20"},
	} {
		list, err := nextEvents(e, test.HistoryIter)
		if err != nil {
			t.Fatal(err)
		}
		var b strings.Builder
		for _, event := range list {
			fmt.Fprintf(&b, "%d%s ", event.Revision, event.KV.Key)
		}
		if got := fmt.Sprintf("%sup to %v", b.String(), test.After); got != test.want {
			t.Errorf("%+v: %s, want %s", test.HistoryIter, got, test.want)
		}
	}
	b := e.NewBatch()
	gone := keyspace.VersionKey(nil, []byte("c"), 5)
	if err := errors.Join(b.Delete(gone), b.Commit()); err != nil {
		t.Fatal(err)
	}
	whole := historyIter(0, 20, all, 100, 1000)
	if _, err := nextEvents(e, whole); !errors.Is(err, kv.ErrCorrupt) {
		t.Errorf("an entry without a version: %v", err)
	}
}

func historyIter(after, upTo kv.Revision, keys kv.Range, entriesMax, bytesMax int) *HistoryIter {
	return &HistoryIter{
		Shard: 1, After: after, UpTo: upTo, Keys: kv.RangeSet{keys},
		EntriesMax: entriesMax, BytesMax: bytesMax, Backoff: new(SeekBackoff),
	}
}

func nextEvents(r engine.Reader, it *HistoryIter) (list []Event, err error) {
	err = it.Next(r, func(e Event) (int, error) {
		list = append(list, e)
		return len(e.KV.Key) + len(e.KV.Value), nil
	})
	return list, err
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
		s := historyIter(0, 9, kv.Range{}, most, 1000)
		s.Inside = true
		var got strings.Builder
		for s.After < s.UpTo {
			events, err := nextEvents(e, s)
			if err != nil {
				t.Fatal(err)
			}
			var keys []string
			for i := range events {
				keys = append(keys, string(events[i].KV.Key))
			}
			fmt.Fprintf(&got, "%s|%d ", strings.Join(keys, " "), int64(s.After))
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
	read := func(source kv.ShardID, unmoved []byte) {
		t.Helper()
		s := historyIter(0, 8, kv.Range{}, 100, 1000)
		s.Source, s.Unmoved = source, unmoved
		list, err := nextEvents(e, s)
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
		t.Errorf("the source has %v", event)
	}
}

// applyWithIndexes is Apply for a shard's part of a transaction.
func applyWithIndexes(b engine.Batch, shard kv.ShardID, rev kv.Revision, part Part) error {
	if err := ApplyVersions(b, nil, shard, rev, part); err != nil {
		return err
	}
	return IndexPart(b, shard, rev, part, kv.Range{})
}

// Whatever its keys and limits are, an iterator reads each of their writes once, in order.
func TestHistoryIterAgainstHistory(t *testing.T) {
	rng, e := rand.New(rand.NewPCG(1, 1)), memory.New()
	key := func(i int) []byte { return fmt.Appendf(nil, "%02d", i) }
	b := e.NewBatch()
	for rev := kv.Revision(2); rev < 200; rev += kv.Revision(1 + rng.IntN(3)) {
		var writes []Write
		for _, i := range rng.Perm(40)[:1<<rng.IntN(5)] {
			writes = append(writes, Write{Key: key(i), Tombstone: true})
		}
		if err := Apply(b, nil, 1, rev, writes); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	for range 500 {
		after, upTo := kv.Revision(rng.IntN(100)), kv.Revision(100+rng.IntN(120))
		it := historyIter(after, upTo, kv.Range{}, 1<<rng.IntN(7), rng.IntN(40))
		var ranges []kv.Range
		for _, i := range rng.Perm(45)[:1+rng.IntN(3)] {
			ranges = append(ranges, kv.Range{Start: key(i), End: key(i + 1 + rng.IntN(5))})
		}
		it.Keys, it.Inside = kv.JoinRanges(ranges), rng.IntN(2) == 0
		var got, want []Event
		for event := range History(e, 1, after+1, upTo+1) {
			if it.Keys.Contains(event.KV.Key) {
				want = append(want, event)
			}
		}
		for it.After < upTo {
			*it.Backoff *= SeekBackoff(rng.IntN(2))
			list, err := nextEvents(e, it)
			if err != nil || !it.Inside && it.From != (Place{}) {
				t.Fatalf("%+v: %v", it, err)
			}
			got = append(got, list...)
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v from %v:\n%v, want\n%v", it, after, got, want)
		}
	}
}

// pricedReader adds up the cost of the moves of its iterators.
type pricedReader struct {
	engine.Reader
	spent *int
}

type pricedIter struct {
	engine.Iterator
	spent *int
}

func (r pricedReader) NewIter(lower, upper []byte) (engine.Iterator, error) {
	it, err := r.Reader.NewIter(lower, upper)
	return pricedIter{it, r.spent}, err
}

func (it pricedIter) pay(price int) engine.Iterator {
	*it.spent += price
	return it.Iterator
}

func (it pricedIter) First() bool                  { return it.pay(cost.Seek).First() }
func (it pricedIter) SeekLT(key []byte) bool       { return it.pay(cost.Seek).SeekLT(key) }
func (it pricedIter) Next() bool                   { return it.pay(1).Next() }
func (it pricedIter) NextUserKey(past []byte) bool { return it.pay(1).NextUserKey(past) }

// Few keys cost far less than a scan of the history, and many keys little more.
func TestHistoryIterSeeksWhereItPays(t *testing.T) {
	const entries = 50_000
	e := memory.New()
	b := e.NewBatch()
	for i := range entries {
		key := fmt.Append(nil, "other", i%100)
		switch {
		case i%500 == 0:
			key = []byte("one")
		case i%100 == 2:
			key = fmt.Append(nil, "some", i)
		case i%100 == 1 || i < 10_000:
			key = fmt.Append(nil, "many", i)
		}
		err := Apply(b, nil, 1, kv.Revision(2+i), []Write{{Key: key, Tombstone: true}})
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	for prefix, costMax := range map[string]int{
		"none": 1100, "one": 3300, "some": entries / 3,
		"many": entries * 12 / 10, "other": entries * 105 / 100,
	} {
		it, spent := historyIter(1, 1+entries, kv.PrefixRange([]byte(prefix)), 1000, 1<<20), 0
		for it.After < it.UpTo {
			if _, err := nextEvents(pricedReader{e, &spent}, it); err != nil {
				t.Fatal(err)
			}
		}
		if spent > costMax {
			t.Errorf("%s costs %d, want at most %d", prefix, spent, costMax)
		}
	}
}

// Where most revisions have an event, seeking skips nothing, however few of their entries match.
func TestHistoryIterScansLongTransactions(t *testing.T) {
	const revisions, each = 200, 100
	e := memory.New()
	b := e.NewBatch()
	for rev := range revisions {
		writes := make([]Write, each)
		for i := range writes {
			writes[i] = Write{Key: fmt.Appendf(nil, "%02d/%d", i, rev), Tombstone: true}
		}
		if err := Apply(b, nil, 1, kv.Revision(2+rev), writes); err != nil {
			t.Fatal(err)
		}
	}
	if err := b.Commit(); err != nil {
		t.Fatal(err)
	}
	it, spent := historyIter(1, 1+revisions, kv.PrefixRange([]byte("07/")), 1000, 1<<20), 0
	for it.After < it.UpTo {
		if _, err := nextEvents(pricedReader{e, &spent}, it); err != nil {
			t.Fatal(err)
		}
	}
	if most := revisions * each * 105 / 100; spent > most {
		t.Errorf("it costs %d, want at most %d", spent, most)
	}
}
