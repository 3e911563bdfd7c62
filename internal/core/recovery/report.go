package recovery

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/member"
	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/replica"
	"github.com/miruvor/miruvor/internal/kv"
	"github.com/miruvor/miruvor/internal/storage/engine"
	"github.com/miruvor/miruvor/internal/storage/raftlog"
)

// Report describes the data directory of a stopped node. It contains no user data except
// shard boundaries and the settings of tenants.
type Report struct {
	Identity member.Identity `json:"identity"`
	// Map is the newest map that the node has stored. It always lists the nodes, but has no shards
	// if the node has stored none.
	Map      placement.Map      `json:"map"`
	Replicas []replica.Replayed `json:"replicas"`
	// Revision is the highest that the node knows to be assigned in the default tenant.
	Revision kv.Revision `json:"revision"`
	// LastShard is the highest ID of a shard that its replicas and their transactions name.
	LastShard kv.ShardID `json:"last_shard"`
	// LastTenant is the highest ID of a tenant in its engine, or in the system shard's log.
	LastTenant kv.ShardID `json:"last_tenant,omitempty"`
	// Logged is the last map in the system shard's log, unless that is applied.
	Logged *placement.Map `json:"logged_map,omitempty"`
	// Diverged means that the node has stopped because its history contradicts that of others.
	Diverged bool `json:"diverged,omitempty"`
}

// ReadReport describes the engine and the logs of a node with an identity and a map. It changes
// nothing.
func ReadReport(
	id member.Identity, m placement.Map, e engine.Reader, logs map[kv.ShardID]*raftlog.Group,
) (Report, error) {
	r := Report{Identity: id, Map: m}
	unfinished, err := Unfinished(e)
	if err != nil {
		return r, err
	}
	if r.Replicas, err = stopped(&id).Preview(e, logs); err != nil {
		return r, err
	}
	for i := range r.Replicas {
		rep := &r.Replicas[i]
		rep.Partial = rep.Partial || len(unfinished) > 0
		if rep.Shard.IsTenant() {
			continue
		}
		r.Revision, r.LastShard = max(r.Revision, rep.Revision), max(r.LastShard, rep.Shard)
		if rep.Shard == kv.SystemShard {
			mark, err := replica.LastAssigned(e, logs[kv.SystemShard])
			if err == nil {
				r.Logged, r.LastTenant, err = replica.LoggedMaps(e, logs[kv.SystemShard])
			}
			if err != nil {
				return r, err
			}
			r.Revision = max(r.Revision, mark)
		}
	}
	stored, err := placement.DescribedShards(e)
	for _, shard := range stored {
		if shard.IsTenant() {
			r.LastTenant = max(r.LastTenant, shard)
			continue
		}
		partner, err := replica.LastPartner(e, logs[shard], shard)
		if err != nil {
			return r, err
		}
		r.LastShard = max(r.LastShard, shard, partner)
	}
	return r, err
}

// NewerMap returns m, unless the system shard's log has a newer map.
func (r *Report) NewerMap(m *placement.Map) *placement.Map {
	if r.Logged != nil && r.Logged.NewerThan(m) {
		return r.Logged
	}
	return m
}

// Following returns the shards for whose replicas here KeepsRevision holds.
func (r *Report) Following() map[kv.ShardID]bool {
	var system *replica.Replayed
	if i := slices.IndexFunc(r.Replicas, isOfSystemShard); i >= 0 {
		system = &r.Replicas[i]
	}
	shards := map[kv.ShardID]bool{}
	for _, rep := range r.Replicas {
		shards[rep.Shard] = KeepsRevision(&rep, system)
	}
	return shards
}

func isOfSystemShard(r replica.Replayed) bool { return r.Shard == kv.SystemShard }

func stopped(id *member.Identity) replica.Stopped {
	return replica.Stopped{Node: id.Node, Incarnation: id.ReplicaIncarnation()}
}
