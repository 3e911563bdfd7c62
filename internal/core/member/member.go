package member

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/event"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// ErrReplaced means that another directory has replaced this one.
var ErrReplaced = errors.New("another data directory has taken this node's place")

// Config is the configuration of a Member.
type Config struct {
	Cluster kv.ClusterID
	Self    wire.Node
	// Peers are the other nodes of the cluster.
	Peers []kv.NodeID
	// Level is this node's feature level.
	Level wire.Level
	// Groups has the nodes of each Raft group to which Self will belong.
	Groups [][]kv.NodeID
	// ByQuorum lets a directory of the founding become a founder with a bare quorum.
	ByQuorum bool
	Engine   engine.Engine
	// Bootstrap writes a founder's first state into the batch that makes the node a
	// founder. Discard, unless nil, deletes the data of a restored directory in the
	// batch that makes the node a replacement.
	Bootstrap, Discard func(engine.Batch) error
	// HasNoReplica, unless nil, reports whether the node has no data. Such a node does not turn
	// away a founder's directory, though it has met another one since.
	HasNoReplica func() bool
	Logger       *slog.Logger
}

// Greeting is a greeting to send.
type Greeting struct {
	To      kv.NodeID
	Message wire.Message
}

// Peer has the information from a peer's last greeting.
type Peer struct {
	Node wire.Node
	Role wire.Role
	// Level is its feature level.
	Level wire.Level
}

// ReplicaIncarnation returns the incarnation in the peer's entries of shard
// descriptors.
func (p Peer) ReplicaIncarnation() kv.Incarnation {
	return replicaIncarnation(p.Role, p.Node.Incarnation)
}

// Member is a node's membership. One goroutine uses it.
type Member struct {
	cfg Config
	id  Identity
	// recorded has the peers' durably recorded incarnations.
	recorded map[kv.NodeID]kv.Incarnation
	// confirmed has the peers that know no other directory of this node, with the
	// incarnation that they have on record for it.
	confirmed map[kv.NodeID]kv.Incarnation
	// replaced has the peers that have greeted as replacements.
	replaced map[kv.NodeID]bool
	peers    map[kv.NodeID]Peer
	clients  map[kv.NodeID]string
	lost     Lost
}

// Open reads the directory's identity, or creates one with the incarnation of cfg.Self.
// It refuses the directory of another node.
func Open(cfg Config) (*Member, error) {
	id, ok, err := LoadIdentity(cfg.Engine)
	if err != nil {
		return nil, err
	}
	if !ok {
		id = Identity{
			Format: Format, Cluster: cfg.Cluster, Node: cfg.Self.ID, Name: cfg.Self.Name,
			Incarnation: cfg.Self.Incarnation, Level: cfg.Level,
		}
		if err := WriteIdentity(cfg.Engine, id); err != nil {
			return nil, err
		}
	}
	if err := id.Matches(cfg.Cluster, cfg.Self.ID, cfg.Self.Name); err != nil {
		return nil, err
	}
	cfg.Self.Incarnation = id.Incarnation
	known, err := LoadPeers(cfg.Engine)
	if err != nil {
		return nil, err
	}
	lost, err := LoadLost(cfg.Engine)
	if err != nil {
		return nil, err
	}
	clients, err := loadClients(cfg.Engine, known)
	if err != nil {
		return nil, err
	}
	m := &Member{
		cfg: cfg, id: id, recorded: known, clients: clients, lost: lost,
		confirmed: map[kv.NodeID]kv.Incarnation{}, peers: map[kv.NodeID]Peer{},
		replaced: map[kv.NodeID]bool{},
	}
	return m, nil
}

// Enter durably adds to what the directory knows of its founding. Only then can it get a role. With
// replaces, an undecided node becomes a replacement at once.
func (m *Member) Enter(f Founding, replaces bool) error {
	before, role := m.id.Founding, m.id.Role
	m.id.Founding = before.Merge(f)
	if replaces && role == wire.RoleUndecided {
		return m.become(wire.RoleReplacement)
	}
	err := m.decide()
	if err != nil || m.id.Role != role || m.id.Founding.Encode() == before.Encode() {
		return err
	}
	return WriteIdentity(m.cfg.Engine, m.id)
}

// WriteIdentity durably stores the identity in an engine. Open does so if there is
// none.
func WriteIdentity(e engine.Engine, id Identity) error {
	b := e.NewBatch()
	if err := id.put(b); err != nil {
		return err
	}
	return commitDurably(e, b)
}

// Role returns the node's role in its cluster.
func (m *Member) Role() wire.Role { return m.id.Role }

// Identity returns the directory's record of the node.
func (m *Member) Identity() Identity { return m.id }

