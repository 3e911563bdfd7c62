package lifecycle

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/keyspace"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
)

// Description is what a data directory records outside of its engine.
type Description struct {
	Cluster kv.ClusterID
	// Node is the node's ID once the map lists the members, and 0 while the settings do.
	Node kv.NodeID
	// Name is the name with which the node last ran.
	Name string
	// Origin describes the backup that was restored into the directory, "" for none. Up to the
	// semicolon it depends on the backup alone.
	Origin string
}

// founderID returns the node's ID by its settings, 0 if they don't list it.
func (m *Machine) founderID() kv.NodeID {
	for _, node := range m.cfg.Founders {
		if node.Name == m.desc.Name {
			return node.ID
		}
	}
	return 0
}

// Load reads a directory that an earlier start or a restore has written.
func (m *Machine) Load(desc Description, e engine.Reader) error {
	id, known, err := member.LoadIdentity(e)
	if err != nil {
		return err
	}
	m.desc, m.foundsAlone = desc, id.FoundsAlone
	if id.Role == wire.RoleUndecided && desc.Node == 0 && !m.isRestored() {
		// It has no data, so a first start with a wrong address or token does not bind it.
		m.desc.Cluster = m.cfg.Cluster
	}
	s := &m.state
	s.Cluster, s.Self.ID = m.desc.Cluster, desc.Node
	if desc.Node == 0 {
		s.Self.ID = m.founderID()
	}
	if !known || id.Role == wire.RoleUndecided && id.Cluster != s.Cluster {
		if desc.Node == 0 {
			return nil
		}
		return m.loadMap(e) // it ended while it joined, and the map says whom to ask again
	}
	s.Self.Incarnation, s.Role, s.Founding = id.Incarnation, id.Role, id.Founding
	if s.Met, err = member.LoadPeers(e); err != nil {
		return err
	}
	if s.Role != wire.RoleUndecided && !s.Founding.Exists() {
		s.Founding = member.Founding{
			Token: m.cfg.Token, Restored: id.Founding.Restored || m.isRestored(),
		}.With(s.Met).With(map[kv.NodeID]kv.Incarnation{id.Node: id.Incarnation})
	}
	if err := errors.Join(m.loadMap(e), m.loadRecovery(e)); err != nil {
		return err
	}
	if desc.Node == 0 && id.Name == desc.Name && len(s.Map.Nodes) > 0 {
		s.Self.ID = id.Node // it ended before its description got the ID
	}
	return nil
}

// loadMap takes the newest map of the directory.
func (m *Machine) loadMap(e engine.Reader) error {
	kept, err := KeptMap(e)
	if kept != nil {
		m.state.Map = kept
	}
	if stored, err := placement.LoadMap(e); err == nil && stored.NewerThan(m.state.Map) {
		m.state.Map = &stored
	}
	return err
}

// KeepMap stores a map that lists the nodes, durably. After a restart the node needs it to find
// the others.
func KeepMap(e engine.Engine, m *placement.Map) error {
	b := e.NewBatch()
	err := b.Set(keyspace.NodeKey(keyspace.KindClusterMap), m.Encode())
	if err = errors.Join(err, b.Commit()); err != nil {
		return fmt.Errorf("map of the cluster: %w", err)
	}
	return e.Flush()
}

// KeptMap returns the last map of KeepMap, nil if there is none.
func KeptMap(e engine.Reader) (*placement.Map, error) {
	data, err := e.Get(keyspace.NodeKey(keyspace.KindClusterMap))
	if errors.Is(err, engine.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("map of the cluster: %w", err)
	}
	m, err := placement.DecodeMap(data)
	return &m, err
}

// Open writes the node's identity into the engine, as Step.Open asks. From then on the IDs of
// cluster and node don't change.
func (m *Machine) Open(now wire.Instant, e engine.Engine) error {
	s, joined := &m.state, m.joining.done != nil
	id, known, err := member.LoadIdentity(e)
	if err == nil && known && id.Incarnation != s.Self.Incarnation {
		err = member.Reset(e) // it had no role, and now belongs to another cluster or node
	}
	if err == nil && joined {
		err = KeepMap(e, s.Map)
	}
	if err != nil {
		return err
	}
	cfg := member.Config{
		Cluster: s.Cluster, Self: s.Self, Engine: e, Groups: m.groups(), ByQuorum: m.cfg.ByQuorum,
		Bootstrap: func(b engine.Batch) error { return Bootstrap(b, m.cfg.First, s.Self.ID) },
		Level:     feature.Current, Logger: m.cfg.Logger, HasNoReplica: m.hasNoReplica,
	}
	if m.isRestored() {
		cfg.Bootstrap, cfg.Discard = nil, discard
	}
	for _, node := range s.Others() {
		cfg.Peers = append(cfg.Peers, node.ID)
	}
	if m.member, err = member.Open(cfg); err != nil {
		return err
	}
	m.engine, m.opened, s.Lost = e, now, m.member.Lost()
	return m.enter(s.Founding, joined)
}

// enter records the founding. With replaces the node founds no shard.
func (m *Machine) enter(f member.Founding, replaces bool) error {
	defer m.readMember()
	return m.member.Enter(f, replaces)
}

// readMember updates the state after a call of the member.
func (m *Machine) readMember() {
	id := m.member.Identity()
	m.state.Role, m.state.Founding = id.Role, id.Founding
	if id.Founding.Exists() {
		m.state.Waiting, m.state.Empty = "", nil
	}
	m.state.Met = maps.Clone(m.member.Recorded())
}

func (m *Machine) hasNoReplica() bool {
	shards, err := placement.DescribedShards(m.engine)
	return err == nil && len(shards) == 0
}

// groups returns the nodes of each shard that the node has in a new cluster.
func (m *Machine) groups() (list [][]kv.NodeID) {
	for _, s := range m.firstMap().ShardsOn(m.state.Self.ID) {
		list = append(list, s.Nodes)
	}
	return list
}

// Bootstrap writes the first state of a founder: its shards, and the map.
func Bootstrap(b engine.Batch, first *placement.Map, founder kv.NodeID) error {
	for _, s := range first.ShardsOn(founder) {
		if err := replica.Bootstrap(b, placement.NewDescriptor(*s)); err != nil {
			return err
		}
	}
	if !slices.Contains(first.System.Nodes, founder) {
		return nil
	}
	return placement.StoreMap(b, *first)
}

// discard deletes the restored data of a replacement, which gets everything from its peers.
func discard(b engine.Batch) error {
	all := keyspace.Everything()
	return b.DeleteRange(all.Start, all.End)
}
