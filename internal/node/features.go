package node

import (
	"github.com/miruvor/miruvor/internal/core/feature"
	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// Support returns which features the cluster may use. It sends no message, but visits all shards
// of the map: on the path of every request, ask the worker instead.
func (s *store) Support() feature.Support {
	state := s.membership.state()
	levels := placement.Levels{
		Self: s.self.ID, Told: map[kv.NodeID]wire.Level{s.self.ID: feature.Current},
		Founders: s.cfg.Cluster.layout().Nodes, Founding: state.identity.FoundingLevel(),
	}
	for id, peer := range state.peers {
		levels.Told[id] = peer.Level
	}
	return levels.Support(s.shards.Map())
}

// require refuses a client's request that needs a feature which the cluster may not use. The error
// is kv.ErrInvalid, because etcd's API would turn kv.ErrNotReady into "no leader".
func (s *store) require(f feature.Feature) error {
	if err := s.Support().Check(f); err != nil {
		return kv.Because(kv.ErrInvalid, "%v", err)
	}
	return nil
}

// peerFormats are the data formats that the node tells its peers.
var peerFormats = wire.Formats{Min: member.Format, Max: uint32(feature.FormatMax())}

// checkRelease refuses a node that could not apply the log of a cluster with this map.
func checkRelease(m *placement.Map, hello *wire.Hello) error {
	if m.System.LastTenant != 0 && int(hello.Formats.Max) < feature.Tenants.Format() {
		return kv.Invalid("the cluster has had tenants, which the version of Miruvor on %s does "+
			"not support: upgrade it to %s or later", hello.Node.Name, feature.Tenants.Release())
	}
	return nil
}

// allowTenants prepares the directory for tenants, and reports whether it could. If not, the node
// fails.
func (r *resources) allowTenants() bool {
	err := r.dir.AllowTenants()
	if err != nil {
		r.fail(err)
	}
	return err == nil
}
