package replica

import (
	"encoding/binary"
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"go.etcd.io/raft/v3/raftpb"
)

// revisionSource is the source of a shard's revisions: the oracle, which all shards
// share, or the shard's own log if no other shard has keys (docs/decisions/0014).
type revisionSource interface {
	// assign assigns revisions to all requests that need one. It returns false if the
	// worker must ask the oracle.
	assign(now wire.Instant, out *Output) bool
	// last returns the current revision, which reads get.
	last() kv.Revision
	// closable returns the highest allocated revision up to rev that may be closed.
	closable(rev kv.Revision) kv.Revision
	// commitRevision returns the revision for a commit record, and decided is called
	// when the record is proposed. undecided reports whether such a record is not
	// applied yet. No transaction is evaluated meanwhile, because its response could
	// contain a revision that may be lost.
	commitRevision(req *wire.Decide) kv.Revision
	decided(rev kv.Revision)
	undecided() bool
	// cleared is called when the last key of a range is deleted, at rev.
	cleared(rev kv.Revision)
	// appended is called with each entry that Raft appends to the log.
	appended(e *raftpb.Entry)
	stepDown()
}

// IsSelfSequenced reports whether the shard's revisions come from its own log, because
// it has all keys.
func (v *Revisions) IsSelfSequenced() bool {
	return v.cfg.SelfSequenced && HasOwnRevisions(&v.state.desc)
}

// HasOwnRevisions reports whether a shard of keys may number its writes without the oracle.
func HasOwnRevisions(d *placement.Descriptor) bool {
	return !d.Shared && len(d.Start) == 0 && d.End == nil
}

// chooseSource chooses between the two sources. The oracle takes over with the first
// split.
func (v *Revisions) chooseSource() {
	if v.IsSelfSequenced() {
		v.source = &ownLog{group: v.group, revisions: v, proposals: v.proposals}
	} else {
		v.source = sharedOracle{v.group}
	}
}

// sharedOracle takes revisions from the oracle, which all shards share. The worker asks
// the oracle, and so do the coordinators of transactions over several shards.
type sharedOracle struct{ *group }

func (sharedOracle) assign(wire.Instant, *Output) bool { return false }

func (s sharedOracle) last() kv.Revision {
	return max(s.state.applied.Revision, s.state.compacted)
}

func (sharedOracle) closable(rev kv.Revision) kv.Revision        { return rev }
func (sharedOracle) commitRevision(req *wire.Decide) kv.Revision { return req.Revision }
func (sharedOracle) decided(kv.Revision)                         {}
func (sharedOracle) undecided() bool                             { return false }
func (sharedOracle) cleared(kv.Revision)                         {}
func (sharedOracle) appended(*raftpb.Entry)                      {}
func (sharedOracle) stepDown()                                   {}

// ownLog gives a write the revision after the last one in the log. So there are no
// gaps but by a bump, even after a change of leader. Reads get the last committed revision: a
// later one may be lost with this leader, and another write would get the same revision.
type ownLog struct {
	*group
	revisions *Revisions
	proposals *proposals
	// decisions has the revisions of this leader's recently proposed commit records.
	decisions []decidedRevision
}

// decidedRevision is the revision of a commit record. index is the record's log index,
// 0 until Raft has appended it.
type decidedRevision struct {
	rev   kv.Revision
	index uint64
}

func (o *ownLog) assign(now wire.Instant, out *Output) bool {
	// A transaction that reads the past and writes needs a revision twice.
	v := o.revisions
	for _, ok := v.Needs(); ok; _, ok = v.Needs() {
		t, last := v.Reserve(now), o.lastProposed()
		v.assignReserved(now, t, last+1, o.last(), out)
		// If Raft refused the proposal, its revisions can be reused.
		v.lastAssigned = o.lastProposed()
	}
	return true
}

// last returns the last committed revision on a leader, even if it is not applied here
// yet: followers may have applied it, and served reads.
func (o *ownLog) last() kv.Revision {
	last := max(o.state.applied.Revision, o.state.compacted)
	if !o.role.serving || len(o.proposals.inflight)+len(o.decisions) == 0 {
		return last
	}
	commit := o.role.savedHard.commit // the newest commit index that raft has returned
	if commit == o.state.applied.Index {
		return last
	}
	for _, d := range o.decisions {
		if d.index != 0 && d.index <= commit {
			last = max(last, d.rev)
		}
	}
	for _, it := range o.proposals.inflight {
		switch {
		case it.term != o.role.term:
			continue
		case it.firstInEntry && (it.index == 0 || it.index > commit):
			return last
		}
		last = max(last, it.rev)
	}
	return last
}

// lastProposed returns the last revision in the leader's log.
func (o *ownLog) lastProposed() kv.Revision {
	last := kv.Revision(0)
	if n := len(o.decisions); n > 0 {
		last = o.decisions[n-1].rev
	}
	if list := o.proposals.inflight; len(list) > 0 && list[len(list)-1].term == o.role.term {
		return max(last, list[len(list)-1].rev)
	}
	return max(last, o.last())
}

// closable includes the compaction floor, which a recovered copy may be below.
func (o *ownLog) closable(rev kv.Revision) kv.Revision {
	return min(rev, max(o.state.applied.Revision, o.state.compacted))
}

// commitRevision returns the revision after the last one in the log.
func (o *ownLog) commitRevision(req *wire.Decide) kv.Revision {
	if req.Revision != 0 {
		return req.Revision
	}
	return o.lastProposed() + 1
}

// decided adds a revision, and drops the revisions whose records are applied.
func (o *ownLog) decided(rev kv.Revision) {
	o.decisions = slices.DeleteFunc(o.decisions, func(d decidedRevision) bool {
		return d.index != 0 && d.index <= o.state.applied.Index
	})
	o.decisions = append(o.decisions, decidedRevision{rev: rev})
}

func (o *ownLog) undecided() bool {
	return slices.ContainsFunc(o.decisions, func(d decidedRevision) bool {
		return d.index == 0 || d.index > o.state.applied.Index
	})
}

// cleared raises the last revision in the log: no other shard and no later entry has a
// revision up to rev.
func (o *ownLog) cleared(rev kv.Revision) {
	o.state.applied.Ordered = max(o.state.applied.Ordered, rev)
}

// appended records the index of an entry with this leader's revisions.
func (o *ownLog) appended(e *raftpb.Entry) {
	if !o.role.leader || e.GetTerm() != o.role.term || len(e.GetData()) == 0 {
		return
	}
	switch e.GetData()[0] {
	case kindDecide: // batches need the oracle
		o.decisionAppended(e)
	case kindEffects:
		seq, _ := binary.Uvarint(e.GetData()[1:])
		if i, ok := slices.BinarySearchFunc(o.proposals.inflight, seq, compareSeq); ok {
			o.proposals.inflight[i].index = e.GetIndex()
		}
	}
}

func (o *ownLog) decisionAppended(e *raftpb.Entry) {
	rec, err := decodeDecide(e.GetData()[1:])
	if err != nil || !rec.commit {
		return
	}
	for i := range o.decisions {
		if d := &o.decisions[i]; d.rev == rec.revision && d.index == 0 {
			d.index = e.GetIndex()
		}
	}
}

func (o *ownLog) stepDown() { o.decisions = nil }
