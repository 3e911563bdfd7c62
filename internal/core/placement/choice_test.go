package placement

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/miruvor/miruvor/internal/kv"
)

// spareWorld has two shards of a gibibyte on the first nodes, and further nodes without copies.
func spareWorld(t *testing.T, holders, spare int) *world {
	w := newWorld(t, holders, 2)
	w.m.all(func(s *Shard) { s.Nodes = w.m.System.Nodes })
	w.bytes = map[kv.ShardID]int64{1: gibibyte, 2: gibibyte}
	for range spare {
		w.join("")
	}
	return w
}

// Which nodes take over the copies of n3, or why it can't leave.
func TestCopiesOfLeavingNode(t *testing.T) {
	const (
		onN5   = "[n1 n2 n5] [n1 n2 n5] [n1 n2 n5]"
		fewer  = "[n1 n2] [n1 n2] [n1 n2]"
		needN4 = "n3 can't hand over shard 0 while n4, which could take it, is down: " +
			"start or remove n4 first"
		needN2 = "n3 can't hand over shard 0 while n2 is down: start or remove n2 first"
	)
	for name, c := range map[string]struct {
		spare      int
		down, full []kv.NodeID
		zones      string
		want       string
	}{
		"evenly":           {spare: 2, want: "[n1 n2 n4] [n1 n2 n5] [n1 n2 n4]"},
		"no other node":    {want: fewer},
		"one is full":      {spare: 2, full: []kv.NodeID{4}, want: onN5},
		"one is down":      {spare: 2, down: []kv.NodeID{4}, want: onN5},
		"by zone":          {spare: 2, zones: "abcac", want: onN5},
		"the only is down": {spare: 1, down: []kv.NodeID{4}, want: needN4},
		"the only is full": {
			spare: 1, full: []kv.NodeID{4},
			want: "n3 can't hand over shard 0: there is no room for it on n4",
		},
		"no majority is left": {down: []kv.NodeID{2}, want: needN2},
		"a majority is left": {
			spare: 1, down: []kv.NodeID{2}, want: "[n1 n2 n4] [n1 n2 n4] [n1 n2 n4]",
		},
		"it is down":          {down: []kv.NodeID{3}, want: fewer},
		"both are down":       {spare: 1, down: []kv.NodeID{3, 4}, want: fewer},
		"down, the only full": {spare: 1, down: []kv.NodeID{3}, full: []kv.NodeID{4}, want: fewer},
	} {
		w := spareWorld(t, 3, c.spare)
		for _, n := range w.m.Nodes {
			w.down[n.ID] = slices.Contains(c.down, n.ID)
			w.full[n.ID] = slices.Contains(c.full, n.ID)
		}
		for i, zone := range c.zones {
			w.zones[kv.NodeID(i+1)] = string(zone)
		}
		next, err := w.m.Leave(3, w.told())
		got := fmt.Sprint(err)
		if err == nil {
			got = placed(&next)
		}
		if got != c.want {
			t.Errorf("%s: %s", name, got)
		}
	}
}

// A node that runs and has a fault is not called down.
func TestLeavingBesideFaultyNode(t *testing.T) {
	w := spareWorld(t, 3, 0)
	answers := w.reports()
	answers[0].Status.Alarms = []kv.Alarm{{Node: 2, Kind: kv.AlarmCorrupt}}
	const want = "n3 can't hand over shard 0 while n2 has a fault: miruvor status names it and " +
		"the remedy"
	if _, err := w.m.Leave(3, NewReports(answers)); fmt.Sprint(err) != want {
		t.Error(err)
	}
}

// A node needs room for all the copies that it is to get.
func TestRoomForAllCopies(t *testing.T) {
	w := spareWorld(t, 3, 1)
	answers := w.reports()
	answers[3].Status.Storage.QuotaBytes = 2 * gibibyte
	if _, err := w.m.Drain(3, NewReports(answers)); !errors.Is(err, kv.ErrNoSpace) {
		t.Errorf("two copies go where there is room for one: %v", err)
	}
}

// When a node joins, the missing copies do not go to others that are full or down.
func TestJoinLeavesOutUnfitNodes(t *testing.T) {
	w := spareWorld(t, 3, 2)
	w.full[4], w.down[5] = true, true
	w.m.System.Replicas = 5
	next, err := w.m.Join("n6", "n6", w.told())
	if want := []kv.NodeID{1, 2, 3, 6}; err != nil || !slices.Equal(next.Shards[0].Nodes, want) {
		t.Errorf("%v, %v", next.Shards, err)
	}
}

// A node that was added and never started can be removed, and those with the data can't.
func TestLastGoodCopyStays(t *testing.T) {
	for _, holders := range []int{1, 3} {
		w := spareWorld(t, holders, 0)
		w.down[kv.NodeID(holders+1)] = true
		answers := w.reports()
		w.m.System.Replicas = 5
		m, err := w.m.Join("x", "x", NewReports(answers))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.Leave(1, NewReports(answers)); !errors.Is(err, kv.ErrInvalid) {
			t.Errorf("n1 of %d leaves: %v", holders, err)
		}
		if _, err := m.Leave(m.Named("x").ID, NewReports(answers)); err != nil {
			t.Errorf("x does not leave: %v", err)
		}
	}
}

// The only copy of a shard counts where it is, also if the map wants it elsewhere.
func TestOnlyCopyStays(t *testing.T) {
	w := spareWorld(t, 3, 0)
	w.m.Shards[0].Nodes, w.down[3] = []kv.NodeID{3}, true
	answers := w.reports()
	answers[0].Status.Shards[1].Replicas = nil
	if _, err := w.m.Leave(3, NewReports(answers)); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("it is down, and leaves with the only copy: %v", err)
	}
	w.m.System.Nodes, w.m.Shards[1].Nodes = []kv.NodeID{1}, []kv.NodeID{1}
	answers = w.reports()
	answers[0].Status.Shards[1].Replicas = []kv.ReplicaStatus{{Node: 2}}
	if _, err := w.m.Leave(2, NewReports(answers)); !errors.Is(err, kv.ErrInvalid) {
		t.Errorf("it leaves while its copy waits for a node that is down: %v", err)
	}
	if next, err := w.m.Leave(3, NewReports(answers)); err != nil || next.HasReplica(3) {
		t.Errorf("the node that never got the copy does not leave: %v", err)
	}
}

// The others reach n3. It counts unless it hangs: it may have joined a moment ago.
func TestNoRemovalBesideHangingVoter(t *testing.T) {
	for problem, refused := range map[error]bool{kv.ErrTimeout: true, kv.ErrNotReady: false} {
		w := spareWorld(t, 3, 0)
		answers := w.reports()
		answers[0].Status.Nodes = []kv.NodeStatus{{ID: 3, Connected: true}}
		answers[2].Err = problem
		if _, err := w.m.Leave(2, NewReports(answers)); (err != nil) != refused {
			t.Errorf("n3 answers %q: %v", problem, err)
		}
	}
}
