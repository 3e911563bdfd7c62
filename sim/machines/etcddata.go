package machines

import (
	"cmp"
	"slices"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
)

// damage is what is wrong with a member's database.
type damage int

const (
	sound damage = iota
	changedValue
	changedUser
	unreadable
)

// damageEtcd damages a minority of the members, or none.
func (c *cluster) damageEtcd() {
	for _, m := range shuffled(c.world, c.members)[:c.rng.IntN((c.size+1)/2)] {
		m.damage = pick(c.world, []damage{changedValue, changedUser, unreadable})
		m.sayf("%v has damage of kind %d", m, m.damage)
	}
}

// etcdState returns what a process tells of its data.
func (p *process) etcdState() *lifecycle.EtcdState {
	state := *p.disk.etcd
	at := cmp.Or(p.caughtUp, state.Self.Position)
	state.Data = &lifecycle.EtcdData{At: at, Keys: at.Term<<32 | at.Index<<1}
	switch p.damage {
	case changedValue:
		state.Data.Keys++
	case changedUser:
		state.Data.Users++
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
