package machines

import (
	"slices"
	"time"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
)

// RunTakeover is Run for a cluster that begins with the data of an etcd.
func RunTakeover(seed uint64) Result { return runFrom(seed, (*cluster).takeOver, 0) }

// takeOver starts the members of a killed etcd. Some may start much later, and a majority may go
// back to etcd for a while.
func (c *cluster) takeOver() bool {
	c.size, c.joinsToo = pick(c.world, []int{1, 2, 3, 3, 3, 4, 5}), false
	c.replicas = 5 // see isEtcds
	committed := c.killEtcd()
	c.damageEtcd()
	order := shuffled(c.world, c.members)
	if c.size > 1 && c.chance(0.1) {
		c.startEmptyBeside(order[0], order[1:])
		return false
	}
	early := c.size - c.rng.IntN(c.size/2+1)
	c.startAll(order[:early])
	for end := c.now + c.upTo(30*time.Second); c.now < end && !c.hasSource(); {
		c.wait(10 * latency)
	}
	if c.chance(0.3) && c.resumeEtcd(committed.Term+1) {
		committed.Term++
		c.result.Reached["etcd goes on"]++
		c.startAll(c.members)
		c.wait(15 * time.Second)
		c.checkSource(committed)
		return false // a source that the others have left behind needs a restart
	}
	c.wait(c.upTo(10 * time.Second))
	if early < c.size && c.hasSource() {
		c.result.Reached["a majority takes over"]++
	}
	c.startAll(order[early:])
	c.await("all members to vote", c.isWhole)
	c.checkSource(committed)
	return true
}

// killEtcd creates the members, and returns the last entry that a majority of them has. Each other
// one lags and may not know the last member, or has led an earlier term.
func (c *cluster) killEtcd() lifecycle.EtcdPosition {
	committed := lifecycle.EtcdPosition{Term: 3, Index: 100}
	var listed []lifecycle.EtcdMember
	for i := range c.size {
		m := c.newMachine()
		c.members = append(c.members, m)
		listed = append(listed,
			lifecycle.EtcdMember{ID: lifecycle.EtcdID(i + 1), Name: m.name, Peer: m.address})
	}
	for rank, i := range c.rng.Perm(c.size) {
		own := &lifecycle.EtcdState{Cluster: 1, Self: listed[i], Members: listed}
		at := committed
		switch {
		case 2*rank <= c.size:
			at.Index += c.rng.Uint64N(3)
		case c.chance(0.5):
			at.Index, own.Members = at.Index-1-c.rng.Uint64N(3), listed[:c.size-1]
		default:
			at.Term, at.Index = at.Term-1, at.Index+5
		}
		own.Self.Position, c.members[i].disk.etcd = at, own
	}
	return committed
}

// startEmptyBeside checks that members without disks don't outvote the one that has the data.
func (c *cluster) startEmptyBeside(kept *machine, emptied []*machine) {
	c.heal()
	c.listFounders()
	kept.switchOn()
	for _, m := range emptied {
		m.wipe()
		m.switchOn()
	}
	if c.wait(15 * time.Second); emptied[0].process.serves() {
		c.failf("%v serves without the data of %v", emptied[0], kept)
	}
}

func (c *cluster) hasSource() bool {
	return slices.ContainsFunc(c.members, func(m *machine) bool { return m.disk.takeover != nil })
}

// resumeEtcd has etcd commit in a new term, if a majority still has its files.
func (c *cluster) resumeEtcd(term uint64) bool {
	left := slices.DeleteFunc(slices.Clone(c.members), func(m *machine) bool {
		return m.disk.etcd == nil || len(m.disk.etcd.Members) < c.size
	})
	if 2*len(left) <= c.size {
		return false
	}
	for _, m := range left {
		m.switchOff()
		own := *m.disk.etcd
		own.Self.Position, m.disk.etcd = lifecycle.EtcdPosition{Term: term, Index: 200}, &own
	}
	return true
}

// checkSource fails the run if a node serves without an entry that etcd has committed, or
// serves damaged data.
func (c *cluster) checkSource(committed lifecycle.EtcdPosition) {
	for _, m := range c.members {
		if t := m.disk.takeover; m.process.serves() {
			source, _ := t.Member(t.Source)
			if at := source.Position; at.Term < committed.Term || at.Index < committed.Index {
				c.failf("%v serves %+v, but etcd has committed %+v", m, at, committed)
			}
			c.checkSound(m, t)
		}
	}
}

// elect runs the round after a step, as package takeover does.
func (p *process) elect(e *lifecycle.Election, last lifecycle.ElectionStep) {
	answers := map[string]lifecycle.EtcdAnswer{}
	for _, address := range last.Ask {
		answers[address] = p.askAboutEtcd(address)
	}
	e.Own = *p.etcdState()
	p.later(p.delay(), func() {
		switch step := e.Next(p.clock(), answers); {
		case last.Takeover != nil && step.Confirms(last):
			p.commitTakeover(last.Takeover)
		case step.Stop != nil:
			p.failf("%v is a member, and stops: %v", p.machine, step.Stop)
		case step.Takeover != nil: // it restores
			p.later(p.upTo(3*time.Second), func() { p.elect(e, step) })
		case step.CatchUp != nil && p.canFetchLog(*step.CatchUp):
			p.later(p.upTo(time.Second), func() {
				p.caughtUp = step.CatchUp.Position
				p.elect(e, step)
			})
		default:
			p.later(200*time.Millisecond, func() { p.elect(e, step) })
		}
	})
}

func (p *process) canFetchLog(of lifecycle.EtcdMember) bool {
	told := p.askAboutEtcd(of.Peer).State
	return told != nil && told.Self.Position == of.Position
}

func (p *process) askAboutEtcd(address string) lifecycle.EtcdAnswer {
	if other := p.at(address); other != nil && other.disk.takeover != nil {
		founded := other.state().Founding.Exists()
		return lifecycle.EtcdAnswer{Takeover: other.disk.takeover, Founded: founded}
	}
	for _, m := range p.machines {
		if m.address == address && m.process.runs() && m.disk.etcd != nil &&
			p.now >= max(p.cutUntil, m.cutUntil) {
			return lifecycle.EtcdAnswer{State: m.process.etcdState()}
		}
	}
	return lifecycle.EtcdAnswer{Err: errNoAnswer}
}

// commitTakeover replaces etcd's data by a restored directory, and starts the node on it.
func (m *machine) commitTakeover(t *lifecycle.Takeover) {
	m.sayf("%v takes over the data of member %d", m, t.Source)
	m.flags = flags{founders: m.owner.members[:len(t.Members)]}
	m.restore(uint64(t.Source))
	m.disk.takeover = t
	m.switchOn()
}
