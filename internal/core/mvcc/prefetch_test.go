package mvcc

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/core/cost"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

// lettered has a version of each of the keys, from revision 2 on. Those of capital letters are
// long.
func lettered(t *testing.T, keys string) engine.Engine {
	t.Helper()
	e := memory.New()
	for i, key := range keys {
		rev, b := kv.Revision(i+2), e.NewBatch()
		w := Write{Key: []byte{byte(key)}, Value: []byte("short"), Create: 2, Version: 1}
		if key < 'a' {
			w.Value = make([]byte, engine.ApartBytes)
		}
		if err := errors.Join(Apply(b, nil, 1, rev, []Write{w}), b.Commit()); err != nil {
			t.Fatal(err)
		}
	}
	return e
}

// TestPrefetchSet lists the versions that requests will read.
func TestPrefetchSet(t *testing.T) {
	e := lettered(t, "ABCaBb")
	derived := caching(roomy, 7)
	point := func(key string) kv.Range { return kv.PointRange([]byte(key)) }
	view := View{Reader: e, Derived: derived}
	if _, err := view.Range(kv.RangeRequest{Range: point("b")}); err != nil {
		t.Fatal(err)
	}
	ranging := func(req kv.RangeRequest) func(*PrefetchSet) {
		return func(u *PrefetchSet) { u.AddRange(e, derived, &req) }
	}
	for _, test := range []struct {
		name string
		add  func(*PrefetchSet)
		want string
	}{
		{"all", ranging(kv.RangeRequest{}), "A2 B6 C4"},
		{"limit", ranging(kv.RangeRequest{Limit: 2}), "A2 B6"},
		{"past", ranging(kv.RangeRequest{Revision: 3}), "A2 B3"},
		{"short values", func(u *PrefetchSet) {
			u.ValueBytes = 100
			ranging(kv.RangeRequest{})(u)
		}, ""},
		{"keys only", ranging(kv.RangeRequest{KeysOnly: true}), ""},
		{"a key", ranging(kv.RangeRequest{Range: point("a"), Revision: 6}), "a6"},
		{"twice", func(u *PrefetchSet) {
			ranging(kv.RangeRequest{Limit: 1})(u)
			ranging(kv.RangeRequest{Limit: 2})(u)
		}, "A2 B6"},
		{"after many steps", func(u *PrefetchSet) {
			for range prefetchStepsMax {
				ranging(kv.RangeRequest{Range: kv.Range{Start: []byte("a")}})(u)
			}
			ranging(kv.RangeRequest{})(u)
		}, ""},
		{"a cached key", ranging(kv.RangeRequest{Range: point("b")}), ""},
		{"span", func(u *PrefetchSet) {
			u.AddSpan(e, keyspace.VersionSpan(kv.Range{}))
		}, "A2 B6 B3 C4"},
		{"transaction", func(u *PrefetchSet) {
			u.AddTxn(derived, &kv.TxnRequest{
				Success: []kv.Op{{Put: &kv.PutRequest{Key: []byte("a")}}},
				Failure: []kv.Op{
					{Put: &kv.PutRequest{Key: []byte("b")}},
					{Put: &kv.PutRequest{Key: []byte("z")}},
				},
			}, kv.Range{End: []byte("m")})
		}, fmt.Sprintf("a%d", int64(kv.RevisionMax))},
		{"history", func(u *PrefetchSet) {
			u.ValueBytes = 50
			u.AddHistory(e, historyIter(2, 7, kv.Range{End: []byte("a")}, 100, 100), true)
		}, "B3 B2 C4 C3"},
	} {
		var u PrefetchSet
		test.add(&u)
		var got []string
		for _, seek := range u.Seeks {
			key, rev, err := keyspace.ParseVersionKey(seek)
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, fmt.Sprintf("%s%d", key, int64(rev)))
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s: %v, want %s", test.name, got, test.want)
		}
	}
}

// brokenReader fails each lookup.
type brokenReader struct{ engine.Reader }

func (brokenReader) SeekPrefix(_, _ []byte) (key, value []byte, err error) {
	return nil, nil, errors.New("the disk fails")
}

