package mvcc

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/engine/memory"
	"github.com/miruvor/miruvor/internal/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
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

// TestUpcoming lists the versions that requests will read.
func TestUpcoming(t *testing.T) {
	e := lettered(t, "ABCaBb")
	recent := NewRecent(roomy, 7)
	point := func(key string) kv.Range { return kv.PointRange([]byte(key)) }
	view := View{Reader: e, Recent: recent}
	if _, err := view.Range(kv.RangeRequest{Range: point("b")}); err != nil {
		t.Fatal(err)
	}
	ranging := func(req kv.RangeRequest) func(*Upcoming) {
		return func(u *Upcoming) { u.AddRange(e, recent, &req) }
	}
	for _, test := range []struct {
		name string
		add  func(*Upcoming)
		want string
	}{
		{"all", ranging(kv.RangeRequest{}), "A2 B6 C4"},
		{"limit", ranging(kv.RangeRequest{Limit: 2}), "A2 B6"},
		{"past", ranging(kv.RangeRequest{Revision: 3}), "A2 B3"},
		{"short values", func(u *Upcoming) {
			u.ValueBytes = 100
			ranging(kv.RangeRequest{})(u)
		}, ""},
		{"keys only", ranging(kv.RangeRequest{KeysOnly: true}), ""},
		{"a key", ranging(kv.RangeRequest{Range: point("a"), Revision: 6}), "a6"},
		{"twice", func(u *Upcoming) {
			ranging(kv.RangeRequest{Limit: 1})(u)
			ranging(kv.RangeRequest{Limit: 2})(u)
		}, "A2 B6"},
		{"after many steps", func(u *Upcoming) {
			for range upcomingStepsMax {
				ranging(kv.RangeRequest{Range: kv.Range{Start: []byte("a")}})(u)
			}
			ranging(kv.RangeRequest{})(u)
		}, ""},
		{"a cached key", ranging(kv.RangeRequest{Range: point("b")}), ""},
		{"span", func(u *Upcoming) {
			u.AddSpan(e, keyspace.VersionSpan(kv.Range{}))
		}, "A2 B6 B3 C4"},
		{"transaction", func(u *Upcoming) {
			u.AddTxn(recent, &kv.TxnRequest{
				Success: []kv.Op{{Put: &kv.PutRequest{Key: []byte("a")}}},
				Failure: []kv.Op{
					{Put: &kv.PutRequest{Key: []byte("b")}},
					{Put: &kv.PutRequest{Key: []byte("z")}},
				},
			}, kv.Range{End: []byte("m")})
		}, fmt.Sprintf("a%d", int64(kv.RevisionMax))},
		{"history", func(u *Upcoming) {
			u.ValueBytes = 50
			u.AddHistory(e, 1, historyRange(2, 7, kv.Range{End: []byte("a")}, 100, 100), true)
		}, "B3 B2 C4 C3"},
	} {
		var u Upcoming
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
