package node

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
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
	// changes has the calls of member by other goroutines.
	changes chan func()
	// member flushes the engine, so after open only run uses it.
	member *member.Member
	// lost is member.Lost, which never changes.
	lost member.Lost
	// restarted says that the node had its role before this start.
	restarted bool
	// metHolder says that a node of a shard has told its role since the start: the cluster may
	// have data.
	metHolder atomic.Bool

	// mu guards published.
	mu        sync.Mutex
	published memberState
}

// memberState is a copy of what the member knows. It is replaced, and never changed.
type memberState struct {
	identity member.Identity
	peers    map[kv.NodeID]member.Peer
	recorded map[kv.NodeID]kv.Incarnation
	clients  map[kv.NodeID]string
	// waiting are the peers whose answer an undecided node needs.
	waiting []kv.NodeID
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

// state returns what the member knew after its last call. It does not wait for a flush.
func (m *membership) state() memberState {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.published
}

// publish updates the state after a call of the member.
func (m *membership) publish() {
	state := memberState{
		identity: m.member.Identity(), peers: maps.Clone(m.member.Peers()),
		recorded: maps.Clone(m.member.Recorded()), clients: maps.Clone(m.member.Clients()),
		waiting: m.member.Waiting(),
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.published = state
}

func (m *membership) role() wire.Role { return m.identity().Role }

func (m *membership) identity() member.Identity { return m.state().identity }

// change has run call f, and waits for that. It reports false if the node stops before.
func (m *membership) change(f func(*member.Member)) bool {
	done := make(chan struct{})
	call := func() {
		f(m.member)
		m.publish()
		close(done)
	}
	select {
	case m.changes <- call:
		<-done
		return true
	case <-m.stopping.Done():
		return false
	}
}

func (m *membership) setPeers(ids []kv.NodeID) {
	m.change(func(mb *member.Member) { mb.SetPeers(ids) })
}

// run greets the peers and handles their greetings, until the node stops.
func (m *membership) run() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case g := <-m.received:
			m.receive(g.from, g.Greeting)
		case call := <-m.changes:
			call()
		case now := <-timer.C:
			timer.Reset(m.greet())
			if err := cmp.Or(m.checkCopies(now), m.checkRefusals(now)); err != nil {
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
	for _, g := range m.member.Greetings() {
		m.transport.Send(g.To, g.Message)
	}
	if m.member.Role() == wire.RoleUndecided {
		return greetPauseUndecided
	}
	return greetPause
}

// receive handles a peer's greeting.
func (m *membership) receive(from kv.NodeID, g *wire.Greeting) {
	if !m.metHolder.Load() && g.Role != wire.RoleUndecided && m.shards.Map().HasReplica(from) {
		m.metHolder.Store(true)
	}
	answers, err := m.member.Receive(from, g)
	m.publish()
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

// spreadPeers passes the incarnations of the peers to the workers. The lock keeps an older
// state from arriving after a newer one.
func (m *membership) spreadPeers() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for node, peer := range m.published.peers {
		inc, kinds := peer.ReplicaIncarnation(), peer.Kinds
		for _, t := range m.threads.get() {
			t.inbox.put(event{run: func(_ wire.Instant, w *worker.Worker) {
				w.Replicas().SetPeer(node, inc, kinds)
			}})
		}
	}
}