// TestNewestVersionsAreReadOnce: after a key was read ahead, a get needs no lookup, unless what
// was read may not be the newest version.
func TestNewestVersionsAreReadOnce(t *testing.T) {
	e := lettered(t, "aba")
	for _, test := range []struct {
		name, key string
		at        kv.Revision
		ahead     engine.Reader // nil if the time is up before the read
		mod       kv.Revision
		lookups   int
	}{
		{"now", "a", 0, e, 4, 0},
		{"at the last revision", "a", 4, e, 4, 0},
		{"no such key", "z", 0, e, 0, 0},
		{"in the past", "a", 3, e, 4, 1},
		{"with an error", "a", 0, brokenReader{}, 4, 1},
		{"not at all", "a", 0, nil, 4, 1},
	} {
		var u PrefetchSet
		derived, keys := caching(roomy, 4), kv.PointRange([]byte(test.key))
		u.AddRange(e, derived, &kv.RangeRequest{Range: keys, Revision: test.at})
		if test.ahead != nil {
			u.Read(test.ahead, 0)
		}
		kept, reader := u.Keep(), &countedReader{Reader: e}
		got, err := View{Reader: reader, Derived: derived}.Range(kv.RangeRequest{Range: keys})
		var mod kv.Revision
		if len(got.KVs) > 0 && string(got.KVs[0].Value) == "short" {
			mod = got.KVs[0].ModRevision
		}
		if err != nil || mod != test.mod || reader.seeks != test.lookups || kept != 1-test.lookups {
			t.Errorf("%s: %d kept, then revision %v after %d lookups: %v",
				test.name, kept, mod, reader.seeks, err)
		}
	}
}

// TestLongValueIsKeptForAGet: also if a put of the key, which needs no value, came first.
func TestLongValueIsKeptForAGet(t *testing.T) {
	e, key := memory.New(), []byte("a")
	b := e.NewBatch()
	w := Write{Key: key, Value: make([]byte, 2*cost.LongValueBytes), Create: 2, Version: 1}
	if err := errors.Join(Apply(b, nil, 1, 2, []Write{w}), b.Commit()); err != nil {
		t.Fatal(err)
	}
	var u PrefetchSet
	derived := caching(roomy, 2)
	u.AddTxn(derived, &kv.TxnRequest{Success: []kv.Op{{Put: &kv.PutRequest{Key: key}}}}, kv.Range{})
	u.AddRange(e, derived, &kv.RangeRequest{Range: kv.PointRange(key)})
	u.Read(e, 0)
	kept := u.Keep()
	if v, _, _ := derived.lookup(key, newest, true); kept != 1 || len(v.Value) != len(w.Value) {
		t.Errorf("%d versions were kept, and %d bytes of the value", kept, len(v.Value))
	}
}

// A version that is cached without its value is read ahead for the transactions that need that.
func TestValuesAreReadAheadForTransactions(t *testing.T) {
	key, derived := []byte("a"), caching(roomy, 2)
	derived.points.learn(version{key: key, mod: 2, bare: true}, true, false)
	one := kv.PointRange(key)
	put := []kv.Op{{Put: &kv.PutRequest{Key: key}}}
	get := []kv.Op{{Range: &kv.RangeRequest{Range: one}}}
	for want, txns := range [][]kv.TxnRequest{
		0: {{Success: put, Failure: get}},
		1: {
			{Compares: []kv.Compare{{Key: key, Target: kv.CompareValue}}, Success: put},
			{Success: []kv.Op{{Txn: &kv.TxnRequest{Success: get}}}},
			{Success: []kv.Op{{Put: &kv.PutRequest{Key: key, PrevKV: true}}}},
			{Success: []kv.Op{{Put: &kv.PutRequest{Key: key, IgnoreValue: true}}}},
			{Success: []kv.Op{{Delete: &kv.DeleteRequest{Range: one, PrevKV: true}}}},
		},
	} {
		for i := range txns {
			var u PrefetchSet
			if u.AddTxn(derived, &txns[i], kv.Range{}); len(u.Seeks) != want {
				t.Errorf("transaction %d reads %d versions ahead, want %d", i, len(u.Seeks), want)
			}
		}
	}
}

// A transaction that reads one key and overwrites another needs no old value of the other.
func TestOnlyNeededValuesAreReadAhead(t *testing.T) {
	guard, blob, derived := []byte("guard"), []byte("blob"), caching(roomy, 2)
	derived.points.learn(version{key: guard, mod: 2}, true, true)
	derived.points.learn(version{key: blob, mod: 2, bare: true}, true, false)
	put := kv.Op{Put: &kv.PutRequest{Key: blob}}
	get := func(req kv.RangeRequest) kv.Op { return kv.Op{Range: &req} }
	for i, txn := range []kv.TxnRequest{
		{Compares: []kv.Compare{{Key: guard, Target: kv.CompareValue}}, Success: []kv.Op{put}},
		{Success: []kv.Op{put, get(kv.RangeRequest{Range: kv.PointRange(guard)})}},
		{Success: []kv.Op{put, get(kv.RangeRequest{Range: kv.PrefixRange(guard)})}},
		{Success: []kv.Op{put, get(kv.RangeRequest{Range: kv.PointRange(blob), Revision: 1})}},
	} {
		var u PrefetchSet
		if u.AddTxn(derived, &txn, kv.Range{}); len(u.Seeks) > 0 {
			t.Errorf("transaction %d reads %q ahead", i, u.Seeks)
		}
	}
}
