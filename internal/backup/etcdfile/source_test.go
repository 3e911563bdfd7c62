package etcdfile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/auth"
	"github.com/miruvor/miruvor/internal/backup"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/kvfake"
	"github.com/miruvor/miruvor/internal/versions"
)

// This is the suite of versions.Source. It stands here, where all kinds of sources can be imported.

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// The store of the suite is compacted at floor, and has changes up to newest.
const floor, newest kv.Revision = 22, 42

// eventful returns a store whose keys fill several pages and blocks. Each revision puts two keys,
// the later one first, and some delete a third.
func eventful(t *testing.T) *kvfake.Store {
	store := kvfake.New()
	for _, id := range []kv.LeaseID{7, -1, 9} {
		must(store.LeaseGrant(t.Context(), kv.LeaseGrantRequest{ID: id, TTL: 600}))
	}
	key := func(i int) []byte { return fmt.Appendf(nil, "k%d", i%60) }
	for i := range int(newest - kv.FirstRevision) {
		value := bytes.Repeat([]byte{byte(i)}, i%4*20_000)
		must(store.Txn(t.Context(), kv.TxnRequest{Success: []kv.Op{
			{Put: &kv.PutRequest{Key: key(2*i + 1), Value: value}},
			{Put: &kv.PutRequest{Key: key(2 * i), Lease: kv.LeaseID(i % 2 * 7)}},
			{Delete: &kv.DeleteRequest{Range: kv.PointRange(key(2*i + 51))}},
		}[:2+i%3/2]}))
	}
	must(store.Compact(t.Context(), floor))
	return store
}

// smallPages makes a store's source read many pages.
var smallPages = versions.Options{Request: kv.RangeRequest{BytesMax: 50_000}}

func load(in Input) versions.Source {
	in.Tenant = func(*auth.Tables) (string, error) { return auth.DefaultTenant, nil }
	return must(Load(in))
}

// sources make each kind of source from a store. A source's history begins at its floor.
var sources = []struct {
	name   string
	floor  kv.Revision
	isFile bool
	of     func(t *testing.T, s *kvfake.Store) versions.Source
}{
	{"store", newest + 1, false, func(t *testing.T, s *kvfake.Store) versions.Source {
		return must(versions.Open(t.Context(), s, smallPages))
	}},
	{"history", floor, false, func(t *testing.T, s *kvfake.Store) versions.Source {
		return must(versions.OpenHistory(t.Context(), s, smallPages, 0))
	}},
	{"two floors", floor, false, func(t *testing.T, s *kvfake.Store) versions.Source {
		return must(versions.OpenHistory(t.Context(), twoFloors{s}, smallPages, 0))
	}},
	{"table", newest + 1, true, func(t *testing.T, s *kvfake.Store) versions.Source {
		from := must(versions.Open(t.Context(), s, smallPages))
		return must(versions.Save(t.Context(), from, versions.Temp{}))
	}},
	{"backup", newest + 1, true, func(t *testing.T, s *kvfake.Store) versions.Source {
		var file bytes.Buffer
		must(backup.Write(t.Context(), s, &file, backup.Options{}))
		return load(Input{Stream: &file})
	}},
	{"snapshot", floor, true, func(t *testing.T, s *kvfake.Store) versions.Source {
		file := written(t, s, &auth.Tables{})
		must(file.Seek(0, io.SeekStart))
		return load(Input{Stream: file, File: file})
	}},
	{"upload of two floors", floor, true, func(t *testing.T, s *kvfake.Store) versions.Source {
		file := written(t, twoFloors{s}, &auth.Tables{})
		must(file.Seek(0, io.SeekStart))
		return load(Input{Stream: file})
	}},
}

// describe returns a line that is equal for equal versions.
func describe(k *kv.KeyValue) string {
	return fmt.Sprintf("%d %s created %d, version %d, lease %d, value %d %x", k.ModRevision, k.Key,
		k.CreateRevision, k.Version, k.Lease, len(k.Value), crc32.ChecksumIEEE(k.Value))
}

func describeAll(keys []kv.KeyValue) (lines []string) {
	for i := range keys {
		lines = append(lines, describe(&keys[i]))
	}
	return lines
}

// keysOf keeps the pages until the end, as a visitor may.
func keysOf(t *testing.T, src versions.Source, keys kv.Range) (lines []string, _ error) {
	var all []kv.KeyValue
	err := src.Keys(t.Context(), keys, func(page []kv.KeyValue) error {
		if len(page) == 0 {
			t.Error("a page is empty")
		}
		all = append(all, page...)
		return nil
	})
	return describeAll(all), err
}

// replay applies revisions to its keys.
type replay struct {
	keys map[string]string
	last kv.Revision
	// changes are the events from the revision since on.
	since   kv.Revision
	changes []string
}

func (r *replay) apply(events []kv.Event) error {
	rev := events[0].KV.ModRevision
	for _, e := range events {
		if rev <= r.last || e.KV.ModRevision != rev {
			return fmt.Errorf("%s comes in revision %d, after %d", describe(&e.KV), rev, r.last)
		}
		r.keys[string(e.KV.Key)] = describe(&e.KV)
		if e.Deleted {
			delete(r.keys, string(e.KV.Key))
		}
		if rev >= r.since {
			r.changes = append(r.changes, describe(&e.KV))
		}
	}
	r.last = rev
	return nil
}

func (r *replay) lines() (lines []string) {
	for _, key := range slices.Sorted(maps.Keys(r.keys)) {
		lines = append(lines, r.keys[key])
	}
	return lines
}

func replayOf(t *testing.T, src versions.Source, since kv.Revision) (*replay, error) {
	r := &replay{keys: map[string]string{}, since: since}
	return r, src.ByRevision(t.Context(), r.apply)
}

