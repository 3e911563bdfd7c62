package placement

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
)

// disk is a quota, or a file system without its reserve, in gibibytes. Other programs use a part of
// a file system.
type disk struct {
	size, others int64
	quota        bool
}

func (w *world) storageOf(id kv.NodeID, d *disk) kv.StorageStatus {
	stored := w.stored()
	st := kv.StorageStatus{Bytes: stored[id-1], InUseBytes: stored[id-1]}
	if d.quota {
		st.QuotaBytes = d.size * gibibyte
		return st
	}
	st.DiskUsedBytes = d.others * gibibyte
	for other, on := range w.disks {
		if on == d {
			st.DiskUsedBytes += stored[other-1]
		}
	}
	st.ReserveBytes = 1 << 28
	st.FreeBytes = d.size*gibibyte - st.DiskUsedBytes + st.ReserveBytes
	return st
}

// diskWorld has shards of a gibibyte on three nodes, and further nodes without copies.
func diskWorld(t *testing.T, shards, spare int) *world {
	w := newWorld(t, 3, shards)
	w.bytes, w.disks = map[kv.ShardID]int64{}, map[kv.NodeID]*disk{}
	for _, s := range w.m.Shards {
		w.bytes[s.ID] = gibibyte
	}
	for range spare {
		w.join("")
	}
	return w
}

// mustRestAt checks the number of copies on a node once nothing moves.
func (w *world) mustRestAt(id kv.NodeID, want int) {
	w.t.Helper()
	w.rest(200)
	if copies, _ := w.shares(); copies[id-1] != want {
		w.t.Errorf("the copies are %v, want %d on %v", copies, want, id)
	}
}

// Balance stops at four fifths of a small disk or quota. Above nine tenths it takes copies away.
func TestSmallDiskIsNotFilled(t *testing.T) {
	for _, quota := range []bool{false, true} {
		w := diskWorld(t, 40, 1)
		d := &disk{size: 20, quota: quota}
		w.disks[4] = d
		w.mustRestAt(4, 16)
		d.size = 18
		w.mustRestAt(4, 16)
		d.size = 15
		w.planner.Spread = false
		w.mustRestAt(4, 13)
		w.planner.Spread = true
		w.mustRestAt(4, 13)
	}
}

func TestCopyMovedByHandLeavesFullNode(t *testing.T) {
	w := diskWorld(t, 1, 1)
	w.planner.Spread = false
	w.rest(10)
	w.moveByHand(1, w.m.Shard(1).Nodes[1], 4)
	w.mustRestAt(4, 1)
	w.disks[4] = &disk{size: 1, quota: true}
	if moves := w.step(time.Second); len(moves) != 1 || !w.planner.hand.stays(w.now, 1) {
		t.Errorf("moved within the hour: %v", moves)
	}
}

// Nothing moves between the nodes of a disk that others have filled, but to another disk.
func TestSharedDiskComesToRest(t *testing.T) {
	w := diskWorld(t, 6, 1)
	d := &disk{size: 1000, others: 979}
	w.disks = map[kv.NodeID]*disk{1: d, 2: d, 3: d, 4: d}
	w.mustRestAt(4, 0)
	w.mustRestAt(w.join(""), 4)
}

// A tenth of a large disk is plenty for small nodes.
func TestLargeDiskOfOthersIsUsed(t *testing.T) {
	w := diskWorld(t, 4, 1)
	d := &disk{size: 1000, others: 900}
	w.disks = map[kv.NodeID]*disk{1: d, 2: d, 3: d, 4: d}
	w.mustRestAt(4, 3)
}

// Two nodes of one disk do not take a copy each if only one of these fits.
func TestSharedDiskIsNotOverfilled(t *testing.T) {
	w := diskWorld(t, 6, 2)
	d := &disk{size: 8, others: 2}
	w.disks[4], w.disks[5] = d, d
	for id := range w.bytes {
		w.bytes[id] = 11 * gibibyte / 4
	}
	w.rest(20)
	if copies, _ := w.shares(); copies[3]+copies[4] != 1 || w.copies != 1 {
		t.Errorf("after %d moves the copies are %v", w.copies, copies)
	}
}

// A copy that is leaving a node counts as gone, so no more leave than necessary.
func TestReliefCountsMovesInProgress(t *testing.T) {
	w := diskWorld(t, 10, 2)
	w.planner.Spread, w.disks[3] = false, &disk{size: 11}
	r := w.told()
	if moves := w.step(time.Second); len(moves) != 1 || !moves[0].Full {
		t.Fatalf("moved: %v", moves)
	}
	if _, moves := w.planner.Next(w.now, &w.m, r); len(moves) > 0 {
		t.Errorf("moved meanwhile: %v", moves)
	}
}