// Recorded returns the incarnations of the peers that this directory has ever heard from.
func (m *Member) Recorded() map[kv.NodeID]kv.Incarnation { return m.recorded }

// Lost returns the peers that a recovery has taken as lost. They never change.
func (m *Member) Lost() Lost { return m.lost }

// Peers returns the peers that have sent a greeting since the start.
func (m *Member) Peers() map[kv.NodeID]Peer { return m.peers }

// Waiting returns the peers whose answer an undecided node still needs.
func (m *Member) Waiting() []kv.NodeID {
	if m.id.Role != wire.RoleUndecided {
		return nil
	}
	var list []kv.NodeID
	for _, peer := range m.cfg.Peers {
		if !m.isConfirmed(peer) {
			list = append(list, peer)
		}
	}
	slices.Sort(list)
	return list
}

// SetPeers replaces the other nodes of the cluster.
func (m *Member) SetPeers(peers []kv.NodeID) {
	m.cfg.Peers = peers
	for id := range m.peers {
		if !slices.Contains(peers, id) {
			delete(m.peers, id)
		}
	}
}

// Greetings returns one greeting for each peer, to send about once a second.
func (m *Member) Greetings() []Greeting {
	list := make([]Greeting, 0, len(m.cfg.Peers))
	for _, peer := range m.cfg.Peers {
		list = append(list, m.greet(peer, false, 0))
	}
	return list
}

func (m *Member) greet(to kv.NodeID, reply bool, known kv.Incarnation) Greeting {
	self := m.cfg.Self
	self.Incarnation = cmp.Or(m.confirmed[to], self.Incarnation)
	return Greeting{To: to, Message: wire.Message{Greeting: &wire.Greeting{
		Node: self, Role: m.id.Role, Reply: reply, Known: known,
		Level: m.cfg.Level, FoundersLevel: m.id.FoundingLevel(),
	}}}
}

// Receive takes a peer's greeting and returns the answer to it, if one is due.
// It returns ErrReplaced if this node must stop (invariant 3).
func (m *Member) Receive(from kv.NodeID, g *wire.Greeting) ([]Greeting, error) {
	if from != g.Node.ID || !slices.Contains(m.cfg.Peers, from) {
		return nil, nil
	}
	if err := m.learnFoundersLevel(g.FoundersLevel); err != nil {
		return nil, err
	}
	if g.Role == wire.RoleReplacement {
		m.replaced[from] = true
	}
	if g.Reply {
		if err := m.meet(g); err != nil {
			return nil, err
		}
		return nil, m.receiveReply(from, g.Known)
	}
	before := m.recorded[from]
	if before == 0 && g.Role == wire.RoleUndecided && m.lost.Has(from, 0) {
		return []Greeting{m.greet(from, true, unmet)}, nil
	}
	replaces := before != g.Node.Incarnation && (g.Role == wire.RoleReplacement ||
		g.Role == wire.RoleFounder && m.cfg.HasNoReplica != nil && m.cfg.HasNoReplica())
	if before == 0 || replaces {
		if err := m.record(from, g.Node.Incarnation); err != nil {
			return nil, err
		}
	}
	if err := m.meet(g); err != nil {
		return nil, err
	}
	if replaces {
		before = g.Node.Incarnation
	}
	return []Greeting{m.greet(from, true, before)}, nil
}

// learnFoundersLevel records with which release the cluster began, unless the node knows that.
func (m *Member) learnFoundersLevel(level wire.Level) error {
	if level == 0 || m.id.FoundersLevel != 0 || m.id.Role == wire.RoleFounder {
		return nil
	}
	m.id.FoundersLevel = level
	if m.id.Role == wire.RoleUndecided {
		return nil // it is stored with the role
	}
	return WriteIdentity(m.cfg.Engine, m.id)
}

// meet remembers what a peer says of itself, if its incarnation is recorded.
func (m *Member) meet(g *wire.Greeting) error {
	if m.recorded[g.Node.ID] != g.Node.Incarnation || g.Role == wire.RoleUndecided {
		return nil
	}
	m.peers[g.Node.ID] = Peer{Node: g.Node, Role: g.Role, Level: g.Level}
	return m.recordClient(g.Node)
}

// record stores a peer's incarnation durably (invariant 2).
func (m *Member) record(peer kv.NodeID, inc kv.Incarnation) error {
	value := binary.BigEndian.AppendUint64(nil, uint64(inc))
	if err := m.store(peer, keyspace.PeerKey(nil, peer), value); err != nil {
		return err
	}
	m.recorded[peer] = inc
	return nil
}

// store writes an entry about a peer durably.
func (m *Member) store(peer kv.NodeID, key, value []byte) error {
	b := m.cfg.Engine.NewBatch()
	err := b.Set(key, value)
	if err == nil {
		err = commitDurably(m.cfg.Engine, b)
	}
	if err != nil {
		return fmt.Errorf("peer %v: %w", peer, err)
	}
	return nil
}

