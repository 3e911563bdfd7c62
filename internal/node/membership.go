package node

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/member"
	"github.com/miruvor/miruvor/internal/wire"
	"github.com/miruvor/miruvor/internal/worker"
)

// membership exchanges greetings with the peers, until the node knows its role and as
// long as it runs. It has a goroutine of its own, since a greeting may flush the engine.
type membership struct {
	*resources
	// received has the greetings that run has not handled yet.
	received chan greeting

	// mu guards the fields below. It is held during flushes, so no goroutine that reads
	// messages or ticks the workers may take it.
	mu     sync.Mutex
	member *member.Member
	// restarted says that the node had its role before this start.
	restarted bool
}

// greeting is a greeting with its sender.
type greeting struct {
	from kv.NodeID
	*wire.Greeting
}

// receivedMax bounds the greetings that wait. More are dropped: peers repeat them.
const receivedMax = 1024

// The pause between two rounds of greetings, before and after the node has its role.
const (
	greetPauseUndecided = 100 * time.Millisecond
	greetPause          = time.Second
)

func (m *membership) role() wire.Role {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.member.Role()
}

func (m *membership) identity() member.Identity {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.member.Identity()
}

func (m *membership) setPeers(ids []kv.NodeID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.member.SetPeers(ids)
}

// run greets the peers and handles their greetings, until the node stops.
func (m *membership) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case g := <-m.received:
			m.receive(g.from, g.Greeting)
		case now := <-timer.C:
			timer.Reset(m.greet())
			if err := m.checkRefusals(now); err != nil {
				m.fail(err)
				return
			}
		case <-m.stopping.Done():
			return
		}
	}
}

// enqueue passes a peer's greeting to run. It does not block.
func (m *membership) enqueue(from kv.NodeID, g *wire.Greeting) {
	select {
	case m.received <- greeting{from, g}:
	default:
	}
}

// greet sends a greeting to every peer, and returns the time until the next round.
func (m *membership) greet() time.Duration {
	m.mu.Lock()
	greetings := m.member.Greetings()
	undecided := m.member.Role() == wire.RoleUndecided
	m.mu.Unlock()
	for _, g := range greetings {
		m.transport.Send(g.To, g.Message)
	}
	if undecided {
		return greetPauseUndecided
	}
	return greetPause
}

// receive handles a peer's greeting.
func (m *membership) receive(from kv.NodeID, g *wire.Greeting) {
	m.mu.Lock()
	answers, err := m.member.Receive(from, g)
	m.mu.Unlock()
	for _, a := range answers {
		m.transport.Send(a.To, a.Message)
	}
	switch {
	case errors.Is(err, member.ErrReplaced):
		m.fail(fmt.Errorf("%w. Start the node with that one. If %s is no copy, but the directory "+
			"itself that was set aside or taken back, rename it to %[2]s.aside and run "+
			"miruvor rebuild --undo %[2]s.aside. If it is an old copy, such as a snapshot, start "+
			"the node with an empty directory; if most nodes have old copies, see "+
			"miruvor recover --help first", err, m.dir.path))
	case err != nil:
		m.fail(fmt.Errorf("membership: %w", err))
	}
	m.spreadPeers()
}

// spreadPeers passes the incarnations of the peers to the workers.
func (m *membership) spreadPeers() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for node, peer := range m.member.Peers() {
		inc, kinds := peer.ReplicaIncarnation(), peer.Kinds
		for _, t := range m.threads.get() {
			t.inbox.put(event{run: func(_ wire.Instant, w *worker.Worker) {
				w.Replicas().SetPeer(node, inc, kinds)
			}})
		}
	}
}
