package machines

import (
	"cmp"
	"errors"
	"time"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// link is the connection that a process dials to a member.
type link struct {
	node placement.Node
	// to is the process that accepted it last.
	to     *process
	dialAt time.Duration
	// refusal is why the other side has been refusing it since refusedAt, or nil.
	refusal   error
	refusedAt time.Duration
}

var (
	errNoAnswer = errors.New("nobody answers")
	errRefused  = errors.New("refused")
)

// latency is the time that a message takes.
const latency = time.Millisecond

// delay returns the time that a question or its answer takes.
func (w *world) delay() time.Duration {
	if w.faulty && w.chance(0.1) {
		return w.upTo(time.Second)
	}
	return latency + w.upTo(20*time.Millisecond)
}

func (p *process) reaches(other *process) bool {
	return other.runs() && other.shards != nil && p.now >= max(p.cutUntil, other.cutUntil)
}

// at returns the process that p reaches at an address, or nil.
func (p *process) at(address string) *process {
	for _, m := range p.machines {
		if m.address == address && p.reaches(m.process) {
			return m.process
		}
	}
	return nil
}

func (p *process) hello() *wire.Hello {
	s := p.state()
	return &wire.Hello{
		Cluster: s.Cluster, Node: s.Self, Origin: p.disk.desc.Origin, Founding: s.Founding.Encode(),
	}
}

// ask asks an address for a report, which may be out of date when it arrives.
func (p *process) ask(address string) {
	p.later(p.delay(), func() {
		report, failure := (*lifecycle.Report)(nil), errNoAnswer
		if other := p.at(address); other != nil {
			body, err := other.state().EncodeReport(other.state().Nodes())
			p.must(err)
			report, failure = lifecycle.DecodeReport(other.hello(), body)
		} else if p.askAboutEtcd(address).State != nil {
			failure = lifecycle.ErrEtcdData
		}
		p.later(p.delay(), func() {
			p.life.Answered(p.clock(), address, report, failure)
			p.step()
		})
	})
}

// askToJoin asks one address after the other. problems are the failures so far.
func (p *process) askToJoin(as kv.NodeID, addresses []string, problems error) {
	if len(addresses) == 0 {
		p.life.JoinFailed(p.clock(), problems, errors.Is(problems, errRefused))
		p.joining = false
		return
	}
	answered := false
	answer := func(joined lifecycle.Joined, err error) {
		switch {
		case answered || !p.runs():
		case err == nil:
			p.life.Joined(joined)
			p.joining = false
		case errors.Is(err, errNoAnswer):
			p.askToJoin(as, addresses[1:], errors.Join(problems, err))
		default:
			p.askToJoin(as, addresses[1:], errors.Join(problems, errRefused, err))
		}
		answered = true
	}
	p.later(p.delay(), func() {
		timeout := time.Duration(0)
		if other := p.at(addresses[0]); other.serves() {
			timeout = requestTimeout
			self := lifecycle.Newcomer{Name: p.name, Peer: p.address, Joins: true, As: as}
			other.letIn(self, answer)
		}
		p.later(timeout, func() { answer(lifecycle.Joined{}, errNoAnswer) })
	})
}

// link returns the link to a member, nil if there is none.
func (p *process) link(id kv.NodeID) *link {
	for _, l := range p.links {
		if l.node.ID == id {
			return l
		}
	}
	return nil
}

func (p *process) isUp(l *link) bool {
	return l != nil && p.reaches(l.to) && !l.to.shards.IsGone(p.id())
}

func (p *process) isConnected(id kv.NodeID) bool { return id == p.id() || p.isUp(p.link(id)) }

// dial keeps a link to each member, once the node has a founding.
func (p *process) dial() {
	if !p.state().Founding.Exists() {
		return
	}
	var links []*link
	for _, node := range p.peers() {
		l := cmp.Or(p.link(node.ID), &link{})
		l.node, links = node, append(links, l)
		if !p.isUp(l) && p.now >= l.dialAt {
			l.dialAt = p.now + p.upTo(time.Second)
			p.later(p.delay(), func() { p.handshake(l) })
		}
	}
	p.links = links
}

func (p *process) handshake(l *link) {
	other := p.at(l.node.Peer)
	if other == nil {
		return
	}
	switch err := other.admit(p.hello(), l.node.ID); {
	case errors.Is(err, lifecycle.ErrPeerRemoved):
		p.end(lifecycle.ErrDropped)
	case err != nil:
		l.refusal, l.refusedAt = err, cmp.Or(l.refusedAt, p.now)
	case p.admit(other.hello(), p.id()) != nil:
	case p.owner != other.owner:
		p.failf("%v and %v are of two clusters, and connect", p.machine, other.machine)
	default:
		l.to, l.refusal, l.refusedAt = other, nil, 0
	}
}

// admit checks a hello that is meant for a node.
func (p *process) admit(h *wire.Hello, to kv.NodeID) error {
	p.must(p.life.Heard(p.clock(), h))
	s := p.state()
	if to != s.Self.ID || h.Node.ID == to {
		return errRefused
	}
	if err := s.Admit(h); err != nil || s.Knows(h.Node.ID) {
		return err
	}
	if p.store != nil {
		p.store.worker.RefreshMap(p.clock())
	}
	return errRefused
}

func (p *process) refusals() (list []lifecycle.Refusal) {
	for _, l := range p.links {
		if l.refusal != nil {
			list = append(list, lifecycle.Refusal{
				By:     wire.Node{ID: l.node.ID, Name: l.node.Name, Peer: l.node.Peer},
				Reason: l.refusal.Error(), For: p.now - l.refusedAt, WasAccepted: l.to != nil,
			})
		}
	}
	return list
}

// send sends a message, and reports false if there is no connection.
func (p *process) send(to kv.NodeID, m wire.Message) bool {
	from, receiver := p.id(), p
	if l := p.link(to); p.isUp(l) {
		receiver = l.to
	} else if to != from {
		return false
	}
	m, _, err := wire.DecodeMessage(wire.AppendMessage(nil, &m))
	p.must(err)
	receiver.later(latency, func() { receiver.receive(from, m) })
	return true
}
