package node

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// checkRoom refuses a write that a full node would store. shards returns those that it writes, and
// is called only if a node is full.
func (s *store) checkRoom(shards func(*placement.Map) []kv.ShardID) error {
	isStoredOn := func(node kv.NodeID) bool {
		return slices.ContainsFunc(shards(s.routes()), func(id kv.ShardID) bool {
			return s.isStoppedBy(id, node)
		})
	}
	if s.space.full.Load() && isStoredOn(s.self.ID) {
		s.space.refused.Store(len(s.alarms()) == 0)
		return s.noSpace(s.self.ID)
	}
	for _, a := range s.alarms() {
		if a.Kind == kv.AlarmNoSpace && isStoredOn(a.Node) {
			return s.noSpace(a.Node)
		}
	}
	return nil
}

// isStoppedBy reports whether a node's alarm stops a shard. As in etcd, an alarm that names no
// member stops the default tenant.
func (r *resources) isStoppedBy(shard kv.ShardID, full kv.NodeID) bool {
	if s := r.shards.Map().Shard(shard); s != nil && slices.Contains(s.Nodes, full) {
		return true
	}
	isFull := func(n wire.Node) bool { return n.ID == full }
	return !shard.IsTenant() && !slices.ContainsFunc(r.nodes(), isFull)
}

// isPartlyFull is kv.Status.PartlyFull.
func (r *resources) isPartlyFull(m *placement.Map) bool {
	var full []kv.NodeID
	for _, a := range r.alarms() {
		if a.Kind == kv.AlarmNoSpace {
			full = append(full, a.Node)
		}
	}
	takesPuts := func(s placement.Shard) bool {
		return !slices.ContainsFunc(full, func(n kv.NodeID) bool { return r.isStoppedBy(s.ID, n) })
	}
	return len(full) > 0 &&
		(slices.ContainsFunc(m.Shards, takesPuts) || slices.ContainsFunc(m.Tenants, takesPuts))
}

// withFullNodes adds the alarms of the nodes that stop a tenant to its own.
func (r *resources) withFullNodes(tenant kv.ShardID, own []kv.Alarm) []kv.Alarm {
	for _, a := range r.alarms() {
		if a.Kind == kv.AlarmNoSpace && r.isStoppedBy(tenant, a.Node) && !slices.Contains(own, a) {
			own = append(slices.Clip(own), a)
		}
	}
	return own
}

// putShards returns the shards that may store a transaction's values. If it spans several, its
// commit record has them too, and may be in any of these or in the system shard.
func putShards(m *placement.Map, req *kv.TxnRequest) (shards []kv.ShardID) {
	if !req.Puts() {
		return nil
	}
	var keys []kv.Range
	addCompares := func(t *kv.TxnRequest) {
		for _, c := range t.Compares {
			keys = append(keys, c.Keys())
		}
	}
	addCompares(req)
	for op := range req.Ops() {
		switch {
		case op.Put != nil:
			keys = append(keys, kv.PointRange(op.Put.Key))
		case op.Range != nil:
			keys = append(keys, op.Range.Range)
		case op.Delete != nil:
			keys = append(keys, op.Delete.Range)
		default:
			addCompares(op.Txn)
		}
	}
	touched := kv.JoinRanges(keys)
	for i := range m.Shards {
		if touched.Overlaps(m.Shards[i].Range) {
			shards = append(shards, m.Shards[i].ID)
		}
	}
	if len(shards) > 1 {
		shards = append(shards, kv.SystemShard)
	}
	return shards
}

func (r *resources) noSpace(on kv.NodeID) error {
	var name any = uint64(on)
	for _, node := range r.nodes() {
		if node.ID == on {
			name = node.Name
		}
	}
	return kv.Because(kv.ErrNoSpace, "node %v is out of disk space, or over its quota, so its "+
		"shards refuse writes; see miruvor status", name)
}
