package replica

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// newWaiting creates a cluster whose leader, node 1, has committed the last entry of a
// split and can't apply it, because data is left to copy. add may propose more entries
// after it.
func newWaiting(t *testing.T, add func(r *Replica)) (*cluster, *Replica) {
	c := newCluster(t, 3, DefaultBounds(), ReadLease)
	leader, r := c.node(1), c.node(1).replica
	leader.input(func(r *Replica, _ *Output) { r.Campaign() })
	c.settle()
	c.cut[[2]kv.NodeID{1, 3}], c.cut[[2]kv.NodeID{3, 1}] = true, true
	leader.input(func(r *Replica, _ *Output) {
		r.proposeEntry(appendSplit(&placement.Split{Child: 9, At: []byte("m")}))
	})
	c.settle()
	r.splits.copying.done, r.role.installing = false, 1 // which stops the copying
	leader.input(func(r *Replica, _ *Output) {
		r.proposeEntry(appendDivide(9))
		add(r)
	})
	c.settle()
	if r.role.installing = 0; r.state.desc.Split == nil || len(r.applying.messages) == 0 {
		t.Fatal("the entry does not wait")
	}
	return c, r
}

// TestSnapshotAmidSplit: a leader has just finished the copy for a child, and applies
// the waiting entry, when another replica needs a snapshot. The snapshot's data matches
// its index.
func TestSnapshotAmidSplit(t *testing.T) {
	c, r := newWaiting(t, func(*Replica) {})
	defer c.close()
	index := r.state.applied.Index
	c.node(1).log.Group(1).Truncate(index)
	var out Output
	r.CopyHistory(&out)
	for _, typ := range []raftpb.MessageType{raftpb.MsgHeartbeatResp, raftpb.MsgAppResp} {
		m := &raftpb.Message{
			Type: typ.Enum(), From: new(uint64(3)), To: new(uint64(1)), Term: new(r.role.term),
		}
		if typ == raftpb.MsgAppResp {
			m.Index, m.Reject, m.RejectHint = new(index), new(true), new(uint64(0))
		}
		if err := r.raft.Step(m); err != nil {
			t.Fatal(err)
		}
	}
	c.node(1).pass(&out)
	if len(c.streams) != 1 || r.state.desc.Split != nil {
		t.Fatalf("%d snapshots, %+v", len(c.streams), r.state.desc)
	}
	s := c.streams[0]
	at, err := AppliedIn(s.View, 1)
	if want := s.Header.Msg.GetSnapshot().GetMetadata().GetIndex(); at != want || err != nil {
		t.Errorf("the snapshot of index %d ends at %d: %v", want, at, err)
	}
}

// TestChangeBehindSplit: a change of members that waited for the last entry of a split
// is saved as soon as it is applied, without another entry.
func TestChangeBehindSplit(t *testing.T) {
	c, r := newWaiting(t, func(r *Replica) {
		rest, _ := r.state.desc.Divide()
		r.members.proposeChange(change(raftpb.ConfChangeAddNode, r.id), rest.WithPreferred(2))
	})
	defer c.close()
	c.node(1).input(func(*Replica, *Output) {})
	c.settle()
	applied, saved := r.state.desc.Preferred == 2, r.members.ChangeSaved()
	if !applied || !saved {
		t.Errorf("it is applied: %v, saved: %v", applied, saved)
	}
}

// TestFeedAcrossMissedSplit: a watch polls a lagging replica, which then continues from
// a snapshot after a split. The poll is refused: the replica no longer has events of
// the child's keys.
func TestFeedAcrossMissedSplit(t *testing.T) {
	c := newCluster(t, 3, DefaultBounds(), ReadLease)
	defer c.close()
	leader := c.node(1)
	leader.input(func(r *Replica, _ *Output) { r.Campaign() })
	c.settle()
	c.cut[[2]kv.NodeID{1, 3}], c.cut[[2]kv.NodeID{3, 1}] = true, true
	for _, entry := range [][]byte{
		appendSplit(&placement.Split{Child: 9, At: []byte("m")}), appendDivide(9),
	} {
		leader.input(func(r *Replica, _ *Output) { r.proposeEntry(entry) })
		c.settle()
	}
	leader.log.Group(1).Truncate(leader.replica.state.applied.Index)
	clear(c.cut)
	c.wait(200 * time.Millisecond)
	c.settle()
	if len(c.streams) != 1 {
		t.Fatalf("%d snapshots: %q", len(c.streams), c.events)
	}
	c.node(3).input(func(r *Replica, out *Output) {
		r.Submit(c.now, Origin{Node: 3, ID: 1}, &wire.Request{PollEvents: &wire.PollEvents{
			Poller: 1, After: r.state.applied.Revision, Keys: kv.Range{Start: []byte("x")},
		}}, out)
	})
	c.events = nil
	c.carry()
	c.settle()
	want := "n3 answers " + showAnswer(&wire.Response{ID: 1, Code: wire.CodeWrongShard})
	if !slices.Contains(c.events, want) {
		t.Errorf("%q, want %q", c.events, want)
	}
}

