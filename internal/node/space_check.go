package node

import (
	"slices"

	"github.com/miruvor/miruvor/internal/core/placement"
	"github.com/miruvor/miruvor/internal/core/wire"
	"github.com/miruvor/miruvor/internal/kv"
)

// checkRoom refuses a write for which a shard has no room. shards returns those that it writes, and
// is called only if a node has a fault.
func (s *store) checkRoom(shards func(*placement.Map) []kv.ShardID) error {
	isOverQuota := s.space.overQuota.Load()
	if !isOverQuota && len(s.alarms())+len(s.Findings()) == 0 {
		return nil
	}
	for _, shard := range shards(s.routes()) {
		if isOverQuota && s.isStoppedBy(shard, s.self.ID) {
			s.space.refused.Store(len(s.alarms()) == 0)
			return s.noSpace(s.self.ID)
		}
		if stopping := s.spaceAlarmsOf(shard); len(stopping) > 0 {
			return s.noSpace(stopping[0].Node)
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

// spaceAlarmsOf returns the alarms for which a shard refuses puts.
func (r *resources) spaceAlarmsOf(shard kv.ShardID) (stopping []kv.Alarm) {
	for _, a := range r.alarms() {
		if a.Kind == kv.AlarmNoSpace && r.isStoppedBy(shard, a.Node) {
			stopping = append(stopping, a)
		}
	}
	if s := r.shards.Map().Shard(shard); s != nil {
		stopping = addAlarms(stopping, r.diskAlarmsOf(s))
	}
	return stopping
}

// diskAlarmsOf returns an alarm for each full disk of a shard, if no majority has room. Such alarms
// are not stored, and so end by themselves.
func (r *resources) diskAlarmsOf(s *placement.Shard) (alarms []kv.Alarm) {
	if found := r.Findings(); !found.HaveQuorum(s.ID, s.Nodes, 0) {
		for _, node := range found.FullAmong(s.Nodes) {
			alarms = append(alarms, kv.Alarm{Node: node, Kind: kv.AlarmNoSpace})
		}
	}
	return alarms
}

// withDiskAlarms adds the diskAlarmsOf all shards to the stored alarms of the cluster.
func (r *resources) withDiskAlarms(stored []kv.Alarm) []kv.Alarm {
	if len(r.Findings()) == 0 {
		return stored
	}
	m := r.shards.Map()
	stored = addAlarms(stored, r.diskAlarmsOf(&m.System))
	for s := range m.DataShards {
		stored = addAlarms(stored, r.diskAlarmsOf(s))
	}
	return stored
}

// addAlarms appends those that list lacks. It does not change the array of list.
func addAlarms(list, more []kv.Alarm) []kv.Alarm {
	for _, a := range more {
		if !slices.Contains(list, a) {
			list = append(slices.Clip(list), a)
		}
	}
	return list
}

// isPartlyFull is kv.Status.PartlyFull, for the alarms of a status.
func (r *resources) isPartlyFull(m *placement.Map, alarms []kv.Alarm) bool {
	isNoSpace := func(a kv.Alarm) bool { return a.Kind == kv.AlarmNoSpace }
	takesPuts := func(s placement.Shard) bool { return len(r.spaceAlarmsOf(s.ID)) == 0 }
	return slices.ContainsFunc(alarms, isNoSpace) &&
		(slices.ContainsFunc(m.Shards, takesPuts) || slices.ContainsFunc(m.Tenants, takesPuts))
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