// receiveReply handles a peer's answer, which has the peer's earlier record of this
// node's incarnation.
func (m *Member) receiveReply(from kv.NodeID, known kv.Incarnation) error {
	other := known != 0 && !m.id.has(known)
	switch {
	case m.id.Role == wire.RoleReplacement && known != 0 && known != m.id.Incarnation:
		// It answers an earlier greeting. A replacement never goes by another incarnation, since
		// peers give that to its replicas.
	case !other:
		m.confirmed[from] = known
		if err := m.endReturn(); err != nil {
			return err
		}
		return m.decide()
	case m.id.Role == wire.RoleUndecided:
		m.cfg.Logger.Warn("this node had another data directory before; "+
			"it rejoins as a replacement", "peer", from, "known", known, event.Repair)
		return m.become(wire.RoleReplacement)
	case m.id.Role == wire.RoleFounder && m.id.Returns:
		m.confirmed[from] = known
		m.id.Others = append(m.id.Others, known)
		if err := WriteIdentity(m.cfg.Engine, m.id); err != nil {
			return err
		}
		return m.endReturn()
	case m.id.Role == wire.RoleFounder:
		return fmt.Errorf("%w: %v knows incarnation %v, this directory is %v",
			ErrReplaced, from, known, m.id.Incarnation)
	}
	return nil
}

// decide makes an undecided node a founder once enough peers have answered. A node that
// belongs to no Raft group always becomes a replacement: it has never voted.
func (m *Member) decide() error {
	switch {
	case m.id.Role != wire.RoleUndecided || !m.id.Founding.Exists():
	case len(m.cfg.Groups) == 0, !m.wouldBeRemembered(func(kv.NodeID) bool { return true }):
		return m.become(wire.RoleReplacement)
	case HasWitnesses(m.cfg.Self.ID, m.cfg.Groups, m.isConfirmed) &&
		m.wouldBeRemembered(m.isConfirmed):
		return m.become(wire.RoleFounder)
	case m.cfg.ByQuorum && m.id.Founding.Has(Directory{m.id.Node, m.id.Incarnation}) &&
		HasQuorums(m.cfg.Self.ID, m.cfg.Groups, m.isConfirmed):
		return m.become(wire.RoleFounder)
	}
	return nil
}

// HasQuorums reports whether self and the witnesses are a quorum of each group.
func HasQuorums(self kv.NodeID, groups [][]kv.NodeID, isWitness func(kv.NodeID) bool) bool {
	counts := func(node kv.NodeID) bool { return node == self || isWitness(node) }
	return !slices.ContainsFunc(groups, func(group []kv.NodeID) bool {
		missing := slices.DeleteFunc(slices.Clone(group), counts)
		return 2*len(missing) >= len(group)
	})
}

// wouldBeRemembered reports whether one of some peers would know of an earlier directory that
// founded this node's groups. That had n-q+1 witnesses in each, so any q-1 peers include one, but
// replacements may have forgotten it. A directory of the founding has had no earlier one.
func (m *Member) wouldBeRemembered(among func(kv.NodeID) bool) bool {
	return m.id.Founding.Has(Directory{m.id.Node, m.id.Incarnation}) ||
		!slices.ContainsFunc(m.cfg.Groups, func(group []kv.NodeID) bool {
			originals := slices.DeleteFunc(slices.Clone(group), func(node kv.NodeID) bool {
				return node == m.id.Node || m.replaced[node] || !among(node)
			})
			return len(originals) < len(group)/2
		})
}

// HasWitnesses reports whether each quorum of the groups that contains self contains a witness.
func HasWitnesses(self kv.NodeID, groups [][]kv.NodeID, isWitness func(kv.NodeID) bool) bool {
	for _, group := range groups {
		n, witnesses := len(group), 0
		for _, node := range group {
			if node != self && isWitness(node) {
				witnesses++
			}
		}
		if quorum := n/2 + 1; witnesses < min(n-quorum+1, n-1) {
			return false
		}
	}
	return true
}

// become stores the role together with the data that depends on it (invariant 1).
func (m *Member) become(role wire.Role) error {
	id := m.id
	id.Role = role
	b := m.cfg.Engine.NewBatch()
	if err := id.put(b); err != nil {
		return err
	}
	prepare := m.cfg.Bootstrap
	if role == wire.RoleReplacement {
		prepare = m.cfg.Discard
	}
	if prepare != nil {
		if err := prepare(b); err != nil {
			return err
		}
	}
	if err := commitDurably(m.cfg.Engine, b); err != nil {
		return err
	}
	m.id = id
	return nil
}