// TestTruncateAmidSplit: the last entry of a split waits, and arrived together with
// entries that are applied. The log keeps these: Raft still reads them before an
// election.
func TestTruncateAmidSplit(t *testing.T) {
	c := newCluster(t, 1, DefaultBounds(), ReadLease)
	defer c.close()
	leader, r := c.node(1), c.node(1).replica
	leader.input(func(r *Replica, _ *Output) { r.Campaign() })
	c.settle()
	leader.input(func(r *Replica, _ *Output) {
		r.proposeEntry(appendSplit(&placement.Split{Child: 9, At: []byte("m")}))
	})
	c.settle()
	r.splits.copying.done, r.role.installing = false, 1 // which stops the copying
	leader.input(func(r *Replica, _ *Output) {
		r.proposeEntries([]*raftpb.Entry{{}, {Data: appendDivide(9)}})
	})
	c.settle()
	r.role.installing = 0
	first := r.applying.messages[0].GetEntries()[0].GetIndex()
	if r.state.applied.Index != first {
		t.Fatalf("%d is applied, not %d", r.state.applied.Index, first)
	}
	r.cfg.Bounds.LogKeepEntries = 0
	r.snapshots.TruncateLog(r.state.applied.Index)
	if got, err := r.cfg.Log.FirstIndex(); got > first || err != nil {
		t.Errorf("the log begins with %d, and Raft needs %d: %v", got, first, err)
	}
}

// TestSplitWaitsForFlush: a replica is ready for the child only once its copy is durable.
func TestSplitWaitsForFlush(t *testing.T) {
	c := newCluster(t, 1, DefaultBounds(), ReadLease)
	defer c.close()
	leader, r := c.node(1), c.node(1).replica
	leader.input(func(r *Replica, _ *Output) { r.Campaign() })
	c.settle()
	r.splits.Plan(&placement.Split{Child: 9, At: []byte("m")}, 0)
	if c.wait(time.Second); r.splits.isCopying() || !r.splits.isPreparing() {
		t.Fatalf("before the flush: %+v", r.state.desc)
	}
	if err := r.cfg.Engine.Flush(); err != nil {
		t.Fatal(err)
	}
	if c.wait(time.Second); r.state.desc.Splits != 1 {
		t.Errorf("after the flush: %+v", r.state.desc)
	}
}

// TestSnapshotHastensMerge: history is moved at full speed once a follower needs a snapshot.
func TestSnapshotHastensMerge(t *testing.T) {
	c := newCluster(t, 3, DefaultBounds(), ReadLease)
	defer c.close()
	r := c.node(1).replica
	r.mergeTarget.setMoving(true)
	before := r.isCopyAwaited()
	r.snapshots.send(r.state.desc.Replicas[1], &raftpb.Message{}, &Output{})
	if after := r.isCopyAwaited(); before || !after {
		t.Errorf("the move is awaited: %v before, and %v afterwards", before, after)
	}
}

// TestQuietSplit: right after a split, while clients wait for the new shard, the replica
// does not count keys. It does so later.
func TestQuietSplit(t *testing.T) {
	c := newCluster(t, 1, DefaultBounds(), ReadLease)
	defer c.close()
	leader, r := c.node(1), c.node(1).replica
	leader.input(func(r *Replica, _ *Output) { r.Campaign() })
	c.settle()
	for _, entry := range [][]byte{
		appendSplit(&placement.Split{Child: 9, At: []byte("m")}), appendDivide(9),
	} {
		leader.input(func(r *Replica, _ *Output) { r.proposeEntry(entry) })
		c.settle()
	}
	if r.CountKeys() {
		t.Error("the replica counts keys right after the split")
	}
	c.wait(time.Second)
	if !r.CountKeys() {
		t.Error("the replica does not count keys later")
	}
}

// TestSplitAmidSweep: the parent has read history for its sweep that the child has copied since.
// It leaves the versions to the child.
func TestSplitAmidSweep(t *testing.T) {
	c := newCluster(t, 1, DefaultBounds(), ReadLease)
	defer c.close()
	leader, r := c.node(1), c.node(1).replica
	leader.input(func(r *Replica, _ *Output) { r.Campaign() })
	c.settle()
	const floor = 4 * sweepEntriesMax
	b := leader.engine.NewBatch()
	for rev := kv.Revision(2); rev <= floor; rev++ {
		c.must(mvcc.Apply(b, nil, 1, rev, []mvcc.Write{
			{Key: []byte{"az"[rev%2]}, Create: 2 + rev%2, Version: int64(rev / 2)},
		}))
	}
	c.must(b.Commit())
	r.state.applied.Revision, r.state.compacted, r.closed.upTo = floor, floor, floor
	if r.compaction.Sweep(1 << 20); !r.compaction.sweep.busy {
		t.Fatal("the sweep has ended")
	}
	for _, entry := range [][]byte{
		appendSplit(&placement.Split{Child: 9, At: []byte("m")}), appendDivide(9),
	} {
		leader.input(func(r *Replica, _ *Output) { r.proposeEntry(entry) })
		c.settle()
		for r.CopyHistory(new(Output)) {
		}
	}
	c.wait(time.Second)
	for r.CopyHistory(new(Output)) || r.compaction.Sweep(1<<20) {
	}
	if r.Load().Swept != floor || r.state.desc.Range().End == nil {
		t.Fatalf("swept up to %v: %+v", r.Load().Swept, r.state.desc)
	}
	for p, err := range mvcc.Check(leader.engine, 9, kv.Range{Start: []byte("m")}, floor) {
		t.Fatal(p, err)
	}
}

// TestLeadFirst: the first leader of a new shard leads from the beginning, however many
// replicas the shard has.
func TestLeadFirst(t *testing.T) {
	for n := 1; n <= 5; n++ {
		c := startCluster(t, n, Config{Bounds: DefaultBounds(), LeadsFirst: true})
		if s := c.node(1).replica.raft.BasicStatus(); s.RaftState != raft.StateLeader {
			t.Errorf("with %d replicas it is a %v in term %d", n, s.RaftState, s.GetTerm())
		}
		c.close()
	}
}
