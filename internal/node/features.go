package node

import (
	"context"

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

// Use is called before each request that needs a feature with a format. The first call records the
// format in the shard map, so that no node can go back to a release without the feature.
//
// A refusal is kv.ErrInvalid, because etcd's API would turn kv.ErrNotReady into "no leader".
func (s *store) Use(ctx context.Context, f feature.Feature) error {
	if s.shards.Map().Format() >= f.Format() {
		return nil
	}
	if err := s.Support().Check(f); err != nil {
		return kv.Because(kv.ErrInvalid, "%v", err)
	}
	change := func(m *placement.Map) (placement.Map, error) { return m.Use(f), nil }
	if err := s.admin.changeMap(ctx, change); err != nil {
		return err
	}
	return s.dir.RaiseFormat(f.Format()) // the other nodes follow the map
}

// announceFormat records a format that a restore or a recovery has left in the directory alone, so
// that new nodes get it too. Those up to that of tenants follow from the rest of the map.
func (k *mapKeeper) announceFormat(ctx context.Context) error {
	format := k.dir.Format()
	if format <= max(feature.Tenants.Format(), k.shards.Map().Format()) {
		return nil
	}
	return k.cluster.changeMap(ctx, func(m *placement.Map) (placement.Map, error) {
		return m.Use(feature.WithFormat(format)), nil
	})
}

// peerFormats are the data formats that the node tells its peers.
var peerFormats = wire.Formats{Min: member.Format, Max: uint32(feature.FormatMax())}

// checkRelease refuses a node that could not apply the cluster's log. After a restore or a
// recovery, only the directory may have the format. Releases before tenants don't tell theirs.
func (r *resources) checkRelease(hello *wire.Hello) error {
	format := max(r.shards.Map().Format(), r.dir.Format())
	if format >= feature.Tenants.Format() && int(hello.Formats.Max) < format {
		return kv.Invalid("the cluster has used features that the version of Miruvor on %s does "+
			"not support: upgrade it to %s or later", hello.Node.Name,
			feature.WithFormat(format).Release())
	}
	return nil
}

// allowTenants prepares the directory for tenants, and reports whether it could. If not, the node
// fails.
func (r *resources) allowTenants() bool {
	err := r.dir.RaiseFormat(feature.Tenants.Format())
	if err != nil {
		r.fail(err)
	}
	return err == nil
}
