package replica

import (
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

func TestTrafficTellsWhereMostComesFrom(t *testing.T) {
	put := &wire.Request{Txn: &kv.TxnRequest{Success: []kv.Op{{Put: &kv.PutRequest{}}}}}
	get := &wire.Request{Range: &wire.RangeAt{}}
	stale := &wire.Request{Range: &wire.RangeAt{RangeRequest: kv.RangeRequest{Serializable: true}}}
	r := &Replica{group: &group{}}
	now := wire.Instant(1)
	for _, c := range []struct {
		name string
		// Node 2 sends 30 puts, node 3 count of other.
		other   *wire.Request
		count   int
		seconds int
		leader  bool
		want    kv.NodeID
	}{
		{"three quarters", put, 10, 1, true, 2},
		{"less", put, 11, 1, true, 0},
		{"reads count a quarter", get, 40, 1, true, 2},
		{"many reads", get, 360, 1, true, 3},
		{"reads that need no leader", stale, 1000, 1, true, 2},
		{"too few that need the leader", stale, 1000, 2, true, 0},
		{"on a follower", get, 1000, 1, false, 0},
	} {
		for range 30 {
			r.traffic.note(now, 2, c.leader, put)
		}
		for range c.count {
			r.traffic.note(now, 3, c.leader, c.other)
		}
		now += wire.Instant(c.seconds) * wire.Instant(time.Second)
		if got := r.MeasureTraffic(now, 0).MostlyFrom; got != c.want {
			t.Errorf("%s: mostly from %v, want %v", c.name, got, c.want)
		}
	}
}

func TestTrafficCountsOperations(t *testing.T) {
	r, put := &Replica{group: &group{}}, kv.Op{Put: &kv.PutRequest{}}
	for _, req := range []*wire.Request{
		{Txn: &kv.TxnRequest{Success: []kv.Op{put, put}}},
		{Prepare: &wire.Prepare{Locks: make([]wire.Lock, 5), Batch: 3}},
		{MultiRead: &wire.MultiRead{Reads: make([]kv.RangeRequest, kv.ReadsPerWrite)}},
	} {
		r.traffic.note(1, 2, true, req)
	}
	got := r.MeasureTraffic(1+wire.Instant(time.Second), 0)
	if got.Writes != 4 || got.Work != 8 || got.CutWork != 6 {
		t.Errorf("%+v, want 4 writes and the work 8, of which 6 are cut", got)
	}
}

func TestPagesWithoutACountCanBeDivided(t *testing.T) {
	for _, counts := range []bool{false, true} {
		r, got := &Replica{group: &group{}}, kv.Traffic{}
		for window := range wire.Instant(10) {
			for i := range 200 {
				page := kv.RangeRequest{Limit: 5, WantCount: counts}
				page.Start = []byte{byte(i)}
				r.traffic.note(1, 2, true, &wire.Request{Range: &wire.RangeAt{RangeRequest: page}})
			}
			got = r.MeasureTraffic((window+1)*wire.Instant(time.Second), 1)
		}
		if (got.Middle == nil) != counts {
			t.Errorf("with counts %v the middle is %q", counts, got.Middle)
		}
	}
}
