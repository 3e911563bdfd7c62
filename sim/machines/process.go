package machines

import (
	"cmp"
	"time"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
)

// process carries out the steps of a lifecycle.Machine, as package node does.
type process struct {
	*machine
	life *lifecycle.Machine
	// shards is nil until the process listens for peers.
	shards *placement.Map
	// joining is true while a request to join is under way.
	joining   bool
	restarted bool
	greetedAt time.Duration
	links     []*link
	// store is nil until the node has a role.
	store *store
	// caughtUp is the end of the log of etcd that it has fetched, if any.
	caughtUp lifecycle.EtcdPosition
}

func (p *process) runs() bool { return p != nil && p.machine.process == p }

func (p *process) serves() bool { return p.runs() && p.store != nil }

// later schedules an event that is dropped if the process ends before.
func (p *process) later(d time.Duration, do func()) {
	p.after(d, func() {
		if p.runs() {
			do()
		}
	})
}

// state is the machine's state with the current map.
func (p *process) state() *lifecycle.State {
	s := p.life.State()
	s.Map = cmp.Or(p.shards, s.Map)
	return &s
}

func (p *process) id() kv.NodeID { return p.life.State().Self.ID }

func (p *process) begin() {
	if own := p.disk.etcd; own != nil {
		p.elect(&lifecycle.Election{Own: *own}, lifecycle.ElectionStep{})
		return
	}
	if desc := p.disk.desc; desc != nil {
		p.must(p.life.Load(*desc, p.disk.engine))
	}
	p.restarted = p.state().Role != wire.RoleUndecided
	p.tick()
}

func (p *process) tick() {
	p.later(lifecycle.StepInterval, p.tick)
	if p.step(); !p.runs() || p.shards == nil {
		return
	}
	p.dial()
	if p.store == nil || p.now-p.greetedAt >= time.Second {
		p.greetedAt = p.now
		p.greet(p.life.Member().Greetings())
	}
}

func (p *process) greet(greetings []member.Greeting) {
	for _, g := range greetings {
		p.send(g.To, g.Message)
	}
}

func (p *process) step() {
	if p.joining {
		return
	}
	step := p.life.Next(p.clock(), p.status())
	if p.greet(step.Send); step.Stop != nil {
		p.end(step.Stop)
		return
	}
	for _, address := range step.Ask {
		p.ask(address)
	}
	switch {
	case step.Join != nil:
		p.joining = true
		p.askToJoin(step.Join.As, step.Join.Addresses, nil)
	case step.Open != nil:
		p.open(step.Open)
	case p.shards != nil:
		p.learn(step.Map)
		if p.store == nil && p.state().Role != wire.RoleUndecided {
			p.openStore()
		}
	}
}

func (p *process) status() lifecycle.Status {
	if p.shards == nil {
		return lifecycle.Status{}
	}
	st := lifecycle.Status{WallTime: int64(p.clock()), Map: p.shards, Refusals: p.refusals()}
	if p.store != nil {
		st.HasLeader = p.store.worker.SystemState().Leader != 0
		st.Drained = p.isLeaving(p.id()) && len(p.store.worker.Replicas().Status()) == 0
	}
	return st
}

func (p *process) isLeaving(id kv.NodeID) bool {
	node := p.shards.Node(id)
	return node != nil && node.State == placement.NodeLeaving
}

// open writes the description and then the engine. The process may be killed in between.
func (p *process) open(desc *lifecycle.Description) {
	if p.disk.desc = desc; p.faulty && p.chance(0.1) {
		p.end(nil)
		return
	}
	p.must(p.life.Open(p.clock(), p.disk.engine))
	p.learn(p.life.State().Map)
	p.step()
}

// learn takes a map if it is newer, and stores it a moment later.
func (p *process) learn(m *placement.Map) {
	if m == nil || p.shards != nil && !m.NewerThan(p.shards) {
		return
	}
	if p.shards = m; p.store != nil {
		p.store.worker.UpdateMap(p.clock(), m)
	}
	if len(m.Nodes) == 0 {
		return
	}
	p.later(lifecycle.StepInterval, func() {
		var peers []kv.NodeID
		for _, node := range p.peers() {
			peers = append(peers, node.ID)
		}
		p.life.Member().SetPeers(peers)
		p.must(lifecycle.KeepMap(p.disk.engine, p.shards))
		p.disk.desc.Node = p.id()
	})
}

// named returns the map with its nodes.
func (p *process) named() *placement.Map {
	m := *p.shards
	if len(m.Nodes) == 0 {
		m.Nodes, m.System.Replicas = p.state().Nodes(), p.owner.replicas
	}
	return &m
}

func (p *process) peers() []placement.Node { return p.state().Others() }

func (p *process) receive(from kv.NodeID, m wire.Message) {
	if m.Greeting == nil {
		if p.store != nil {
			p.store.worker.Receive(p.clock(), from, m)
			p.store.pass()
		}
		return
	}
	answers, err := p.life.Receive(from, m.Greeting)
	if p.greet(answers); err != nil {
		p.end(err)
		return
	}
	if p.step(); p.serves() {
		p.store.tellPeers()
	}
}

// letIn answers a request to join.
func (p *process) letIn(n lifecycle.Newcomer, answer func(lifecycle.Joined, error)) {
	m := p.named()
	done := func(id kv.NodeID, err error) {
		s := p.state()
		answer(lifecycle.Joined{
			Cluster: s.Cluster, Node: id, Map: p.named(), Founding: s.Founding,
		}, err)
	}
	reports := func() (*placement.Reports, error) { return p.reports(), nil }
	next, id, err := n.Admit(m, p.isConnected, reports)
	if err != nil || !next.NewerThan(m) {
		done(id, err)
		return
	}
	p.store.submit(worker.Request{Map: &wire.MapRequest{Next: next.Encode()}},
		func(r worker.Reply) { done(id, r.Err) })
}

// reports returns the status of all nodes, as this one gets it.
func (p *process) reports() *placement.Reports {
	answers := []kv.StatusAnswer{p.answer()}
	for _, l := range p.links {
		if p.isUp(l) && l.to.serves() {
			answers = append(answers, l.to.answer())
		}
	}
	return placement.NewReports(answers)
}

func (p *process) answer() kv.StatusAnswer {
	st := kv.Status{Shards: p.store.worker.Replicas().Status()}
	st.Replicas, st.MapVersion = p.owner.replicas, p.shards.Version()
	for _, node := range p.state().Nodes() {
		st.Nodes = append(st.Nodes, kv.NodeStatus{
			ID: node.ID, Connected: p.isConnected(node.ID), Leaving: p.isLeaving(node.ID),
		})
	}
	return kv.StatusAnswer{Node: p.id(), Status: st}
}
