package machines

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/kv"
)

// In the logs of killEtcd, each entry makes the revision of its index.
const (
	// forkIndex is the last entry that the leader of deposedTerm has in common with the others.
	forkIndex, deposedTerm = 96, 2
	// The entry compactionIndex compacts at compactedRevision, and grants a lease.
	compactionIndex, compactedRevision = 99, 90
)

// damage is what is wrong with a member's database.
type damage int

const (
	sound damage = iota
	changedValue
	changedUser
	unreadable
)

// etcdData returns the data of a sound member, without the hashes of keys.
func etcdData(at lifecycle.EtcdPosition) *lifecycle.EtcdData {
	d := &lifecycle.EtcdData{
		Revision: kv.Revision(at.Index), CommittedIndex: forkIndex, CommittedRevision: forkIndex,
	}
	if at.Term != deposedTerm && at.Index >= compactionIndex {
		d.Compacted = compactedRevision
		d.Leases = lifecycle.EtcdTable{Hash: 1, Since: compactionIndex}
	}
	return d
}

// damageEtcd damages a minority of the members, or none.
func (c *cluster) damageEtcd() {
	for _, m := range shuffled(c.world, c.members)[:c.rng.IntN((c.size+1)/2)] {
		m.damage = pick(c.world, []damage{changedValue, changedUser, unreadable})
		m.sayf("%v has damage of kind %d", m, m.damage)
	}
}

// etcdState returns what a member tells of its data.
func (m *machine) etcdState(spans []lifecycle.EtcdSpan) *lifecycle.EtcdState {
	state, data := *m.disk.etcd, *m.disk.etcd.Data
	for _, span := range spans {
		hash := uint64(max(span.From, data.Compacted)<<16 | min(span.To, data.Revision))
		if state.Self.Position.Term == deposedTerm && span.To > forkIndex {
			hash |= 1 << 32
		}
		if m.damage == changedValue {
			hash |= 1 << 33
		}
		data.Keys = append(data.Keys, lifecycle.EtcdKeys{EtcdSpan: span, Hash: hash})
	}
	switch state.Data = &data; m.damage {
	case changedUser:
		data.Users.Hash++
	case unreadable:
		state.Data = &lifecycle.EtcdData{Unreadable: "a page is damaged"}
	}
	return &state
}

// checkSound fails the run if the source of a node was damaged, or a sound cluster has findings.
func (c *cluster) checkSound(m *machine, t *lifecycle.Takeover) {
	isDamaged := func(m *machine) bool { return m.damage != sound }
	switch source := c.members[t.Source-1]; {
	case isDamaged(source):
		c.failf("%v serves the damaged data of %v", m, source)
	case len(t.Findings) == 0:
	case slices.ContainsFunc(c.members, isDamaged):
		c.result.Reached["damage is outvoted"]++
	default:
		c.failf("all members are sound, but: %q", t.Findings)
	}
}