// A copy that is needed goes to a node that is getting full only if no other is free.
func TestNeededCopiesAvoidFillingDisks(t *testing.T) {
	for spare, want := range map[int]kv.NodeID{1: 4, 2: 5} {
		w := diskWorld(t, 2, spare)
		w.disks[4], w.down[3] = &disk{size: 100, others: 94}, true
		removed, err := w.m.Leave(3, w.told())
		for range 40 {
			w.step(time.Minute)
		}
		for _, m := range []*Map{&removed, &w.m} {
			if err != nil || !slices.Contains(m.System.Nodes, want) {
				t.Errorf("%d spare: %s, %v", spare, placed(m), err)
			}
		}
	}
}

// A node has room again, but its alarm would stop any shard that it gets.
func TestNodeWithAlarmGetsNoShard(t *testing.T) {
	w := diskWorld(t, 4, 1)
	answers := w.reports()
	answers[3].Status.Alarms = []kv.Alarm{{Node: 4, Kind: kv.AlarmNoSpace}}
	r := NewReports(answers)
	next, err := w.m.AddTenant("t", 0, r, map[kv.NodeID]kv.Incarnation{1: 1, 2: 1, 3: 1, 4: 1})
	if err != nil || slices.Contains(next.Tenants[0].Nodes, 4) {
		t.Errorf("a new tenant is on %v: %v", next.Tenants, err)
	}
	if _, err := w.m.Leave(3, r); !errors.Is(err, kv.ErrNoSpace) {
		t.Errorf("a node that could only hand over to it leaves: %v", err)
	}
	if s := &w.m.Shards[0]; r.staysRoomy(4, s, 0) || !w.told().staysRoomy(4, s, 0) {
		t.Error("the alarm does not decide whether it gets replicas for balance")
	}
}

// A copy that has not fit on a node goes to another, and not back while the node says so.
func TestCopyThatDoesNotFitMovesOn(t *testing.T) {
	w := newWorld(t, 3, 1)
	fourth := w.join("")
	w.rest(10)
	next := func(lacking ...kv.NodeID) (Map, []Move) {
		answers := w.reports()
		for _, id := range lacking {
			answers[id-1].Status.Storage.NoRoomFor = []kv.ShardID{1}
		}
		return w.planner.Next(w.now, &w.m, NewReports(answers))
	}
	m, moves := next(3)
	if want := (Move{Shard: 1, From: 3, To: fourth, Full: true}); !slices.Contains(moves, want) {
		t.Fatalf("%+v, want %+v", moves, want)
	}
	w.m = m
	if _, moves := next(3, fourth); len(moves) > 0 {
		t.Errorf("no other node has room: %+v", moves)
	}
}

// The node that a copy was to leave still has it, so it needs no room to keep it.
func TestCopyThatDoesNotFitStays(t *testing.T) {
	w := newWorld(t, 3, 1)
	fourth := w.join("")
	w.rest(10)
	w.full[3] = true
	answers := w.reports()
	answers[fourth-1].Status.Storage.NoRoomFor = []kv.ShardID{1}
	w.m.Shard(1).Nodes = []kv.NodeID{1, 2, fourth}
	if m, moves := w.planner.Next(w.now, &w.m, NewReports(answers)); m.Shard(1).Nodes[2] != 3 {
		t.Errorf("the moves are %+v", moves)
	}
}

// Puts are refused at the reserve, which is a quarter of a small disk.
func TestFillLeavesOutTheReserve(t *testing.T) {
	storage := kv.StorageStatus{Bytes: 360, DiskUsedBytes: 360, FreeBytes: 152, ReserveBytes: 128}
	r := NewReports([]kv.StatusAnswer{{Node: 1, Status: kv.Status{Storage: storage}}})
	if fill := r.fill(1, 0); fill <= fillCritical {
		t.Errorf("a disk with room for 24 of 384 is filled to %.2f", fill)
	}
}

// A shard that has filled its node since it was measured does not move on to fill the next.
func TestReliefDistrustsOldSizes(t *testing.T) {
	w := diskWorld(t, 1, 1)
	w.planner.Spread = false
	for id := range kv.NodeID(4) {
		w.disks[id+1] = &disk{size: 1, quota: true}
	}
	r := w.told()
	r.bytes[w.m.Shards[0].ID] = 1
	if _, moves := w.planner.Next(w.now, &w.m, r); len(moves) > 0 {
		t.Errorf("moved: %v", moves)
	}
}
