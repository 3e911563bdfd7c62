package mvcc

import (
	"errors"
	"math"
	"testing"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
)

func TestFirstLease(t *testing.T) {
	e := memory.New()
	b := e.NewBatch()
	err := errors.Join(
		b.Set(keyspace.LeaseIndexKey(nil, 1, 3, []byte("z")), nil), // split off since
		b.Set(keyspace.LeaseIndexKey(nil, 1, 5, []byte("a")), nil),
		b.Set(keyspace.LeaseIndexKey(nil, 2, 9, []byte("a")), nil), b.Commit())
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct{ from, end, want kv.LeaseID }{
		{0, 0, 5},
		{5, 7, 5},
		{0, 4, 4},
		{6, 7, 7},
		{6, 0, 0},
		{math.MinInt64, 0, 0}, // it follows the highest ID
	} {
		got, err := FirstLease(e, 1, kv.Range{End: []byte("m")}, tt.from, tt.end)
		if err != nil || got != tt.want {
			t.Errorf("in [%d, %d): %d, %v; want %d", tt.from, tt.end, got, err, tt.want)
		}
	}
}
