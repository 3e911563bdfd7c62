package replica

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/miruvor/miruvor/internal/core/mvcc"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine/memory"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// beginSplit begins to split the keys from one on off, to shard 9.
func (p *partsTest) beginSplit(at string) {
	for p.replica.CountKeys() {
	}
	p.replica.proposeEntry(appendSplit(&placement.Split{Child: 9, At: []byte(at)}))
	p.commit()
}

// finishSplit starts shard 9, and returns its replica without the counts of its birth.
func (p *partsTest) finishSplit() (*Replica, Birth) {
	for p.replica.CopyHistory(&p.out) {
	}
	p.replica.proposeEntry(appendDivide(9))
	p.commit()
	cfg := p.node(1).config(false)
	cfg.Shard, cfg.Log = 9, p.node(1).log.Group(9)
	first, err := Recover(cfg)
	p.must(err)
	p.must(p.node(1).log.Append([]raftlog.Record{*first}))
	child, err := Open(cfg, p.now)
	p.must(err)
	return child, p.out.Births[0]
}

// countedKeys returns how many keys a replica has counted, and whether these are all.
func countedKeys(r *Replica) (keys int64, all bool) {
	// The engine is empty, so only the counts can answer.
	view := mvcc.View{Reader: memory.New(), Derived: r.derived}
	all = !r.IsCounting()
	resp, _ := view.Range(kv.RangeRequest{Range: r.state.desc.Range(), CountOnly: true})
	return resp.Count, all
}

// After a split, neither shard has to count its keys again.
func TestSplitDividesCounts(t *testing.T) {
	p := newPartsTest(t)
	p.beginSplit("k035")
	child, birth := p.finishSplit()
	if below, counted := countedKeys(p.replica); below != 35 || !counted {
		t.Errorf("%d keys stay, counted: %v", below, counted)
	}
	child.InheritCounts(birth.Counts)
	if above, counted := countedKeys(child); above != 65 || !counted {
		t.Errorf("%d keys are given, counted: %v", above, counted)
	}
}

func TestChildInheritsClosedRevision(t *testing.T) {
	p := newPartsTest(t)
	p.beginSplit("k035")
	want := p.replica.state.applied.Revision + 7 // by writes of other shards
	p.replica.closed.advance(want)
	child, birth := p.finishSplit()
	if child.Closing().TakeClosed(&birth.Closed); child.closed.upTo != want {
		t.Errorf("it has closed %v, and its parent %v", child.closed.upTo, want)
	}
}

// If the block at the border has more keys than one part may read, both shards count anew.
func TestSplitInALargeBlockDropsCounts(t *testing.T) {
	p := newPartsTest(t)
	p.beginSplit("k060")
	_, birth := p.finishSplit()
	if counted := !p.replica.IsCounting(); counted || birth.Counts != nil {
		t.Errorf("counted: %v, and the new shard gets %v", counted, birth.Counts)
	}
	for p.replica.postponed = 0; p.replica.CountKeys(); {
	}
	if below, counted := countedKeys(p.replica); below != 60 || !counted {
		t.Errorf("%d keys stay, counted: %v", below, counted)
	}
}

// The counts of a birth are out of date once the new shard has applied an entry.
func TestLateCountsAreNotInherited(t *testing.T) {
	p := newPartsTest(t)
	p.beginSplit("k035")
	child, birth := p.finishSplit()
	child.state.applied.Index++
	if child.InheritCounts(birth.Counts); !child.IsCounting() {
		t.Error("it has taken them")
	}
}

func TestFollowerSaysThatItCopies(t *testing.T) {
	p := newPartsTest(t)
	r := p.replica
	p.beginSplit("k035")
	says := func() bool {
		var out Output
		r.Receive(p.now, 2, &wire.Raft{Msg: &raftpb.Message{
			Type: raftpb.MsgHeartbeat.Enum(), From: new(uint64(2)), To: new(uint64(r.id)),
			Term: new(uint64(9)),
		}})
		r.Ready(p.now, &out)
		return out.Sends[0].Message.Raft.Copying
	}
	before := says()
	for r.CopyHistory(&p.out) {
	}
	unflushed := says()
	if err := r.cfg.Engine.Flush(); err != nil {
		t.Fatal(err)
	}
	r.Tick(p.now, &p.out)
	if after := says(); !before || !unflushed || after {
		t.Errorf("it says %v while it copies, %v before the flush, and %v afterwards",
			before, unflushed, after)
	}
}
