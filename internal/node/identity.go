package node

import (
	"math/rand/v2"

	"github.com/miruvor/miruvor/internal/engine"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/member"
	"github.com/miruvor/miruvor/internal/placement"
	"github.com/miruvor/miruvor/internal/replica"
	"github.com/miruvor/miruvor/internal/wire"
)

// open opens the node's identity. A directory that has lost its engine, but not its
// log, must not look new.
func (m *membership) open() error {
	id, known, err := member.LoadIdentity(m.engine)
	if err != nil {
		return err
	}
	decided := known && id.Role != wire.RoleUndecided
	if !decided && len(m.raftlog.Groups()) > 0 {
		return m.dir.incomplete("a log", "engine")
	}
	if !decided && m.dir.desc.Node == 0 {
		if err := m.followSettings(); err != nil {
			return err
		}
	}
	own := m.dir.desc.Node
	if own == 0 && decided && id.Name == m.dir.desc.Name && len(m.shards.Map().Nodes) > 0 {
		own = id.Node // it ended before node.json got the ID, and the map may have a new name
	}
	var self wire.Node
	var peers []kv.NodeID
	for _, node := range m.nodes() {
		if node.ID == own || own == 0 && node.Name == m.dir.desc.Name {
			self = node
			continue
		}
		peers = append(peers, node.ID)
	}
	if self.ID == 0 {
		return kv.Invalid("data: %s belongs to a node that was removed from its cluster. To have "+
			"it join again, remove the directory, and start it with --join", m.dir.path)
	}
	self.Name = m.cfg.Name
	self.Peer, self.Client = m.cfg.AdvertisePeer, m.cfg.AdvertiseClient
	self.Incarnation = kv.Incarnation(rand.Uint64() | 1)
	m.member, err = member.Open(member.Config{
		Cluster: m.dir.desc.Cluster, Self: self, Peers: peers, Groups: m.groups(self.ID),
		Engine: m.engine, Bootstrap: m.bootstrap(self.ID), Discard: m.dir.desc.discard(),
		MustRejoin: m.cfg.Cluster.isRestored() && m.dir.desc.Restored == nil,
		Logger:     m.log, Kinds: replica.EntryKindMax,
	})
	if err != nil {
		return err
	}
	m.lost = m.member.Lost()
	self.Incarnation, self.Process = m.member.Identity().Incarnation, rand.Uint64()
	m.self, m.restarted = self, decided
	m.publish()
	return nil
}

// groups returns the nodes of each shard that this node holds.
func (m *membership) groups(self kv.NodeID) [][]kv.NodeID {
	if m.dir.desc.Node != 0 {
		return nil // it has joined, and founds nothing
	}
	var list [][]kv.NodeID
	for _, s := range m.shardsOf(self) {
		list = append(list, s.Nodes)
	}
	return list
}

// bootstrap returns a function that writes the first state of a new cluster into a
// batch: the shards of this node, and the map.
func (m *membership) bootstrap(self kv.NodeID) func(engine.Batch) error {
	return func(b engine.Batch) error {
		if m.dir.desc.Restored != nil {
			return nil // the restore has written it
		}
		for _, s := range m.shardsOf(self) {
			if err := replica.Bootstrap(b, placement.NewDescriptor(*s)); err != nil {
				return err
			}
			if s.ID == kv.SystemShard {
				if err := placement.StoreMap(b, *m.shards.Map()); err != nil {
					return err
				}
			}
		}
		return nil
	}
}