func keysIn(t *testing.T, store kv.Store, keys kv.Range) []string {
	return describeAll(must(store.Range(t.Context(), kv.RangeRequest{Range: keys})).KVs)
}

// changesIn returns the events of a store from a revision on.
func changesIn(t *testing.T, store kv.Store, from kv.Revision) (lines []string) {
	stream := must(store.Watch(t.Context()))
	defer stream.Close()
	must(stream.Add(kv.WatchRequest{From: from}))
	for reached := from - 1; reached < newest; {
		resp := must(stream.Next(t.Context()))
		for _, e := range resp.Events {
			lines = append(lines, describe(&e.KV))
		}
		reached = resp.Revision
	}
	return lines
}

func same[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%s:\n got %v\nwant %v", what, got, want)
	}
}

func TestSourcesHaveWhatTheStoreHas(t *testing.T) {
	for _, kind := range sources {
		t.Run(kind.name, func(t *testing.T) {
			store := eventful(t)
			src := kind.of(t, store)
			defer src.Close()
			same(t, "revision and floor", [2]kv.Revision{src.Head().Revision, src.Head().Floor},
				[2]kv.Revision{newest, kind.floor})
			for _, keys := range []kv.Range{
				{},
				{Start: []byte("k3")},
				{End: []byte("k3")},
				kv.PrefixRange([]byte("k4")),
				kv.PointRange([]byte("k5")),
				{End: []byte("a")},
				{Start: []byte("z")},
			} {
				same(t, keys.String(), must(keysOf(t, src, keys)), keysIn(t, store, keys))
			}
			r := must(replayOf(t, src, kind.floor))
			same(t, "replayed keys", r.lines(), keysIn(t, store, kv.Range{}))
			same(t, "changes", r.changes, changesIn(t, store, kind.floor))
			var leases []kv.LeaseID
			same(t, "error", src.Leases(t.Context(), func(l *kv.Lease) error {
				leases = append(leases, l.ID)
				same(t, "time to live", l.Granted, 600)
				return nil
			}), nil)
			same(t, "leases", leases, []kv.LeaseID{7, 9, -1})
		})
	}
}

// A compaction midway leaves a file as it is. It ends the reading of a store, which must not skip
// what is gone.
func TestCompactionOvertakesOnlyAStore(t *testing.T) {
	for _, kind := range sources {
		t.Run(kind.name, func(t *testing.T) {
			store := eventful(t)
			want, src := keysIn(t, store, kv.Range{}), kind.of(t, store)
			defer src.Close()
			var got []kv.KeyValue
			byKey := src.Keys(t.Context(), kv.Range{}, func(page []kv.KeyValue) error {
				later := must(kv.Put(t.Context(), store, kv.PutRequest{Key: []byte("later")}))
				must(store.Compact(t.Context(), later.Revision))
				got = append(got, page...)
				return nil
			})
			r, byRevision := replayOf(t, src, 0)
			if kind.isFile {
				same(t, "keys", describeAll(got), want)
				same(t, "replayed keys", r.lines(), want)
				return
			}
			if !errors.Is(byKey, kv.ErrCompacted) || !errors.Is(byRevision, kv.ErrCompacted) {
				t.Errorf("by key: %v; by revision: %v", byKey, byRevision)
			}
		})
	}
}

func TestCompactionBetweenKeysAndChanges(t *testing.T) {
	store := eventful(t)
	src := must(versions.OpenHistory(t.Context(), store, smallPages, 0))
	defer src.Close()
	err := src.ByRevision(t.Context(), func([]kv.Event) error {
		_, _ = store.Compact(t.Context(), floor+1) // only the first call succeeds
		return nil
	})
	same(t, "compacted", errors.Is(err, kv.ErrCompacted), true)
}

func TestSourcesStopAtTheVisitorsError(t *testing.T) {
	for _, kind := range sources {
		src, calls := kind.of(t, eventful(t)), 0
		stop := func() error {
			calls++
			return context.Canceled
		}
		for _, err := range []error{
			src.Keys(t.Context(), kv.Range{}, func([]kv.KeyValue) error { return stop() }),
			src.ByRevision(t.Context(), func([]kv.Event) error { return stop() }),
			src.Leases(t.Context(), func(*kv.Lease) error { return stop() }),
		} {
			same(t, kind.name, errors.Is(err, context.Canceled), true)
		}
		same(t, kind.name, calls, 3)
		src.Close()
	}
}

// A history that begins after a revision has the keys of that revision, but not its events.
func TestHistoryBeginsLateAndCatchesUp(t *testing.T) {
	for _, after := range []kv.Revision{floor, 30, newest} {
		store := eventful(t)
		src := must(versions.OpenHistory(t.Context(), store, smallPages, after))
		r := must(replayOf(t, src, after+1))
		same(t, "changes", r.changes, changesIn(t, store, after+1))
		must(kv.Put(t.Context(), store, kv.PutRequest{Key: []byte("later")}))
		must(store.BumpRevision(t.Context(), 100))
		same(t, "error", src.CatchUp(t.Context(), r.apply), nil)
		same(t, "head", src.Head(), versions.Head{Revision: 100, Floor: after})
		same(t, "replayed keys", r.lines(), keysIn(t, store, kv.Range{}))
		src.Close()
	}
}

func TestKeysOfEtcdAreThoseOfItsHistory(t *testing.T) {
	src := load(Input{Stream: bytes.NewReader(ofEtcd(t))})
	defer src.Close()
	keys := must(keysOf(t, src, kv.Range{}))
	same(t, "keys", keys, must(replayOf(t, src, 0)).lines())
	same(t, "any keys", len(keys) > 0, true)
}
