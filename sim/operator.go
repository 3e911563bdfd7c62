package sim

import (
	"fmt"
	"time"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/verdict"
	"github.com/miruvor/miruvor/internal/kv"
)

// procedure is a series of commands by which an operator changes the members. Several may run at
// once. Like node/admin_nodes.go, a command changes the map, and succeeds when placement.Assess
// says so. The operator relies on that at once.
type procedure struct {
	*mapChanges
	// name is that of the node that it adds, old the node that it takes away.
	name     string
	old      kv.NodeID
	commands []command
}

// command makes an attempt at a node, by its map and reports. It is repeated at any node until it
// is done.
type command func(via *node, m *placement.Map, r *placement.Reports) (done bool)

const (
	// joinersMax is how many nodes can join in a run.
	joinersMax = 3
	// commandPause is the mean time between two attempts.
	commandPause = 30 * time.Millisecond
	// proceduresMax is how many may run at once.
	proceduresMax = 3
)

// operate begins a procedure.
func (c *mapChanges) operate() {
	if c.procedures == proceduresMax {
		return
	}
	p := &procedure{mapChanges: c, name: fmt.Sprint("new", int64(c.now)), old: c.anybody().id}
	add, addLearner := p.add((*placement.Map).Join), p.add((*placement.Map).JoinAsLearner)
	c.probe.struck(FaultJoin)
	if c.cfg.Recover { // which has an operator of its own, who takes over at any time
		p.attempt([]command{add, p.remove}[c.rng.IntN(2)])
		return
	}
	choices := [][]command{
		{add},
		{p.remove},
		{add, p.remove},
		{addLearner, p.promote},
		{addLearner, p.promote, p.remove},
		{addLearner, p.regret, p.remove},
		{p.drain(c.endNode), p.remove},
		{add, p.drain(c.endNode), p.remove},
		{p.drain(p.reboot), p.refill},
	}
	p.commands = choices[c.rng.IntN(len(choices))]
	c.procedures++
	p.proceed()
}

func (p *procedure) proceed() {
	if p.attempt(p.commands[0]) {
		p.commands = p.commands[1:]
	}
	if len(p.commands) == 0 {
		p.procedures--
		p.resting = false
		return
	}
	p.after(p.around(commandPause), p.proceed)
}

func (p *procedure) attempt(do command) (done bool) {
	via := p.anybody()
	if !via.serves() || via.pausedUntil > p.now {
		return false
	}
	m := p.named(via.shards.Map())
	return do(via, &m, placement.NewReports(via.answers()))
}

// request asks for a map, unless the command was refused.
func (p *procedure) request(via *node, what string, next placement.Map, refusal error) {
	if refusal == nil {
		p.trace.sayf("%v is asked to %s, by shard map %d: %v", via.id, what, next.Version(), next)
		via.ask(&next)
	}
}

// stateOf returns the state of a node by the newest map. A real command gets that from the system
// shard before it waits, and so never takes an older state for its own work.
func (p *procedure) stateOf(id kv.NodeID) placement.NodeState {
	if n := p.shards.Node(id); n != nil {
		return n.State
	}
	return placement.NodeMember
}

// added returns the node that the procedure has added, 0 if there is none any more.
func (p *procedure) added() kv.NodeID {
	if n := p.shards.Named(p.name); n != nil {
		return n.ID
	}
	return 0
}

func (p *procedure) add(
	join func(*placement.Map, string, string, *placement.Reports) (placement.Map, error),
) command {
	return func(via *node, m *placement.Map, r *placement.Reports) bool {
		if p.added() != 0 || len(m.Nodes) >= p.cfg.Shape.Nodes+joinersMax {
			return true
		}
		next, err := join(m, p.name, p.name, r)
		p.request(via, "add a node", next, err)
		return false
	}
}

func (p *procedure) promote(via *node, m *placement.Map, r *placement.Reports) bool {
	id := p.added()
	switch known := m.Node(id); {
	case id == 0, p.stateOf(id) == placement.NodeDrained:
		return true
	case known == nil:
	case known.State == placement.NodeLearner:
		next, err := verdict.Judge(m, r).Promote(id)
		p.request(via, "promote "+id.String(), next, err)
	case verdict.Judge(m, r).Votes(id) == nil:
		p.checkVotes(id, m)
		p.reboot(p.anybody())
		return true
	}
	return false
}

// regret lets the new node run for a while, and then makes it the one to take away.
func (p *procedure) regret(*node, *placement.Map, *placement.Reports) bool {
	if id := p.added(); id != 0 {
		p.old = id
	}
	return p.chance(0.03)
}

// isIndispensable reports whether too few voters would be left without the old node for the faults
// of this run.
func (p *procedure) isIndispensable(m *placement.Map) bool {
	least := p.leastNodes()
	if p.cfg.Recover {
		least = 3
	}
	return m.Node(p.old).State == placement.NodeMember && m.Voters() <= least
}

// remove removes the old node. changeNodes switches it off as soon as the map drops it.
func (p *procedure) remove(via *node, m *placement.Map, r *placement.Reports) bool {
	switch known := m.Node(p.old); {
	case known == nil:
	case known.State == placement.NodeGone:
		return true
	case p.isIndispensable(m):
		return !p.shards.NewerThan(m)
	case known.State != placement.NodeLeaving:
		next, err := m.Leave(p.old, r)
		p.request(via, "remove "+p.old.String(), next, err)
	case verdict.Judge(m, r).HasLeft(p.old) == nil:
		next, err := m.Remove(p.old)
		p.request(via, "drop "+p.old.String(), next, err)
	}
	return false
}

// drain drains the old node, and then switches it off.
func (p *procedure) drain(switchOff func(*node)) command {
	var since uint64 // the version of a map in which it was drained
	return func(via *node, m *placement.Map, r *placement.Reports) bool {
		n := p.nodes[p.old]
		switch state := p.stateOf(p.old); {
		case n.drainer != nil && n.drainer != p:
			return true
		case m.Node(p.old) == nil:
		case state == placement.NodeMember && !p.isIndispensable(m):
			next, err := m.Drain(p.old, r)
			p.request(via, "drain "+p.old.String(), next, err)
		case state != placement.NodeDrained:
			return true
		case since == 0:
			since, n.drainer = p.shards.Version(), p
		case m.Version() >= since && verdict.Judge(m, r).MayGo(p.old) == nil:
			p.checkUnneeded(n)
			switchOff(n)
			return true
		}
		return false
	}
}

func (p *procedure) refill(via *node, m *placement.Map, _ *placement.Reports) bool {
	n := p.nodes[p.old]
	if n.drainer != p {
		return true
	}
	if p.stateOf(p.old) != placement.NodeDrained {
		n.drainer = nil
		return true
	}
	next, err := m.Refill(p.old)
	p.request(via, "refill "+p.old.String(), next, err)
	return false
}

// reboot switches a machine off and on again, unless the faults have ended.
func (p *procedure) reboot(n *node) {
	if !p.healed && n.state != down {
		n.crash(0)
		p.faults.restart(n)
	}
}
