package node

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miruvor/miruvor/internal/core/lifecycle"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/core/worker"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/net/transport"
	"github.com/miruvor/miruvor/internal/sched"
)

// membership runs the node's lifecycle.Machine, and exchanges its greetings with the peers. It has
// a goroutine of its own, since the machine may flush the engine.
type membership struct {
	*resources
	// received and heard have the greetings and hellos that run has not handled yet.
	received chan greeting
	heard    chan wire.Hello
	// calls has the calls of machine by other goroutines.
	calls chan func()
	// After open, only run uses machine.
	machine *lifecycle.Machine
	// lost is member.Lost, which never changes.
	lost member.Lost
	// restarted is true if the node had its role before this start.
	restarted bool
	// joined is the answer by which the node joined at this start, or nil.
	joined *transport.Joined
	// entered is closed, and connected set, once the node has a founding and dials its peers.
	entered   chan struct{}
	connected bool
	// drained is lifecycle.Status.Drained.
	drained atomic.Bool

	// mu guards published.
	mu        sync.Mutex
	published memberState
}

func newMembership(r *resources) *membership {
	return &membership{
		resources: r, calls: make(chan func()), entered: make(chan struct{}),
		received: make(chan greeting, receivedMax), heard: make(chan wire.Hello, MembersMax),
	}
}

// memberState is a copy of what the machine knows. It is replaced, and never changed.
type memberState struct {
	lifecycle.State
	identity member.Identity
	peers    map[kv.NodeID]member.Peer
	clients  map[kv.NodeID]string
	// unconfirmed are the peers whose answer an undecided node needs.
	unconfirmed []kv.NodeID
}

// greeting is a greeting with its sender.
type greeting struct {
	from kv.NodeID
	*wire.Greeting
}

// receivedMax bounds the greetings that wait. More are dropped: peers repeat them.
const receivedMax = 1024

// greetPause is the time between two rounds of greetings. An undecided node greets at each step.
const greetPause = time.Second

// state returns what the member knew after its last call. It does not wait for a flush.
func (m *membership) state() memberState {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.published
}

// publish updates the state after a call of the member.
func (m *membership) publish() {
	mb := m.machine.Member()
	state := memberState{
		State: m.machine.State(), identity: mb.Identity(), peers: maps.Clone(mb.Peers()),
		clients: maps.Clone(mb.Clients()), unconfirmed: mb.Waiting(),
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.published = state
}

func (m *membership) role() wire.Role { return m.identity().Role }

func (m *membership) identity() member.Identity { return m.state().identity }

// call has the machine's goroutine call f, and waits. It reports false if the node stops before.
func (m *membership) call(f func()) bool {
	done := make(chan struct{})
	select {
	case m.calls <- func() { f(); close(done) }:
		<-done
		return true
	case <-m.stopping.Done():
		return false
	}
}

// change is call, for a change of the member.
func (m *membership) change(f func(*member.Member)) bool {
	return m.call(func() {
		f(m.machine.Member())
		m.publish()
	})
}

func (m *membership) setPeers(ids []kv.NodeID) {
	m.change(func(mb *member.Member) { mb.SetPeers(ids) })
}

// run passes events to the machine and carries out its steps, until the node stops.
func (m *membership) run() {
	interval := lifecycle.StepInterval
	beat := sched.Beat(interval)
	for greeted := time.Now(); ; {
		var err error
		select {
		case g := <-m.received:
			err = m.receive(g.from, g.Greeting)
		case hello := <-m.heard:
			err = m.machine.Heard(m.cfg.hooks.clock(), &hello)
		case call := <-m.calls:
			call()
		case now := <-beat:
			beat = sched.Beat(interval)
			isDue := now.Sub(greeted).Round(lifecycle.StepInterval) >= greetPause
			if isDue || m.role() == wire.RoleUndecided {
				m.send(m.machine.Member().Greetings())
				greeted = now
			}
		case <-m.stopping.Done():
			return
		}
		if err == nil {
			err = m.step()
		}
		if err != nil {
			m.end(err)
			return
		}
		if next := m.stepInterval(); next != interval {
			interval, beat = next, sched.Beat(next)
		}
	}
}

// stepInterval is long while the node serves. Each wake-up counts on an idle one.
func (m *membership) stepInterval() time.Duration {
	if m.connected && m.role() != wire.RoleUndecided && m.Standing().Leader != 0 && !m.isLeaving() {
		return lifecycle.SettledStepInterval
	}
	return lifecycle.StepInterval
}

// hear passes a hello to run. It does not block: the sender dials again.
func (m *membership) hear(hello *wire.Hello) {
	select {
	case m.heard <- *hello:
	default:
	}
}

// enqueue passes a peer's greeting to run. It does not block.
func (m *membership) enqueue(from kv.NodeID, g *wire.Greeting) {
	m.cfg.Timers.Heard(m.cfg.hooks.clock(), from, g)
	select {
	case m.received <- greeting{from, g}:
	default:
	}
}

func (m *membership) send(greetings []member.Greeting) {
	for _, g := range greetings {
		m.transport.Send(g.To, m.cfg.Timers.Stamp(m.cfg.hooks.clock(), g.To, *g.Message.Greeting))
	}
}

// receive handles a peer's greeting.
func (m *membership) receive(from kv.NodeID, g *wire.Greeting) error {
	before, met := m.role(), m.state().peers
	answers, err := m.machine.Receive(from, g)
	m.publish()
	m.send(answers)
	// Peers need this node's role to give it replicas. One that is new or replaced needs its
	// version too, and may lead before the next round.
	if m.role() != before || !maps.Equal(m.state().peers, met) {
		m.send(m.machine.Member().Greetings())
	}
	m.spreadPeers()
	return err
}

// spreadPeers passes the member's state to the workers. The lock keeps an older state from
// arriving after a newer one.
func (m *membership) spreadPeers() {
	m.mu.Lock()
	defer m.mu.Unlock()
	identity, peers := m.published.identity, m.published.peers
	for _, t := range m.threads.get() {
		t.inbox.put(input{run: func(_ wire.Instant, w *worker.Worker) {
			w.Replicas().SetMember(identity, peers)
		}})
	}
}
